// export, check, defrag, migrate: the commands about data directories.
#include <algorithm>
#include <filesystem>

#include "absl/strings/str_split.h"
#include "backup_hash.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "command.h"
#include "etcd_defrag.h"
#include "etcd_export.h"
#include "export_version.h"
#include "go_format.h"
#include "member_defrag.h"
#include "offline_member.h"
#include "progress.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/config/config.h"
#include "server/disk/data_version.h"
#include "server/disk/repair_record.h"
#include "server/membership/version_rules.h"
#include "server/recovery/restore/file_owner.h"
#include "server/recovery/restore/staged_directory.h"

namespace kvd::utl {
namespace {

Exit WrongNumberOfArguments(size_t given) {
  return Fail(ctl::kExitError, base::StrCat("accepts 1 arg(s), received ", given));
}

class ExportCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("to-etcd", &to_, "the new data directory for etcd");
    flags.String("etcd-version", &version_,
                 "version of the etcd that is to start on it, 3.5 to 3.7; by default that of the cluster");
    flags.String("wal-dir", &wal_dir_, "directory of the log, if it is not in DIR");
  }
  std::vector<std::string_view> required_flags() const override { return {"to-etcd"}; }

  Exit Run(const GlobalOptions& options, Streams streams, const std::vector<std::string>& args) override {
    if (args.size() != 1) return WrongNumberOfArguments(args.size());
    absl::StatusOr<server::Version> limit =
        server::ParseVersion(version_.empty() ? server::kEtcdVersion : version_);
    if (!limit.ok()) limit = server::ParseVersion(version_ + ".0");
    if (!limit.ok() ||
        !(server::IsOfOlderEtcd(*limit) || limit->Cluster() == server::ServerVersion().Cluster())) {
      return Fail(ctl::kExitBadArgs,
                  base::StrCat("--etcd-version must be 3.5, 3.6 or 3.7, not ", ctl::Quote(version_)));
    }
    const absl::Status exported = Export(args[0], limit->Cluster(), options, streams);
    return exported.ok() ? Success() : FailedWith(exported);
  }

 private:
  absl::Status Export(const std::string& from, const server::Version& limit, const GlobalOptions& options,
                      Streams streams) {
    server::StagedDirectory target(to_, "", base::PosixFileSystem());
    if (absl::Status free = target.CheckFree(); !free.ok()) return free;
    absl::StatusOr<std::unique_ptr<OfflineMember>> member =
        OfflineMember::Open(from, wal_dir_, options.timeout, {.log = true, .startable = true});
    if (!member.ok()) return member.status();
    const wal::Contents& log = *(*member)->contents().log;
    const server::Version of_cluster = OldestEtcdFor((*member)->store(), log.entries);
    const server::Version etcd = std::min(limit, of_cluster);
    target.SetDefaultOwner(server::OtherOwnerOf(from));
    if (absl::Status begun = target.Begin(); !begun.ok()) return begun;
    {
      ctl::Progress progress(streams.terminal, "exporting", (*member)->store().size_bytes());
      absl::Status written = ExportToEtcd(**member, etcd, target, [&] {
        progress.Advance(server::kGoOnBytes);
        return GoOnUnlessInterrupted();
      });
      if (!written.ok()) return written;
    }
    if (absl::Status published = target.Publish(); !published.ok()) return published;
    const uint64_t applied = (*member)->store().applied().index;
    const auto after = std::count_if(log.entries.begin(), log.entries.end(),
                                     [applied](const wal::Entry& entry) { return entry.index > applied; });
    streams.output->Set({Node::Text("dataDir", to_),
                         Node::Number("revision", (*member)->store().current_revision()),
                         Node::Number("unappliedEntries", after),
                         Node::Text("etcdVersion", base::StrCat(etcd.major, ".", etcd.minor))});
    streams.out << "Exported " << from << " to " << to_ << ": the database at revision "
                << (*member)->store().current_revision() << ", and " << after
                << " later entries of the log.\nIt needs etcd " << etcd.major << "." << etcd.minor
                << " or later.";
    if (etcd < of_cluster) {
      streams.out << " If the cluster has other members, stop them and export them in the same way first.";
    } else if (version_.empty() && etcd > server::StorageVersion(server::kMinClusterVersion)) {
      streams.out << " For an older one, delete " << to_ << " and export again with --etcd-version.";
    }
    streams.out << "\nStart etcd on it with the flags of this member"
                << (wal_dir_.empty() ? "" : ", but without --wal-dir") << ". Do not start kvd on " << from
                << " again.\n";
    for (const std::string& warning : ExportWarnings(**member)) streams.err << "Warning: " << warning << "\n";
    return absl::OkStatus();
  }

  std::string to_, version_, wal_dir_;
};

class CheckCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("wal-dir", &wal_dir_, "directory of the log, if it is not in DIR");
  }

  Exit Run(const GlobalOptions& options, Streams streams, const std::vector<std::string>& args) override {
    if (args.size() != 1) return WrongNumberOfArguments(args.size());
    const absl::StatusOr<std::unique_ptr<OfflineMember>> member =
        OfflineMember::Open(args[0], wal_dir_, options.timeout, {.log = true, .startable = true});
    absl::Status checked = member.ok() ? Check(**member, streams) : member.status();
    if (checked.ok() || absl::IsDataLoss(checked))
      streams.output->SetOne(ctl::BoolNode("intact", checked.ok()));
    if (checked.ok()) return Success();
    if (!absl::IsDataLoss(checked)) return FailedWith(checked);
    return Fail(ctl::kExitError, base::StrCat(checked.message(), WhatToDo(args[0])));
  }

 private:
  absl::Status Check(OfflineMember& member, Streams streams) {
    PrintLog(member, streams);
    using Source = server::MemberDisk::Source;
    const Source source = member.contents().source;
    streams.output->SetOne(Node::Text("database", source == Source::kLog        ? "missing"
                                                  : source == Source::kEtcd     ? "etcd"
                                                  : source == Source::kReceived ? "received"
                                                                                : "kvd"));
    if (source == Source::kLog) {
      streams.out << "database: missing. The next start builds it from the log, which has all entries\n";
      return absl::OkStatus();
    }
    if (source == Source::kEtcd)
      streams.out << "database: that of etcd. The next start of kvd converts it in place\n";
    if (source == Source::kReceived)
      streams.out << "database: a received snapshot. The next start activates it\n";
    // Opening the store has read all records, compared the latest ones with the history, and checked the
    // checksums of the files. HashKv reads the large values too.
    storage::Store& store = member.store();
    const storage::DamageProbe probe;
    const storage::HashResult hash = store.HashKv(0);
    if (probe.found()) return probe.status();
    streams.out << "database: revision " << store.current_revision() << ", compacted "
                << store.compact_revision() << ", " << store.live_keys() << " keys, applied index "
                << store.applied().index << ": intact\n";
    streams.output->Set(
        {Node::Number("revision", store.current_revision()),
         Node::Number("compactRevision", store.compact_revision()), ctl::CountNode("keys", store.live_keys()),
         ctl::CountNode("appliedIndex", store.applied().index), ctl::CountNode("hash", hash.hash)});
    return CheckImage(store, hash, streams);
  }

  // Opening the member has checked the log.
  static void PrintLog(OfflineMember& member, Streams streams) {
    const wal::Contents& log = *member.contents().log;
    const uint64_t applied = member.store().applied().index;
    uint64_t last = log.entries.empty() ? 0 : uint64_t{log.entries.back().index};
    for (const wal::SnapshotMarker& marker : log.snapshots) last = std::max(last, uint64_t{marker.index});
    streams.out << "log: member " << base::HexId(member.contents().member_id) << " of cluster "
                << base::HexId(member.contents().cluster_id) << ", term " << uint64_t{log.hard_state.term}
                << ", last index " << last << ", " << last - applied
                << " entries to apply at the next start: intact\n";
    streams.output->Set({ctl::IdNode("id", member.contents().member_id),
                         ctl::IdNode("clusterId", member.contents().cluster_id),
                         ctl::CountNode("term", uint64_t{log.hard_state.term}),
                         ctl::CountNode("lastIndex", last),
                         ctl::BoolNode("tornWrite", log.repair.has_value())});
    if (log.repair.has_value()) {
      streams.out << "log: the last write was torn (" << log.repair->reason
                  << "). It was never acknowledged, and the next start cuts it off\n";
    }
  }

  absl::Status CheckImage(const storage::Store& store, const storage::HashResult& expected, Streams streams) {
    const std::unique_ptr<storage::StoreImage> image = store.OpenImage();
    const HistorySource history =
        [&](absl::FunctionRef<absl::Status(std::string_view, std::string_view)> visit) {
          absl::Status status;
          image->ForEachRecord([&](std::string_view bucket, std::string_view key, std::string_view value) {
            if (bucket == "key" && !key.empty()) status = visit(key, value);
            return status.ok();
          });
          return status;
        };
    const absl::StatusOr<HashKv> hash =
        HashOfHistory(history, image->compact_revision(), 0, GoOnUnlessInterrupted);
    if (!hash.ok()) return hash.status();
    if (hash->hash != expected.hash || hash->hash_revision != expected.hash_revision) {
      return absl::DataLossError(base::StrCat("a backup of this member would have the hash ", hash->hash,
                                              " at revision ", hash->hash_revision, ", and the database has ",
                                              expected.hash, " at ", expected.hash_revision));
    }
    streams.out << "image: a backup has the same HashKV, " << hash->hash << ": intact\n";
    return absl::OkStatus();
  }

  // The commands that recover the member, with what the database and the file "version" still tell.
  std::string WhatToDo(const std::string& data_dir) const {
    server::Config config = server::DefaultConfig();
    config.name = "NAME";
    config.data_dir = data_dir;
    config.wal_dir = wal_dir_;
    const server::DiskOptions options = DiskOptionsFor(data_dir, wal_dir_);
    base::ThreadExecutor background("background");
    server::MemberDisk disk(options, base::PosixFileSystem(), background);
    const absl::StatusOr<bool> has_state = disk.HasState();
    const auto version = server::ReadDataVersion(base::PosixFileSystem(), options.member_dir);
    const uint64_t id = version.ok() && version->has_value() ? (*version)->member_id : 0;
    const std::vector<server::Member> members =
        server::PeersOrStored(base::PosixFileSystem(), options.member_dir, disk.known_members());
    for (const server::Member& member : members) {
      if (member.id == id && member.IsStarted()) config.name = member.name;
    }
    return server::HowToRecover(config, members, id, has_state.ok() && *has_state, disk.HasBothParts());
  }

  std::string wal_dir_;
};

class DefragCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("data-dir", &data_dir_, "the data directory of a member that does not run");
    flags.String("wal-dir", &wal_dir_, "directory of the log, if it is not in the data directory");
  }
  std::vector<std::string_view> required_flags() const override { return {"data-dir"}; }

  Exit Run(const GlobalOptions& options, Streams streams, const std::vector<std::string>& args) override {
    if (Exit wrong = ctl::RefuseSurplusArguments("defrag", "", args.size()); !wrong.ok()) return wrong;
    const bool is_of_etcd = OwnerOf(data_dir_).value_or(Owner::kNobody) == Owner::kEtcd;
    if (is_of_etcd) {
      if (Exit wrong = streams.output->RefuseFlags({"wal-dir"}, "on the data of etcd"); !wrong.ok())
        return wrong;
    }
    const uint64_t before = DatabaseBytes(is_of_etcd);
    const absl::Status done =
        is_of_etcd ? DefragmentEtcdDatabase(EtcdDatabaseIn(data_dir_)) : Defragment(options.timeout);
    if (!done.ok()) {
      return Fail(ctl::kExitError,
                  base::StrCat("Failed to defragment etcd data[", data_dir_, "] (", done.message(), ")"));
    }
    const uint64_t after = DatabaseBytes(is_of_etcd);
    KVD_LOG(kInfo, "finished defragmenting directory", {"path", data_dir_},
            {"size-before", ctl::HumanBytes(before)}, {"current-db-size-bytes", after},
            {"current-db-size", ctl::HumanBytes(after)});
    if (after >= before)
      streams.err
          << "Nothing was freed. Deleted keys and old values keep their space until `kvctl compaction`.\n";
    return Success();
  }

 private:
  // Without RocksDB's own logs and lists, which change with each opening.
  uint64_t DatabaseBytes(bool is_of_etcd) const {
    std::error_code error;
    if (is_of_etcd) return std::filesystem::file_size(EtcdDatabaseIn(data_dir_), error);
    uint64_t bytes = 0;
    for (std::filesystem::recursive_directory_iterator at(DiskOptionsFor(data_dir_, "").backend_dir, error),
         end;
         !error && at != end; at.increment(error)) {
      if (at->path().extension() != ".sst" && at->path().extension() != ".blob") continue;
      std::error_code gone;
      if (const uint64_t size = at->file_size(gone); !gone) bytes += size;
    }
    return bytes;
  }

  absl::Status Defragment(absl::Duration timeout) const {
    absl::StatusOr<std::unique_ptr<OfflineMember>> member =
        OfflineMember::Open(data_dir_, wal_dir_, timeout, {.startable = true, .sweeps = true});
    if (!member.ok()) return member.status();
    const server::MemberDisk::Source source = (*member)->contents().source;
    if (source == server::MemberDisk::Source::kEtcd || source == server::MemberDisk::Source::kLog) {
      KVD_LOG(kInfo, "nothing to defragment: the next start builds a new database", {"path", data_dir_});
      return absl::OkStatus();
    }
    const std::string databases = (*member)->options().backend_dir;
    absl::Status done = DefragmentMember(**member);
    (*member)->contents().store.reset();  // closing writes too
    if (const auto owner = server::OtherOwnerOf(databases)) done.Update(server::GiveTo(*owner, databases));
    return done;
  }

  std::string data_dir_, wal_dir_;
};

class MigrateCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("data-dir", &data_dir_, "the data directory");
    flags.String("target-version", &target_, "version of etcd that is to read the data, X.Y");
    flags.Bool("force", &force_, "accepted for etcdutl's sake, without an effect");
  }
  std::vector<std::string_view> required_flags() const override { return {"data-dir", "target-version"}; }

  Exit Run(const GlobalOptions&, Streams, const std::vector<std::string>&) override {
    const std::vector<std::string> parts = absl::StrSplit(target_, '.');
    if (parts.size() != 2) {
      return Fail(ctl::kExitBadArgs,
                  base::StrCat("wrong target version format, expected \"X.Y\", got ", ctl::Quote(target_)));
    }
    const absl::StatusOr<server::Version> target = server::ParseVersion(target_ + ".0");
    if (!target.ok()) {
      return Fail(ctl::kExitBadArgs,
                  base::StrCat("failed to parse target version: ", target.status().message()));
    }
    if (*target < server::Version{3, 5, 0}) {
      return Fail(ctl::kExitBadArgs,
                  base::StrCat("target version ", ctl::Quote(target_), " not supported. Minimal \"3.5\""));
    }
    const absl::StatusOr<Owner> owner = OwnerOf(data_dir_);
    if (!owner.ok()) return FailedWith(owner.status());
    if (*owner != Owner::kKvd) {
      return Fail(ctl::kExitError, base::StrCat("there is no database of kvd in ", data_dir_,
                                                ": use etcdutl migrate for the data of etcd"));
    }
    return Fail(
        ctl::kExitError,
        base::StrCat(
            "the data of kvd have no version of etcd, and nothing was changed: for etcd, run `kvutl export ",
            base::ShellWord(data_dir_), " --to-etcd NEW-DIR --etcd-version ", target_,
            "`, and start etcd on the new directory"));
  }

 private:
  std::string data_dir_, target_;
  bool force_ = false;
};

}  // namespace

std::vector<CommandEntry> DirectoryCommands() {
  return {
      {"export", "DIR --to-etcd NEW-DIR", "make a data directory for etcd from that of a kvd member",
       [] { return std::make_unique<ExportCommand>(); }},
      {"check", "DIR", "check the log and the database of a member, and say what to do",
       [] { return std::make_unique<CheckCommand>(); }},
      {"defrag", "--data-dir DIR", "free the disk space of deleted data",
       [] { return std::make_unique<DefragCommand>(); }},
      {"migrate", "--data-dir DIR --target-version X.Y",
       "show the steps that move the data to another version of etcd",
       [] { return std::make_unique<MigrateCommand>(); }},
  };
}

}  // namespace kvd::utl
