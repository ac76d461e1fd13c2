#include "etcd_export.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/crc32c.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "export_version.h"
#include "raftpb/raft.pb.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/disk/member_disk.h"
#include "server/disk/snapshot_membership.h"
#include "server/membership/member_files.h"
#include "wal/entry_index.h"
#include "wal/wal.h"

namespace kvd::utl {
namespace {

// For followers that are a little behind. Never the first entry of all: a log that begins with a backup lacks its data.
std::vector<wal::Entry> EntriesUpTo(const raft::SnapshotMeta& last, const server::DiskOptions& disk) {
  if (last.index < 2) return {};
  const raft::Index first =
      last.index - std::min<uint64_t>(disk.settings.snapshot_catchup_entries, last.index - 2);
  wal::EntryIndex log(base::PosixFileSystem(), disk.wal_dir);
  log.Load(first, last.index).IgnoreError();
  if (log.TermAt(last.index) != last.term) return {};
  return log.ReadAll(std::max(first, log.first_index()), last.index);
}

// A file of etcd's member/snap: snappb.Snapshot{crc = 1, data = 2}, with a raftpb.Snapshot.
absl::Status WriteSnapFile(const std::string& dir, const raft::SnapshotMeta& meta, std::string membership) {
  raftpb::Snapshot snapshot;
  snapshot.set_data(std::move(membership));
  snapshot.mutable_metadata()->set_index(meta.index);
  snapshot.mutable_metadata()->set_term(meta.term);
  server::ToWire(meta.conf_state, snapshot.mutable_metadata()->mutable_conf_state());
  const std::string data = snapshot.SerializeAsString();
  std::string file;
  base::AppendUint64Field(file, 1, base::Crc32c(0, data));
  base::AppendBytesField(file, 2, data);
  const std::string name = absl::StrFormat("%016x-%016x.snap", uint64_t{meta.term}, uint64_t{meta.index});
  return base::WriteFileAtomically(base::PosixFileSystem(), base::JoinPath(dir, name), file);
}

server::LogMembership MembersAfterLog(OfflineMember& member) {
  raft::ConfState conf;
  server::ConfStateFromJson(member.store().conf_state(), &conf);
  server::LogMembership members(std::move(conf), server::MembersIn(member.store()),
                                member.options().settings.max_learners);
  const uint64_t applied = member.store().applied().index;
  for (const raft::Entry& entry : server::FromWal(member.contents().log->entries)) {
    if (entry.index > applied) members.Apply(entry);
  }
  return members;
}

absl::Status WriteLog(OfflineMember& member, const server::Version& etcd, const raft::SnapshotMeta& meta,
                      const std::string& dir) {
  const server::MemberDisk::Contents& from = member.contents();
  base::FileSystem& fs = base::PosixFileSystem();
  wal::HardState hard = from.log->hard_state;
  hard.commit = std::max(hard.commit, wal::Index(meta.index));
  std::vector<wal::Entry> entries;
  for (const wal::Entry& entry : from.log->entries) {
    if (entry.index > meta.index) entries.push_back(entry);
  }
  {
    absl::StatusOr<std::unique_ptr<wal::Wal>> wal =
        wal::Wal::Create(fs, dir, from.log->metadata, wal::Options());
    if (!wal.ok()) return wal.status();
    const server::DiskOptions& disk = member.options();
    absl::Status written = (*wal)->Append(&hard, LimitVersion(EntriesUpTo(meta, disk), etcd));
    if (written.ok() && meta.index > 0) {
      written = (*wal)->SaveSnapshot({meta.index, meta.term, server::EncodeConfState(meta.conf_state)});
    }
    if (written.ok()) written = (*wal)->Append(&hard, LimitVersion(std::move(entries), etcd));
    if (written.ok()) written = (*wal)->Sync();
    if (!written.ok()) return written;
  }
  // kvd's files beside the segments (wal.h). etcd would warn of them.
  for (const char* name : {"lock", "synced"}) {
    absl::Status removed = fs.Remove(base::JoinPath(dir, name));
    if (!removed.ok() && !absl::IsNotFound(removed)) return removed;
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ExportToEtcd(OfflineMember& member, const server::Version& etcd, server::StagedDirectory& target,
                          server::GoOn go_on) {
  base::FileSystem& fs = base::PosixFileSystem();
  // A young member may have everything in its log. etcd then makes the database from it.
  if (member.store().applied().index == 0) return WriteLog(member, etcd, {}, target.wal_dir());
  const std::string snap_dir = base::JoinPath(target.member_dir(), server::file_name::kSnapshots);
  const std::string database = base::JoinPath(snap_dir, server::file_name::kEtcdDatabase);
  raft::SnapshotMeta meta;
  absl::StatusOr<std::string> membership;
  {
    const std::unique_ptr<storage::StoreImage> image = LimitVersion(member.store().OpenImage(), etcd);
    meta.index = raft::Index(image->applied().index);
    meta.term = raft::Term(image->applied().term);
    if (!server::ConfStateFromJson(image->conf_state(), &meta.conf_state)) {
      return absl::DataLossError("the membership in the database cannot be read");
    }
    membership = server::SnapshotMembership(*image);
    if (!membership.ok()) return membership.status();
    const absl::StatusOr<uint64_t> written =
        server::WriteSnapshotFile(*image, fs, database, server::Checksum::kNone, go_on);
    if (!written.ok()) return written.status();
  }
  const absl::StatusOr<std::unique_ptr<base::File>> file =
      fs.Open(database, base::FileSystem::Mode::kReadWrite);
  if (!file.ok()) return file.status();
  if (absl::Status synced = (*file)->Sync(); !synced.ok()) return synced;
  if (absl::Status snap = WriteSnapFile(snap_dir, meta, *std::move(membership)); !snap.ok()) return snap;
  return WriteLog(member, etcd, meta, target.wal_dir());
}

std::vector<std::string> ExportWarnings(OfflineMember& member) {
  std::vector<std::string> warnings;
  const wal::Contents& log = *member.contents().log;
  const uint64_t committed = std::max<uint64_t>(log.hard_state.commit, member.store().applied().index);
  if (!log.entries.empty() && log.entries.back().index > committed) {
    warnings.emplace_back(
        "do not start etcd with --force-new-cluster. It would drop the last log entries, which may be "
        "acknowledged writes. If a majority is lost, fail over with kvd, and export afterwards "
        "(docs/migrating.md).");
  }
  const server::LogMembership members = MembersAfterLog(member);
  const server::Member* const own = members.Find(member.contents().member_id);
  if (own != nullptr && !own->peer_urls.empty() && own->peer_urls.front().starts_with(server::kNoUrl)) {
    warnings.push_back(
        base::StrCat("this store has no peer URL, so etcd would lose its quorum with a second member. Before "
                     "you add one, run `etcdctl member update ",
                     base::HexId(own->id), " --peer-urls=URL`."));
  }
  return warnings;
}

}  // namespace kvd::utl
