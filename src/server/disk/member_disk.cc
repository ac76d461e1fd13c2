#include "server/disk/member_disk.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "server/disk/epoch_state.h"
#include "server/disk/etcd_directory.h"
#include "server/disk/force_new_cluster.h"
#include "server/disk/inspection.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/disk/log_start.h"
#include "server/membership/member_files.h"
#include "server/requests/wire_codec.h"
#include "storage/store.h"
#include "wal/log_barrier.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr raft::Term kBootstrapTerm = 1;

// A new member would delete such a database, which may be the only copy of the data.
absl::Status CheckNoUnnamedDatabase(base::FileSystem& fs, const std::string& backend_dir) {
  const auto names_in = [&fs](const std::string& dir) {
    return fs.List(dir).value_or(std::vector<std::string>());
  };
  for (const std::string& number : names_in(backend_dir)) {
    const std::string path = base::JoinPath(backend_dir, number);
    if (number.find_first_not_of("0123456789") != std::string::npos ||
        std::ranges::none_of(names_in(path), [](const std::string& name) { return name.ends_with(".sst"); }))
      continue;
    return absl::DataLossError(absl::StrCat(
        path, " has data, but its file CURRENT or ", base::JoinPath(backend_dir, file_name::kActive),
        " is missing or damaged. The second has only the number of the database in use, without a line end"));
  }
  return absl::OkStatus();
}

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

absl::Status CheckLogIsOfDirectory(const DiskOptions& options, const std::optional<DataVersion>& version,
                                   const MemberDisk::State& state) {
  if (!version.has_value() ||
      (state.member_id == version->member_id && state.cluster_id == version->cluster_id)) {
    return absl::OkStatus();
  }
  return absl::DataLossError(absl::StrCat(
      "the log in ", options.wal_dir, " is that of member ", base::HexId(state.member_id), " of cluster ",
      base::HexId(state.cluster_id), ", but the data in ", options.member_dir, " are those of member ",
      base::HexId(version->member_id), " of cluster ", base::HexId(version->cluster_id)));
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
      snapshots_(fs, options_.snap_dir),
      databases_(options_, fs, background),
      received_(options_, fs, databases_) {}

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
  out.max_segments = static_cast<uint32_t>(options_.settings.max_wals);
  out.segment_bytes = options_.wal_segment_bytes;
  out.spare_bytes = 4 * ReserveBytesOf(options_);
  out.no_fsync = options_.settings.unsafe_no_fsync;
  out.barrier = databases_.log_barrier();
  out.background = &background_;
  out.clock = &background_.clock();
  out.copies = databases_.copies();
  return out;
}

absl::StatusOr<MemberDisk::State> MemberDisk::Create(uint64_t member_id, uint64_t cluster_id,
                                                     std::vector<Member> first_members) {
  for (const std::string& dir :
       {options_.member_dir, options_.snap_dir, options_.backend_dir, options_.wal_dir}) {
    if (absl::Status made = fs_.CreateDirs(dir); !made.ok()) return made;
  }
  // Another process may have made a member here while this one waited for its cluster.
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = LockLog(fs_, options_.wal_dir);
  if (!lock.ok()) return lock.status();
  const absl::StatusOr<bool> has_log = HasLog();
  if (!has_log.ok()) return has_log.status();
  if (*has_log) return absl::AlreadyExistsError(absl::StrCat(options_.wal_dir, " already holds a log"));
  // The epoch of an earlier member must not be taken for that of the new log.
  if (absl::Status removed = RemoveDataVersion(fs_, options_.member_dir); !removed.ok()) return removed;
  State state;
  state.member_id = member_id;
  state.cluster_id = cluster_id;
  state.is_new = true;
  // This replaces the database of an earlier start that ended before it had a log. Nothing in it was
  // acknowledged.
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.CreateFirst();
  if (!store.ok()) return store.status();
  state.store = std::move(*store);

  // The log comes last: a directory with a log belongs to a member. It takes the lock itself.
  lock->reset();
  // With a log that lacks the first entries, an initial member would know no members after a crash.
  const std::vector<raft::Entry> entries = FoundingEntries(std::move(first_members));
  if (!entries.empty()) state.hard = {kBootstrapTerm, raft::kNoNode, entries.back().index};
  absl::StatusOr<std::unique_ptr<wal::Wal>> wal =
      wal::Wal::Create(fs_, options_.wal_dir, EncodeLogMetadata(member_id, cluster_id), LogOptions(),
                       ToWal(state.hard), ToWal(entries));
  if (!wal.ok()) return wal.status();
  state.wal = std::move(*wal);
  state.log = std::make_unique<raft::MemoryLog>();
  if (!entries.empty()) state.log->Append(entries);
  state.epoch = FirstEpochState(state, /*is_restored=*/false);
  if (absl::Status saved = SaveVersion(state, std::nullopt); !saved.ok()) return saved;
  return state;
}

std::unique_ptr<Inspection> MemberDisk::NewInspection(uint64_t log_memory_bytes) {
  return std::make_unique<Inspection>(
      Inspection::Parts{options_, fs_, background_, databases_, received_, log_memory_bytes});
}

absl::StatusOr<const MemberDisk::State*> MemberDisk::Inspect() {
  inspection_.reset();
  etcd_lock_.reset();
  std::unique_ptr<Inspection> inspection = NewInspection(options_.log_memory_bytes);
  absl::Status status = inspection->Run(/*salvage=*/false);
  if (!status.ok()) status = inspection->RunWithoutDatabase(status);
  known_members_ = inspection->found().stored.members;
  if (status.ok()) status = Examine(*inspection);
  if (!status.ok()) return status;
  etcd_lock_ = std::move(inspection->found().etcd_lock);
  inspection_ = std::move(inspection);
  return &inspected_;
}

absl::Status MemberDisk::Examine(Inspection& inspection) {
  Inspection::Findings& found = inspection.found();
  State& state = inspected_ = State();
  state.conf_state = found.applied.conf_state;
  if (found.version.has_value()) state.epoch = found.version->epoch;
  if (found.source == Source::kNone) state.unusable = std::string(found.unusable.message());
  state.may_open_later = found.source == Source::kNone && base::CanPass(found.unusable);
  absl::Status status = found.has_log
                            ? LoadLog(found.log, found.from, found.applied.index, options_.wal_dir, state)
                            : FindIdsWithoutLog(inspection);
  if (status.ok()) status = CheckLogIsOfDirectory(options_, found.version, state);
  if (!status.ok()) return status;
  found.log = {};  // Open reads the log again, and it may be large

  LogMembership membership(found.applied.conf_state, found.stored, options_.settings.max_learners);
  const raft::Index committed = options_.force_new_cluster ? state.log->LastIndex() : state.hard.commit;
  for (const raft::Entry& entry : EntriesBetween(*state.log, found.applied.index, committed))
    membership.Apply(entry);
  known_members_ = membership.Members();
  if (!options_.force_new_cluster) return absl::OkStatus();
  absl::StatusOr<std::vector<raft::Entry>> forced =
      PlanNewCluster(membership, state.member_id, options_.peer_urls);
  if (forced.ok()) forced_ = *std::move(forced);
  return forced.status();
}

absl::Status MemberDisk::FindIdsWithoutLog(Inspection& inspection) {
  const Inspection::Findings& found = inspection.found();
  State& state = inspected_;
  if (found.applied.index == 0) {
    return absl::DataLossError(
        absl::StrCat("neither the log in ", options_.wal_dir, " nor the database holds a membership"));
  }
  if (found.version.has_value()) {
    state.member_id = found.version->member_id;
    state.cluster_id = found.version->cluster_id;
  }
  std::vector<uint64_t> ids;
  for (const Member& member : found.stored.members) {
    ids.push_back(member.id);
    if (state.member_id == 0 && member.name == options_.name) state.member_id = member.id;
  }
  if (state.member_id == 0) {
    return absl::FailedPreconditionError(
        absl::StrCat("the database knows no member \"", options_.name, "\": --name is wrong"));
  }
  if (state.cluster_id == 0) state.cluster_id = ClusterIdOf(ids);
  state.log =
      std::make_unique<raft::MemoryLog>(raft::SnapshotMeta{found.applied.index, found.applied.term, {}});
  state.hard = {found.applied.term, raft::kNoNode, found.applied.index};
  return absl::OkStatus();
}

absl::StatusOr<const storage::Store*> MemberDisk::InspectStore() {
  if (absl::Status built = inspection_->BuildStore(); !built.ok()) return built;
  return inspection_->found().store.get();
}

void MemberDisk::AddForcedEntry(std::string data) {
  forced_.emplace_back().data = base::SharedBytes(std::move(data));
}

absl::StatusOr<MemberDisk::State> MemberDisk::Open() {
  if (inspection_ == nullptr) {
    if (const absl::StatusOr<const State*> inspected = Inspect(); !inspected.ok()) return inspected.status();
  }
  const std::unique_ptr<Inspection> inspection = std::move(inspection_);
  const storage::DamageProbe probe;
  absl::StatusOr<State> state = CarryOut(*inspection);
  if (probe.found()) return probe.status();
  return state;
}

absl::Status MemberDisk::Hold() {
  absl::Status held = HoldLog(fs_, options_);
  held.Update(HoldExisting(fs_, {options_.backend_dir, databases_.PathOf(databases_.active())}));
  return held;
}

absl::StatusOr<MemberDisk::State> MemberDisk::CarryOut(Inspection& inspection) {
  const std::optional<DataVersion>& version = inspection.found().version;
  State state = std::move(inspected_);
  absl::Status status = OpenDatabase(inspection, state);
  if (status.ok() && options_.force_new_cluster && forced_after_) {
    // The new epoch is stored first, so that a member with a changed log never talks to the old members.
    state.epoch = ForcedEpochState(state, options_.seed, *forced_after_);
    status = SaveVersion(state, version);
  }
  if (status.ok()) status = OpenLog(inspection, state);
  // Opening the log has synced the marker, which the earlier process may not have done. If the database were
  // activated first and the marker then lost, the log would seem to lack entries.
  if (status.ok()) status = Activate(inspection, *state.store);
  if (!status.ok()) return status;
  if (!state.epoch.has_value()) state.epoch = FirstEpochState(state, version && version->is_restored);
  status =
      options_.force_new_cluster ? AppendAsCommitted(std::move(forced_), state) : SaveVersion(state, version);
  if (!status.ok()) return status;
  if (!has_etcd_files()) RemoveLeftOver(/*keep_received=*/false);  // it would remove files of etcd
  return state;
}

absl::Status MemberDisk::OpenDatabase(Inspection& inspection, State& state) {
  Inspection::Findings& found = inspection.found();
  if (found.source != Source::kLog) {
    if (absl::Status built = inspection.BuildStore(); !built.ok()) return built;
  }
  if (found.has_log && found.log_lock == nullptr) {
    absl::StatusOr<std::unique_ptr<base::FileLock>> lock = LockLog(fs_, options_.wal_dir);
    if (!lock.ok()) return lock.status();
    found.log_lock = *std::move(lock);
  }
  if (absl::Status made = fs_.CreateDirs(options_.backend_dir); !made.ok()) return made;
  if (found.source == Source::kLog) {
    KVD_LOG(kWarn,
            found.unusable.ok() ? "the database is missing; building it again from the log, which is whole"
                                : "the database is damaged; building it again from the log, which is whole",
            {"path", options_.backend_dir}, {"entries", state.log->size()}, {"error", found.unusable});
    if (absl::Status kept = databases_.RenameOldData(databases_.active()); !kept.ok()) return kept;
    absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.CreateFirst();
    if (store.ok()) state.store = *std::move(store);
    return store.status();
  }
  // First free disk space: the disk may be full of these files.
  if (found.has_log && found.has_database) RemoveLeftOver(/*keep_received=*/true);
  state.conf_state = found.applied.conf_state;
  state.store = std::move(found.store);
  return state.store->EndTrial();
}

absl::Status MemberDisk::OpenLog(Inspection& inspection, State& state) {
  Inspection::Findings& found = inspection.found();
  found.log_lock
      .reset();  // the log takes it again; meanwhile the lock of the database keeps other processes out
  if (!found.has_log) return CreateLogAfter(found.applied, fs_, options_.wal_dir, LogOptions(), state);
  if (found.skips_log) {
    KVD_LOG(kInfo, "the log ends before the database; it continues where the database ends",
            {"applied-index", found.applied.index});
    absl::Status skipped = SkipLogTo(found.applied, fs_, options_.wal_dir, LogOptions());
    if (!skipped.ok()) return skipped;
  }
  state.log.reset();
  wal::Options log_options = LogOptions();
  log_options.read_limit = found.log_limit;
  absl::StatusOr<wal::Wal::Opened> opened = wal::Wal::Open(fs_, options_.wal_dir, found.from, log_options);
  if (!opened.ok()) return opened.status();
  state.wal = std::move(opened->wal);
  if (const std::optional<wal::Repair>& repair = opened->contents.repair) {
    KVD_LOG(kWarn, "repaired the torn end of the log", {"path", repair->path}, {"offset", repair->offset},
            {"reason", repair->reason}, {"copy", repair->broken_copy});
  }
  return LoadLog(opened->contents, found.from, found.applied.index, options_.wal_dir, state);
}

absl::Status MemberDisk::Activate(Inspection& inspection, const storage::Store& store) {
  const Inspection::Findings& found = inspection.found();
  inspection.Keep();
  if (!found.snapshot.has_value()) return absl::OkStatus();
  absl::Status active = received_.Activate(*found.snapshot).status();
  if (!active.ok() || !found.etcd.has_value()) return active;
  absl::StatusOr<std::string> before = EtcdBeforeDir(fs_, options_);
  if (!before.ok()) return before.status();
  KVD_LOG(kInfo, "took over the data of etcd", {"etcd-version", found.etcd->format},
          {"path", found.etcd->database}, {"applied-index", found.applied.index},
          {"revision", store.current_revision()}, {"keys", store.live_keys()},
          {"members", found.stored.members.size()}, {"old-files", *before},
          {"way-back", base::StrCat("with the data of now: `etcdutl snapshot restore --skip-hash-check ",
                                    base::ShellWord(base::JoinPath(*before, file_name::kEtcdDatabase)),
                                    "`; with later data: the same with a backup that `etcdctl snapshot save` "
                                    "makes")});
  return absl::OkStatus();
}

absl::StatusOr<MemberDisk::Contents> MemberDisk::Read(bool salvage) {
  Contents out;
  out.inspection = NewInspection(UINT64_MAX);
  if (absl::Status run = out.inspection->Run(salvage); !run.ok()) return run;
  Inspection::Findings& found = out.inspection->found();
  if (found.has_log) {
    State state;
    absl::Status fits = LoadLog(found.log, found.from, found.applied.index, options_.wal_dir, state);
    if (fits.ok()) fits = CheckLogIsOfDirectory(options_, found.version, state);
    if (!fits.ok() && (!salvage || state.member_id == 0)) return fits;
    out.member_id = state.member_id;
    out.cluster_id = state.cluster_id;
    out.log = std::make_unique<wal::Contents>(std::move(found.log));
  }
  if (absl::Status built = out.inspection->BuildStore(); !built.ok()) return built;
  out.source = found.source;
  out.store = std::move(found.store);
  return out;
}

absl::StatusOr<bool> MemberDisk::HasState() {
  absl::StatusOr<bool> has_database = databases_.FindActive();
  if (!has_database.ok()) return has_database;
  if (!*has_database) {
    const absl::StatusOr<bool> of_etcd = HasEtcdState();
    if (!of_etcd.ok() || *of_etcd) return of_etcd;
    if (absl::Status none = CheckNoUnnamedDatabase(fs_, options_.backend_dir); !none.ok()) return none;
    return false;
  }
  absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.OpenOnTrial(databases_.active());
  if (!store.ok()) return store.status();
  const storage::DamageProbe probe;
  known_members_ = MembersIn(**store).members;
  if (probe.found()) return probe.status();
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
  if (const std::optional<std::string> other = UnusedLog(fs_, options_)) {
    return absl::FailedPreconditionError(
        absl::StrCat("--wal-dir ", options_.wal_dir, " has no log, but ", *other,
                     " has one. If the flag is new, or a restore has run without it, move those files to ",
                     options_.wal_dir, ". If they are an old copy, delete them"));
  }
  return absl::DataLossError(absl::StrCat(
      "the log in ", options_.wal_dir, " is missing, though the database in ",
      databases_.active().empty() ? options_.snap_dir : options_.backend_dir,
      " is there: what was written last, and what this member has voted, were only in the log. If the log is "
      "in another directory or on a disk that is not mounted, correct --wal-dir or mount it"));
}

absl::Status MemberDisk::SaveVersion(const State& state, const std::optional<DataVersion>& found) {
  if (storage::DamageProbe::Found())
    return absl::DataLossError("the cluster epoch cannot be read from the database");
  version_.kvd = options_.program_version;
  version_.member_id = state.member_id;
  version_.cluster_id = state.cluster_id;
  version_.epoch = state.epoch;
  if (found == version_) return absl::OkStatus();
  return WriteDataVersion(fs_, options_.member_dir, version_);
}

absl::Status MemberDisk::SaveEpoch(const EpochState& epoch) {
  // An entry of the log has named the epoch.
  if (const auto& barrier = databases_.log_barrier()) {
    if (absl::Status synced = barrier->Pass(); !synced.ok()) return synced;
  }
  version_.epoch = epoch;
  return WriteDataVersion(fs_, options_.member_dir, version_);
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
  removed.Update(databases_.Remove(Databases::kOutgoing));
  removed.Update(received_.RemoveLeftOver(keep_received));
  if (!removed.ok()) KVD_LOG(kWarn, "left-over files were not removed", {"error", removed});
}

}  // namespace kvd::server
