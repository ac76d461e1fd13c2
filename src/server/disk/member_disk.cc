#include "server/disk/member_disk.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/sites.h"
#include "base/strings.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/etcd_directory.h"
#include "server/disk/force_new_cluster.h"
#include "server/disk/history_state.h"
#include "server/disk/log_records.h"
#include "server/requests/wire_codec.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr raft::Term kBootstrapTerm = 1;

// The entries that add the first members of a cluster. They are the same on each member (ETCD: raft's
// StartNode).
std::vector<raft::Entry> FoundingEntries(std::vector<Member> members) {
  std::sort(members.begin(), members.end(), [](const Member& a, const Member& b) { return a.id < b.id; });
  std::vector<raft::Entry> entries;
  for (const Member& member : members) {
    raft::ConfChange change;
    change.type = raft::ConfChangeType::kAddNode;
    change.node = member.id;
    change.context = MemberToJson(member);
    entries.push_back(ChangeEntry(change, raft::Index(entries.size() + 1), kBootstrapTerm));
  }
  return entries;
}

// Whether the member started with a restored backup. `etcdutl snapshot restore` puts a marker right behind
// the entries that add the members. A running member puts none there.
bool BeginsWithABackup(const wal::Contents& log) {
  const auto other = std::find_if(log.entries.begin(), log.entries.end(), [](const wal::Entry& entry) {
    return entry.type != static_cast<int32_t>(raft::EntryType::kConfChange);
  });
  const auto members = raft::Index(static_cast<uint64_t>(other - log.entries.begin()));
  return std::any_of(log.snapshots.begin(), log.snapshots.end(), [&](const wal::SnapshotMarker& marker) {
    return marker.index > 0 && marker.index <= members;
  });
}

// The newest marker up to this index; null if there is none.
const wal::SnapshotMarker* NewestUpTo(uint64_t index, const std::vector<wal::SnapshotMarker>& markers) {
  const auto found =
      std::find_if(markers.rbegin(), markers.rend(),
                   [index](const wal::SnapshotMarker& marker) { return marker.index <= index; });
  return found == markers.rend() ? nullptr : &*found;
}

}  // namespace

std::string EncodeLogMetadata(uint64_t member_id, uint64_t cluster_id) {
  std::string out;
  AppendUint64Field(out, 1, member_id);
  AppendUint64Field(out, 2, cluster_id);
  return out;
}

bool DecodeLogMetadata(std::string_view bytes, uint64_t* member_id, uint64_t* cluster_id) {
  *member_id = *cluster_id = 0;
  FieldReader fields(bytes);
  while (fields.Next()) {
    if (fields.field() == 1) *member_id = fields.varint();
    if (fields.field() == 2) *cluster_id = fields.varint();
  }
  return fields.ok() && *member_id != 0 && *cluster_id != 0;
}

MemberDisk::MemberDisk(DiskOptions options, base::FileSystem& fs, base::Executor& background)
    : options_(std::move(options)),
      fs_(fs),
      background_(background),
      snapshots_(fs, options_.snap_dir, ReserveBytes()),
      databases_(options_, fs, background),
      received_(options_, fs, databases_, snapshots_) {}

MemberDisk::~MemberDisk() = default;

absl::StatusOr<bool> MemberDisk::HasLog() const {
  return wal::Wal::Exists(fs_, options_.wal_dir);
}

absl::StatusOr<uint64_t> MemberDisk::FreeBytes() const {
  absl::StatusOr<uint64_t> database = DatabaseFreeBytes();
  const absl::StatusOr<uint64_t> log = fs_.FreeBytes(options_.wal_dir);
  if (!database.ok() || !log.ok()) return database.ok() ? database : log;
  return std::min(*database, *log);
}

absl::StatusOr<uint64_t> MemberDisk::DatabaseFreeBytes() const {
  return fs_.FreeBytes(options_.member_dir);
}

wal::Options MemberDisk::LogOptions() const {
  wal::Options out;
  out.max_segments = options_.max_wals;
  out.segment_bytes = options_.wal_segment_bytes;
  out.no_fsync = options_.no_fsync;
  out.background = &background_;
  out.clock = &background_.clock();
  out.keep_released = options_.keep_removed;
  return out;
}

absl::StatusOr<MemberDisk::State> MemberDisk::Create(uint64_t member_id, uint64_t cluster_id,
                                                     std::vector<Member> first_members) {
  for (const std::string& dir : {options_.member_dir, options_.snap_dir, options_.backend_dir}) {
    if (absl::Status made = fs_.CreateDirs(dir); !made.ok()) return made;
  }
  // The history of an earlier member must not be taken for that of the new log.
  if (absl::Status removed = RemoveDataVersion(fs_, options_.member_dir); !removed.ok()) return removed;
  State state;
  state.member_id = member_id;
  state.cluster_id = cluster_id;
  // This replaces the database of an earlier start that ended before it had a log. Nothing in it was
  // acknowledged.
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.CreateFirst();
  if (!store.ok()) return store.status();
  state.store = std::move(*store);

  // The log comes last: a directory with a log belongs to a member.
  // With a log that lacks the first entries, a founder would know no members after a crash.
  const std::vector<raft::Entry> entries = FoundingEntries(std::move(first_members));
  if (!entries.empty()) state.hard = {kBootstrapTerm, raft::kNoNode, entries.back().index};
  absl::StatusOr<std::unique_ptr<wal::Wal>> wal =
      wal::Wal::Create(fs_, options_.wal_dir, EncodeLogMetadata(member_id, cluster_id), LogOptions(),
                       ToWal(state.hard), ToWal(entries));
  if (!wal.ok()) return wal.status();
  state.wal = std::move(*wal);
  state.log = std::make_unique<raft::MemoryLog>();
  if (!entries.empty()) state.log->Append(entries);
  state.history = FirstHistoryState(state);
  if (absl::Status saved = SaveVersion(state, std::nullopt); !saved.ok()) return saved;
  return state;
}

absl::StatusOr<MemberDisk::State> MemberDisk::Open() {
  absl::StatusOr<std::optional<DataVersion>> version = ReadDataVersion(fs_, options_.member_dir);
  if (!version.ok()) return version.status();
  absl::StatusOr<bool> has_log = HasLog();
  if (!has_log.ok()) return has_log.status();
  absl::StatusOr<bool> has_database = databases_.FindActive();
  if (!has_database.ok()) return has_database.status();
  if (absl::Status known = FindOutIfCopy(); !known.ok()) return known;
  State state;
  if (*has_log && *has_database) {
    // First make room: the disk may be full of these files. If another process holds the log, they belong to
    // it.
    const absl::StatusOr<std::unique_ptr<base::FileLock>> lock = wal::Wal::Lock(fs_, options_.wal_dir);
    if (lock.ok()) RemoveLeftOver(/*keep_received=*/true);
  }
  absl::StatusOr<std::string> etcds = FindEtcdDatabase(fs_, options_);
  if (!etcds.ok()) return etcds.status();
  if (!etcds->empty()) {
    absl::StatusOr<std::unique_ptr<base::FileLock>> lock = LockEtcdDatabase(fs_, *etcds);
    if (!lock.ok()) return lock.status();
    etcd_lock_ = *std::move(lock);
  }
  const bool from_log = !*has_database && etcds->empty();
  absl::StatusOr<std::unique_ptr<storage::Store>> store =
      from_log ? BuildStoreFromLog() : OpenStore(*has_log, *has_database, *etcds);
  if (!store.ok()) return store.status();
  state.store = std::move(*store);
  RememberMembers(*state.store);
  if (version->has_value()) {
    state.member_id = (*version)->member_id;
    state.cluster_id = (*version)->cluster_id;
  }
  absl::Status log = *has_log ? OpenLog(state, /*from_first=*/from_log)
                              : MakeLogFromDatabase(fs_, options_, LogOptions(), known_members_, state);
  if (!log.ok()) return log;
  if (version->has_value() &&
      (state.member_id != (*version)->member_id || state.cluster_id != (*version)->cluster_id)) {
    return absl::DataLossError(absl::StrCat(
        "the log in ", options_.wal_dir, " is that of member ", base::HexId(state.member_id), " of cluster ",
        base::HexId(state.cluster_id), ", but the data in ", options_.member_dir, " are those of member ",
        base::HexId((*version)->member_id), " of cluster ", base::HexId((*version)->cluster_id)));
  }
  if (state.store->applied().index > 0 && !ConfStateFromJson(state.store->conf_state(), &state.conf_state)) {
    return absl::DataLossError("the membership in the state machine cannot be read");
  }
  if (version->has_value()) state.history = (*version)->history;
  if (options_.force_new_cluster) state.history = ForcedHistoryState(state, options_.seed);
  if (!state.history.has_value()) state.history = FirstHistoryState(state);
  // The new history comes first, so that a changed log never meets the members of the old one.
  if (absl::Status saved = SaveVersion(state, *version); !saved.ok()) return saved;
  if (options_.force_new_cluster) {
    if (absl::Status alone = RemoveOtherMembers(known_members_, state); !alone.ok()) return alone;
  }
  if (etcds->empty()) RemoveLeftOver(/*keep_received=*/false);  // it would remove files of etcd
  return state;
}

absl::Status MemberDisk::OpenLog(State& state, bool from_first) {
  wal::SnapshotMarker from;
  std::optional<raft::SnapshotMeta> received;
  if (!from_first) {
    absl::StatusOr<std::vector<wal::SnapshotMarker>> markers =
        wal::Wal::ReadSnapshotMarkers(fs_, options_.wal_dir);
    if (!markers.ok()) return markers.status();
    if (markers->empty())
      return absl::DataLossError(absl::StrCat("the log in ", options_.wal_dir, " has no marker"));
    from = markers->back();
    if (from.index > state.store->applied().index) {
      raft::SnapshotMeta meta{from.index, from.term, {}};
      DecodeConfState(from.conf_state, &meta.conf_state);
      absl::Status recovered = RecoverSnapshot(meta, raft::Index(state.store->applied().index));
      const wal::SnapshotMarker* const reached = NewestUpTo(state.store->applied().index, *markers);
      if (recovered.ok()) {
        received = std::move(meta);
      } else if (is_copy_ && absl::IsDataLoss(recovered) && reached != nullptr) {
        from = *reached;  // the database was copied before the log, which still has the entries between them
      } else {
        return recovered;
      }
    }
  }
  absl::StatusOr<wal::Wal::Opened> opened = wal::Wal::Open(fs_, options_.wal_dir, from, LogOptions());
  if (!opened.ok()) return opened.status();
  // Opening the log has synced the marker, which the earlier process may not have done. If the database were
  // activated first and the marker then lost, the log would seem to lack entries.
  if (received.has_value()) {
    absl::StatusOr<ReceivedSnapshots::Activated> active = received_.Activate(*received);
    if (!active.ok()) return active.status();
    state.store = std::move(active->store);
  }
  wal::Contents& contents = opened->contents;
  if (is_copy_ && !from_first && state.store->applied().index == 0 && BeginsWithABackup(contents)) {
    return absl::DataLossError(absl::StrCat("the copy of the database in ", options_.backend_dir,
                                            " is incomplete, and the log in ", options_.wal_dir,
                                            " begins with a backup, whose data it does not hold"));
  }
  const raft::Index end = contents.entries.empty() ? from.index : contents.entries.back().index;
  if (is_copy_ && end < state.store->applied().index) {
    // The log was copied first, and the database has applied what it lacks.
    KVD_LOG(kInfo, "the log was copied before the database; it continues where the database ends",
            {"log-ends-at", end}, {"applied-index", state.store->applied().index});
    opened->wal.reset();
    raft::SnapshotMeta applied;
    applied.index = raft::Index(state.store->applied().index);
    applied.term = raft::Term(state.store->applied().term);
    if (!ConfStateFromJson(state.store->conf_state(), &applied.conf_state)) {
      return absl::DataLossError("the membership in the state machine cannot be read");
    }
    if (absl::Status skipped = SkipLogTo(applied); !skipped.ok()) return skipped;
    return OpenLog(state, from_first);
  }
  state.wal = std::move(opened->wal);
  if (contents.repair) {
    KVD_LOG(kWarn, "repaired the torn end of the log", {"path", contents.repair->path},
            {"offset", contents.repair->offset}, {"reason", contents.repair->reason},
            {"copy", contents.repair->broken_copy});
  }
  if (!DecodeLogMetadata(contents.metadata, &state.member_id, &state.cluster_id)) {
    return absl::DataLossError(absl::StrCat("the log in ", options_.wal_dir, " does not say whose it is"));
  }
  state.log = std::make_unique<raft::MemoryLog>(raft::SnapshotMeta{from.index, from.term, {}});
  state.log->Append(RemoveReplaced(FromWal(contents.entries), from.term));
  state.hard = {contents.hard_state.term, contents.hard_state.vote, contents.hard_state.commit};
  // The commit index in the log may be old. An applied entry was committed.
  const raft::Index applied(state.store->applied().index);
  state.hard.commit = std::max(state.hard.commit, applied);
  if (applied < state.hard.commit) KVD_PROBE("node/log replayed");
  if (state.log->LastIndex() < state.hard.commit) {
    KVD_PROBE("node/loss of committed entries found");
    return absl::DataLossError(base::StrCat("the log in ", options_.wal_dir, " ends at index ",
                                            state.log->LastIndex(), ", but index ", state.hard.commit,
                                            " was committed: entries are lost"));
  }
  return absl::OkStatus();
}

absl::Status MemberDisk::FindOutIfCopy() {
  const absl::StatusOr<bool> is_copy = wal::Wal::IsCopy(fs_, options_.wal_dir);
  if (!is_copy.ok()) return is_copy.status();
  is_copy_ = *is_copy;
  databases_.SetIsCopy(is_copy_);
  return absl::OkStatus();
}

absl::Status MemberDisk::RecoverSnapshot(const raft::SnapshotMeta& meta, raft::Index applied) {
  absl::StatusOr<bool> found = received_.Recover(meta);
  if (!found.ok()) return found.status();
  if (*found) return absl::OkStatus();
  return absl::DataLossError(base::StrCat("the log in ", options_.wal_dir, " begins after index ", meta.index,
                                          ", the state machine ends at ", applied,
                                          ", and the snapshot between them is missing"));
}

absl::StatusOr<MemberDisk::Contents> MemberDisk::Read() {
  Contents out;
  absl::StatusOr<bool> has_log = HasLog();
  if (!has_log.ok()) return has_log.status();
  absl::StatusOr<bool> has_database = databases_.FindActive();
  if (!has_database.ok()) return has_database.status();
  if (absl::Status known = FindOutIfCopy(); !known.ok()) return known;
  if (!*has_log || !*has_database) {
    return absl::NotFoundError(
        absl::StrCat("there is no ", *has_log ? "database" : "log", " of a member in ", options_.member_dir));
  }
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = wal::Wal::Lock(fs_, options_.wal_dir);
  if (!lock.ok()) return lock.status();
  out.lock = *std::move(lock);
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.Open(databases_.active());
  if (!store.ok()) return store.status();
  out.store = *std::move(store);

  absl::StatusOr<std::vector<wal::SnapshotMarker>> markers =
      wal::Wal::ReadSnapshotMarkers(fs_, options_.wal_dir);
  if (!markers.ok()) return markers.status();
  const wal::SnapshotMarker* const reached = NewestUpTo(out.store->applied().index, *markers);
  if (reached == nullptr) {
    return absl::DataLossError(absl::StrCat("the log in ", options_.wal_dir, " begins after index ",
                                            out.store->applied().index, ", where the database ends"));
  }
  absl::StatusOr<wal::Contents> log = wal::Wal::Read(fs_, options_.wal_dir, *reached);
  if (!log.ok()) return log.status();
  out.log = std::make_unique<wal::Contents>(*std::move(log));
  if (!DecodeLogMetadata(out.log->metadata, &out.member_id, &out.cluster_id)) {
    return absl::DataLossError(absl::StrCat("the log in ", options_.wal_dir, " does not say whose it is"));
  }
  return out;
}

absl::StatusOr<bool> MemberDisk::HasState() {
  absl::StatusOr<bool> has_database = databases_.FindActive();
  if (!has_database.ok()) return has_database;
  if (!*has_database) return HasEtcdState();
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.Open(databases_.active());
  if (!store.ok()) return store.status();
  RememberMembers(**store);
  return (*store)->applied().index > 0;
}

absl::StatusOr<bool> MemberDisk::HasEtcdState() {
  absl::StatusOr<std::string> etcds = FindEtcdDatabase(fs_, options_);
  if (!etcds.ok()) return etcds.status();
  if (etcds->empty()) return false;
  absl::StatusOr<EtcdState> etcd = ReadEtcdState(fs_, options_, *etcds, /*has_log=*/false);
  if (!etcd.ok()) return etcd.status();
  known_members_ = std::move(etcd->members.members);
  return etcd->applied.index > 0;
}

absl::Status MemberDisk::CheckLogNotLost() {
  absl::StatusOr<bool> has_log = HasLog();
  if (!has_log.ok()) return has_log.status();
  if (*has_log) return absl::OkStatus();
  absl::StatusOr<bool> has_state = HasState();
  if (!has_state.ok()) return has_state.status();
  if (!*has_state) return absl::OkStatus();
  return absl::DataLossError(
      absl::StrCat("the log in ", options_.wal_dir, " is missing, though the database in ",
                   databases_.active().empty() ? options_.snap_dir : options_.backend_dir,
                   " is there: what was written last, and what this member has voted, were only in the log"));
}

void MemberDisk::RememberMembers(const storage::Store& store) {
  known_members_.clear();
  store.ForEachInTable(storage::Table::kMembers, [this](std::string_view, std::string_view value) {
    absl::StatusOr<Member> member = MemberFromJson(value);
    if (member.ok()) known_members_.push_back(*std::move(member));
  });
}

absl::Status MemberDisk::SaveVersion(const State& state, const std::optional<DataVersion>& found) {
  version_.kvd = options_.program_version;
  version_.member_id = state.member_id;
  version_.cluster_id = state.cluster_id;
  version_.history = state.history;
  if (found == version_) return absl::OkStatus();
  return WriteDataVersion(fs_, options_.member_dir, version_);
}

absl::Status MemberDisk::SaveHistory(const HistoryState& history) {
  version_.history = history;
  return WriteDataVersion(fs_, options_.member_dir, version_);
}

absl::StatusOr<std::unique_ptr<storage::Store>> MemberDisk::OpenStore(bool has_log, bool has_database,
                                                                      const std::string& etcds) {
  if (!has_database) return TakeOverFromEtcd(has_log, etcds);
  if (!etcds.empty() && !options_.may_drop_v2_data) {
    // etcd may have run after an incomplete takeover. Writes of the v2 API do not always change its database.
    const absl::StatusOr<EtcdState> etcd = ReadEtcdState(fs_, options_, etcds, has_log);
    absl::Status v2 = etcd.ok() ? CheckV2Data(options_, *etcd, background_.clock().Wall()) : absl::OkStatus();
    if (!v2.ok()) return v2;
  }
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.Open(databases_.active());
  if (!store.ok() || etcds.empty()) return store;
  // Either an earlier start has taken over etcd's data, and ended before it moved the files away. Or etcd has
  // run here since then.
  const absl::StatusOr<raft::Index> index = EtcdAppliedIndex(fs_, etcds);
  if (!index.ok() || *index <= (*store)->applied().index) return store;
  store->reset();
  return TakeOverFromEtcd(has_log, etcds);
}

absl::StatusOr<std::unique_ptr<storage::Store>> MemberDisk::TakeOverFromEtcd(bool has_log,
                                                                             const std::string& etcds) {
  const auto unchanged = [&](const absl::Status& why) {
    return absl::Status(why.code(),
                        absl::StrCat("the data of etcd in ", options_.member_dir,
                                     " cannot be taken over, and are unchanged: ", why.message()));
  };
  const absl::StatusOr<EtcdState> etcd = ReadEtcdState(fs_, options_, etcds, has_log);
  if (!etcd.ok()) return unchanged(etcd.status());
  if (absl::Status v2 = CheckV2Data(options_, *etcd, background_.clock().Wall()); !v2.ok())
    return unchanged(v2);
  KVD_LOG(kInfo, "building the database from that of etcd", {"path", etcd->database},
          {"applied-index", etcd->applied.index});
  const absl::StatusOr<bool> existed = fs_.Exists(options_.backend_dir);
  if (!existed.ok()) return existed.status();
  absl::Status built = fs_.CreateDirs(options_.backend_dir);
  if (built.ok()) {
    ImportOptions import;
    import.members = etcd->members;
    import.check_history = true;
    built = received_.Receive(
        etcd->database, etcd->applied, [](const storage::Store&) { return absl::OkStatus(); },
        std::move(import));
  }
  if (built.ok() && etcd->ahead_of_log) built = SkipLogTo(etcd->applied);
  if (!built.ok()) {
    // Leave etcd's directory as it was.
    received_.Refuse(etcd->applied);
    received_.RemoveUnused(raft::Index(0));
    if (!*existed) fs_.RemoveAll(options_.backend_dir).IgnoreError();
    return unchanged(built);
  }
  absl::StatusOr<ReceivedSnapshots::Activated> active = received_.Activate(etcd->applied);
  if (!active.ok()) return active.status();
  absl::StatusOr<std::string> before = EtcdBeforeDir(fs_, options_);
  if (!before.ok()) return before.status();
  KVD_LOG(kInfo, "took over the data of etcd", {"etcd-version", etcd->format}, {"path", etcd->database},
          {"applied-index", etcd->applied.index}, {"revision", active->store->current_revision()},
          {"keys", active->store->live_keys()}, {"members", etcd->members.members.size()},
          {"old-files", *before},
          {"way-back", base::StrCat("with the data of now: `etcdutl snapshot restore --skip-hash-check ",
                                    base::JoinPath(*before, "db"),
                                    "`; with later data: the same with a backup that `etcdctl snapshot save` "
                                    "makes")});
  return std::move(active->store);
}

absl::Status MemberDisk::SkipLogTo(const raft::SnapshotMeta& applied) {
  absl::StatusOr<std::vector<wal::SnapshotMarker>> markers =
      wal::Wal::ReadSnapshotMarkers(fs_, options_.wal_dir);
  if (!markers.ok()) return markers.status();
  absl::StatusOr<wal::Wal::Opened> log = wal::Wal::Open(fs_, options_.wal_dir, markers->back(), LogOptions());
  if (!log.ok()) return log.status();
  wal::HardState hard = log->contents.hard_state;
  hard.commit = applied.index;
  if (hard.term < applied.term) hard = {applied.term, raft::kNoNode, applied.index};
  absl::Status written = log->wal->SaveSnapshot(ToWal(applied));
  if (written.ok()) written = log->wal->Append(&hard, {});
  return written.ok() ? log->wal->Sync() : written;
}

absl::StatusOr<std::unique_ptr<storage::Store>> MemberDisk::BuildStoreFromLog() {
  // Another process may just have built the database, and have the log open.
  const absl::StatusOr<std::unique_ptr<base::FileLock>> lock = wal::Wal::Lock(fs_, options_.wal_dir);
  if (!lock.ok()) return lock.status();
  absl::StatusOr<wal::Contents> log = wal::Wal::Read(fs_, options_.wal_dir, wal::SnapshotMarker());
  if (!log.ok() || BeginsWithABackup(*log)) {
    return absl::DataLossError(absl::StrCat(
        "database file ", base::JoinPath(options_.backend_dir, "ACTIVE"),
        " of the backend is missing, and it cannot be built again, since the log in ", options_.wal_dir,
        log.ok() ? " begins with a backup, whose data it does not hold"
                 : absl::StrCat(" does not reach back to the first entry: ", log.status().message())));
  }
  if (absl::Status made = fs_.CreateDirs(options_.backend_dir); !made.ok()) return made;
  KVD_LOG(kWarn, "the database is missing; building it again from the log, which is whole",
          {"path", options_.backend_dir}, {"entries", log->entries.size()});
  return databases_.CreateFirst();
}

absl::Status MemberDisk::MoveEtcdFilesAway() {
  absl::StatusOr<std::string> etcds = FindEtcdDatabase(fs_, options_);
  if (!etcds.ok() || etcds->empty()) return etcds.status();
  absl::Status moved = MoveEtcdFiles(fs_, options_);
  etcd_lock_.reset();
  return moved;
}

void MemberDisk::RemoveLeftOver(bool keep_received) {
  absl::Status removed = snapshots_.RemoveLeftOver();
  removed.Update(received_.RemoveLeftOver(keep_received));
  if (!removed.ok()) KVD_LOG(kWarn, "left-over files were not removed", {"error", removed});
}

}  // namespace kvd::server
