#include "server/disk/etcd_directory.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "raft/conf_change.h"
#include "raft/membership.h"
#include "raftpb/raft.pb.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/etcd_members.h"
#include "server/disk/log_records.h"
#include "server/disk/member_disk.h"
#include "server/membership/member_files.h"
#include "server/membership/v2_store.h"
#include "server/membership/version.h"
#include "server/requests/wire_codec.h"
#include "storage/image/image_reader.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

using storage::image::ImageReader;

constexpr std::string_view kMembersSuffix = ".snap";
constexpr std::string_view kReceivedSuffix = ".snap.db";

// What the small buckets of a database say.
struct DatabaseHead {
  raft::Index index = 0;
  raft::Term term = 0;  // 0: not known. Databases of etcd 3.4 do not have it
  Version newest;       // of storage and cluster; 0.0.0 before etcd 3.5
  bool has_storage_version = false;
  ImportedMembers rows;

  bool Knows(uint64_t id) const { return HasBeenMember(rows, id); }
};

void ReadMeta(std::string_view key, std::string_view value, DatabaseHead* head) {
  if (key == "consistent_index" && value.size() == sizeof(uint64_t)) {
    head->index = raft::Index(base::LoadBigEndian64(value.data()));
  } else if (key == "term" && value.size() == sizeof(uint64_t)) {
    head->term = raft::Term(base::LoadBigEndian64(value.data()));
  } else if (key == "storageVersion" || key == "clusterVersion") {
    if (absl::StatusOr<Version> version = ParseVersion(value); version.ok()) {
      head->newest = std::max(head->newest, *version);
      head->has_storage_version |= key == "storageVersion";
    }
  }
}

absl::StatusOr<DatabaseHead> ReadHead(base::FileSystem& fs, const std::string& path) {
  absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  absl::StatusOr<std::unique_ptr<ImageReader>> database = ImageReader::Open(**file);
  if (!database.ok()) return database.status();
  DatabaseHead head;
  for (const char* bucket : {"meta", "cluster"}) {
    const absl::Status done = (*database)->ForEach(bucket, [&](std::string_view key, std::string_view value) {
      ReadMeta(key, value, &head);
      return absl::OkStatus();
    });
    if (!done.ok() && !absl::IsNotFound(done)) return done;
  }
  absl::StatusOr<ImportedMembers> rows = ReadMemberRows(fs, path);
  if (!rows.ok()) return rows.status();
  head.rows = *std::move(rows);
  return head;
}

// The log from its newest marker on.
struct LogTail {
  uint64_t member_id = 0;
  raft::SnapshotMeta start;  // the marker
  raft::HardState hard;
  std::vector<raft::Entry> entries;  // those that follow the marker

  raft::Index last() const { return entries.empty() ? start.index : entries.back().index; }
  // 0 if the entry is not there.
  raft::Term TermAt(raft::Index index) const {
    if (index == start.index) return start.term;
    if (entries.empty() || index < entries.front().index || index > last()) return 0;
    return entries[index - entries.front().index].term;
  }
};

absl::StatusOr<LogTail> ReadLogTail(base::FileSystem& fs, const DiskOptions& options) {
  absl::StatusOr<std::vector<wal::SnapshotMarker>> markers =
      wal::Wal::ReadSnapshotMarkers(fs, options.wal_dir);
  if (!markers.ok()) return markers.status();
  if (markers->empty()) {
    return absl::DataLossError(absl::StrCat("the log in ", options.wal_dir, " has no marker"));
  }
  const wal::SnapshotMarker& from = markers->back();
  absl::StatusOr<wal::Contents> log = wal::Wal::Read(fs, options.wal_dir, from);
  if (!log.ok()) return log.status();
  LogTail tail;
  uint64_t cluster_id = 0;
  if (!DecodeLogMetadata(log->metadata, &tail.member_id, &cluster_id)) {
    return absl::DataLossError(absl::StrCat("the log in ", options.wal_dir, " does not say whose it is"));
  }
  tail.start = {from.index, from.term, {}};
  DecodeConfState(from.conf_state, &tail.start.conf_state);
  tail.hard = {log->hard_state.term, log->hard_state.vote, log->hard_state.commit};
  tail.entries = RemoveReplaced(FromWal(log->entries), from.term);
  return tail;
}

std::string MembersFileName(uint64_t term, uint64_t index) {
  return absl::StrFormat("%016x-%016x%s", term, index, base::ToAbsl(kMembersSuffix));
}

using MembersFile = absl::StatusOr<std::optional<raftpb::Snapshot>>;

// Reads a *.snap file: snappb.Snapshot{crc=1, data=2}, whose data is a raftpb.Snapshot. Nothing if it is missing
// or damaged.
MembersFile ReadMembersFile(base::FileSystem& fs, const DiskOptions& options, const std::string& name) {
  const absl::StatusOr<std::string> bytes = base::ReadFile(fs, base::JoinPath(options.snap_dir, name));
  if (absl::IsNotFound(bytes.status())) return std::nullopt;
  if (!bytes.ok()) return bytes.status();
  uint64_t crc = 0;
  std::string_view data;
  for (FieldReader fields(*bytes); fields.Next();) {
    if (fields.field() == 1) crc = fields.varint();
    if (fields.field() == 2) data = fields.bytes();
  }
  raftpb::Snapshot snapshot;
  if (data.empty() || crc != base::Crc32c(0, data) ||
      !snapshot.ParseFromArray(data.data(), static_cast<int>(data.size()))) {
    KVD_LOG(kWarn, "ignoring a damaged file with the members of etcd", {"name", name});
    return std::nullopt;
  }
  return snapshot;
}

// The newest *.snap file that is intact.
MembersFile ReadNewestMembersFile(base::FileSystem& fs, const DiskOptions& options) {
  absl::StatusOr<std::vector<std::string>> names = fs.List(options.snap_dir);
  if (!names.ok()) return names.status();
  std::sort(names->rbegin(), names->rend());
  for (const std::string& name : *names) {
    if (!name.ends_with(kMembersSuffix)) continue;
    if (MembersFile file = ReadMembersFile(fs, options, name); !file.ok() || file->has_value()) return file;
  }
  return std::nullopt;
}

// What etcd builds its v2 store from at a start.
struct V2Source {
  std::string store;                 // of a *.snap file; may be empty
  std::vector<raft::Entry> entries;  // that follow it
  bool has_gap = false;              // between the two, so that the store may be out of date
};

// `at_marker`: the *.snap file at the start of `log`.
absl::StatusOr<V2Source> FindV2Source(base::FileSystem& fs, const DiskOptions& options, const LogTail& log,
                                      const std::optional<raftpb::Snapshot>& at_marker) {
  if (at_marker) return V2Source{at_marker->data(), log.entries};
  if (log.start.index == 0) return V2Source{"", log.entries};
  // As etcd does, begin with an older file, or with the first entry.
  V2Source source;
  wal::SnapshotMarker from;
  const MembersFile newest = ReadNewestMembersFile(fs, options);
  if (!newest.ok()) return newest.status();
  if (const std::optional<raftpb::Snapshot>& older = *newest) {
    source.store = older->data();
    from.index = raft::Index(older->metadata().index());
    from.term = raft::Term(older->metadata().term());
  }
  const absl::StatusOr<wal::Contents> longer = wal::Wal::Read(fs, options.wal_dir, from);
  source.has_gap = !longer.ok();
  source.entries = longer.ok() ? RemoveReplaced(FromWal(longer->entries), from.term) : log.entries;
  return source;
}

// Whether this entry changes a member that etcd has refused to add.
bool WasRefused(const DatabaseHead& head, const raft::Entry& entry) {
  if (entry.type != raft::EntryType::kConfChange || entry.index > head.index) return false;
  const std::optional<raft::ConfChange> change = raft::DecodeConfChange(entry.data.view());
  return !change || !head.Knows(change->node);
}

// The v2 store after the whole log. The last entries count too: the commit index on disk may be behind.
V2Keys FindV2Keys(const DatabaseHead& head, const V2Source& source) {
  V2Keys keys = V2Keys::FromSnapshot(source.store);
  if (head.term == 0) keys.UseRulesOfEtcd34();
  for (const raft::Entry& entry : source.entries) {
    if (!WasRefused(head, entry)) keys.Apply(entry);
  }
  return keys;
}

// The entries whose effects the database has.
absl::Span<const raft::Entry> AppliedPart(const DatabaseHead& head, const std::vector<raft::Entry>& entries) {
  const auto end = std::partition_point(entries.begin(), entries.end(),
                                        [&](const raft::Entry& entry) { return entry.index <= head.index; });
  return {entries.data(), static_cast<size_t>(end - entries.begin())};
}

// Raft's configuration at the index of the database: that of the log's marker, and the changes after it.
raft::ConfState FindConfState(const DatabaseHead& head, const LogTail& log,
                              const std::optional<raftpb::Snapshot>& at_marker) {
  raft::ConfState conf = log.start.conf_state;
  if (at_marker && conf.voters.empty()) conf = FromWire(at_marker->metadata().conf_state());
  return TrueConfState(std::move(conf), log.entries, head.index, head.rows);
}

// Without a log only the database tells the members.
void UseMembersOf(const DatabaseHead& head, EtcdState* state) {
  raft::ConfState& conf = state->applied.conf_state;
  for (const Member& member : head.rows.members)
    (member.is_learner ? conf.learners : conf.voters).push_back(member.id);
  raft::Normalize(&conf);
  state->members = head.rows;
}

std::string FormatOf(const DatabaseHead& head) {
  if (head.has_storage_version) return absl::StrCat(head.newest.major, ".", head.newest.minor);
  return head.term != 0 ? "3.5" : "3.4";
}

absl::Status CheckVersion(const DatabaseHead& head, const std::string& path) {
  const Version ours = ServerVersion().Cluster();
  if (head.newest.Cluster() <= ours) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("etcd's database ", path, " is that of etcd ",
                                                    head.newest.ToString(),
                                                    ", and this kvd converts only data of etcd ", "3.4 to ",
                                                    ours.major, ".", ours.minor, ": start a newer kvd"));
}

absl::Status NotTogether(const DiskOptions& options, const std::string& path, std::string_view why) {
  return absl::FailedPreconditionError(base::StrCat("etcd's database ", path, " and the log in ",
                                                    options.wal_dir, " do not belong together: ", why,
                                                    ". Put the matching files there, or restore a backup"));
}

// Whether the database can be that of the member whose log this is. Sets state->ahead_of_log.
absl::Status CheckBelongsToLog(const DiskOptions& options, const DatabaseHead& head, const LogTail& log,
                               EtcdState* state) {
  const raft::ConfState& conf = state->applied.conf_state;
  const std::vector<raft::NodeId> ids = raft::Members(conf);
  const auto known = [&](raft::NodeId id) { return head.Knows(id); };
  if (head.term != 0 && head.index > 0 && std::none_of(ids.begin(), ids.end(), known)) {
    return NotTogether(options, state->database, "it is the database of another cluster");
  }
  if (head.index > log.last()) {
    // The two can be apart by what etcd writes at a time, in one term.
    state->ahead_of_log = head.term != 0 && head.term == log.hard.term && head.Knows(log.member_id);
    if (state->ahead_of_log) return absl::OkStatus();
    return NotTogether(options, state->database,
                       base::StrCat("the database holds the entries up to ", head.index,
                                    ", and the log ends at ", log.last()));
  }
  // When a term begins, etcd may write the new index with the term of the entry before.
  const raft::Term term = log.TermAt(head.index);
  const raft::Term before = head.index == 0 ? raft::Term(0) : log.TermAt(head.index - 1);
  if (head.term != 0 && head.term != term && before != 0 && head.term != before) {
    return NotTogether(options, state->database,
                       base::StrCat("entry ", head.index, " is of term ", head.term,
                                    " in the database, and of ", term, " in the log"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> FindEtcdDatabase(base::FileSystem& fs, const DiskOptions& options) {
  std::string path = base::JoinPath(options.snap_dir, file_name::kEtcdDatabase);
  absl::StatusOr<bool> there = fs.Exists(path);
  if (!there.ok()) return there.status();
  return *there ? path : std::string();
}

absl::StatusOr<std::unique_ptr<base::FileLock>> LockEtcdDatabase(base::FileSystem& fs,
                                                                 const std::string& path) {
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = fs.Lock(path);
  if (!absl::IsUnavailable(lock.status())) return lock;
  return absl::FailedPreconditionError(
      absl::StrCat("etcd runs on this data directory and holds ", path, ": stop it first"));
}

absl::StatusOr<raft::Index> EtcdAppliedIndex(base::FileSystem& fs, const std::string& path) {
  absl::StatusOr<DatabaseHead> head = ReadHead(fs, path);
  if (!head.ok()) return head.status();
  return head->index;
}

absl::StatusOr<EtcdState> ReadEtcdState(base::FileSystem& fs, const DiskOptions& options,
                                        const std::string& path, bool has_log) {
  EtcdState state;
  state.database = path;
  absl::StatusOr<DatabaseHead> head = ReadHead(fs, path);
  if (!head.ok()) return head.status();
  LogTail log;
  if (has_log) {
    absl::StatusOr<LogTail> tail = ReadLogTail(fs, options);
    if (!tail.ok()) return tail.status();
    log = *std::move(tail);
  }
  if (log.start.index > head->index) {
    // etcd was stopped after it had received a database, and before it used it.
    state.database = base::JoinPath(options.snap_dir, absl::StrFormat("%016x%s", uint64_t{log.start.index},
                                                                      base::ToAbsl(kReceivedSuffix)));
    absl::StatusOr<bool> received = fs.Exists(state.database);
    if (!received.ok()) return received.status();
    if (!*received) {
      return NotTogether(options, path,
                         base::StrCat("the database holds the entries up to ", head->index,
                                      ", and the log begins after ", log.start.index));
    }
    head = ReadHead(fs, state.database);
    if (!head.ok()) return head.status();
    head->index = std::max(head->index, log.start.index);
  }
  if (absl::Status known = CheckVersion(*head, state.database); !known.ok()) return known;
  state.format = FormatOf(*head);
  state.applied.index = head->index;
  if (!has_log) {
    state.applied.term = head->term;
    UseMembersOf(*head, &state);
    const MembersFile newest = ReadNewestMembersFile(fs, options);
    if (!newest.ok()) return newest.status();
    if (newest->has_value()) state.v2_keys = V2Keys::FromSnapshot((*newest)->data());
    return state;
  }
  const MembersFile at_marker =
      ReadMembersFile(fs, options, MembersFileName(log.start.term, log.start.index));
  if (!at_marker.ok()) return at_marker.status();
  const absl::StatusOr<V2Source> source = FindV2Source(fs, options, log, *at_marker);
  if (!source.ok()) return source.status();
  state.v2_keys = FindV2Keys(*head, *source);
  state.applied.conf_state = FindConfState(*head, log, *at_marker);
  if (absl::Status fits = CheckBelongsToLog(options, *head, log, &state); !fits.ok()) return fits;
  state.applied.term = state.ahead_of_log ? head->term : log.TermAt(head->index);
  if (head->index > 0 && state.applied.conf_state.voters.empty()) {
    // etcd 3.4 does not write the membership into its log, and the *.snap file is lost.
    UseMembersOf(*head, &state);
    return state;
  }
  absl::StatusOr<ImportedMembers> members =
      TrueMembers(state.applied.conf_state, source->has_gap ? "" : source->store,
                  AppliedPart(*head, source->entries), head->rows);
  if (!members.ok()) return members.status();
  state.members = *std::move(members);
  // A restore writes term 1, and nobody has run since. The client URLs that etcdctl 3.4 leaves in the rows are
  // those of the old cluster, and would say that these members have run.
  if (log.hard.term <= 1) {
    for (Member& member : state.members.members) member.client_urls.clear();
  }
  return state;
}

absl::Status CheckV2Data(const DiskOptions& options, const EtcdState& state, base::Nanos now) {
  const std::vector<std::string> paths = state.v2_keys.Paths(now);
  if (paths.empty()) return absl::OkStatus();
  if (!options.may_drop_v2_data) return absl::FailedPreconditionError("the member has " + V2Refusal(paths));
  KVD_LOG(kWarn, "dropping data of etcd's v2 API", {"data", DescribeV2Data(paths)});
  return absl::OkStatus();
}

absl::StatusOr<std::string> EtcdBeforeDir(base::FileSystem& fs, const DiskOptions& options) {
  const std::string first = base::JoinPath(options.member_dir, file_name::kEtcdBefore);
  std::string dir = first;
  for (int number = 2;; ++number) {
    absl::StatusOr<bool> taken = fs.Exists(base::JoinPath(dir, file_name::kEtcdDatabase));
    if (!taken.ok()) return taken.status();
    if (!*taken) return dir;
    dir = absl::StrCat(first, "-", number);
  }
}

absl::Status MoveEtcdFiles(base::FileSystem& fs, const DiskOptions& options) {
  absl::StatusOr<std::string> to = EtcdBeforeDir(fs, options);
  if (!to.ok()) return to.status();
  if (absl::Status made = fs.CreateDirs(*to); !made.ok()) return made;
  absl::StatusOr<std::vector<std::string>> names = fs.List(options.snap_dir);
  if (!names.ok()) return names.status();
  const auto move = [&](const std::vector<std::string>& files) {
    absl::Status done;
    for (const std::string& name : files) {
      if (done.ok()) done = fs.Rename(base::JoinPath(options.snap_dir, name), base::JoinPath(*to, name));
    }
    if (done.ok()) done = fs.SyncDir(*to);
    return done.ok() ? fs.SyncDir(options.snap_dir) : done;
  };
  std::erase_if(*names, [](const std::string& name) { return !name.ends_with(kReceivedSuffix); });
  if (absl::Status moved = move(*names); !moved.ok()) return moved;
  return move({std::string(file_name::kEtcdDatabase)});
}

}  // namespace kvd::server
