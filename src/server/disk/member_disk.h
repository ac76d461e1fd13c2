// The data directory of a member: the log, the database, and the snapshot files.
//
//   <data-dir>/member/wal/       the log (wal/wal.h)
//   <data-dir>/member/rocksdb/   the databases (databases.h, received_snapshots.h)
//   <data-dir>/member/snap/      snapshots that are being received or sent (snapshot_files.h)
//   <data-dir>/member/version    the program that wrote the directory last (data_version.h)
//   <data-dir>/member/etcd-before/  files of an etcd that ran here before (etcd_directory.h)
//
// Offline tools use this library without a running member: Read opens a directory, snapshot_file.h reads and
// writes snapshots.
//
// Thread-safety: Create, Open and Read before the member runs; the rest on any thread, unless a part says
// otherwise.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "raft/memory_log.h"
#include "raft/types.h"
#include "server/disk/data_version.h"
#include "server/disk/databases.h"
#include "server/disk/disk_options.h"
#include "server/disk/received_snapshots.h"
#include "server/disk/snapshot_files.h"
#include "server/membership/member.h"

namespace kvd::base {
class Executor;
class FileLock;
class FileSystem;
}  // namespace kvd::base
namespace kvd::storage {
class Store;
}
namespace kvd::wal {
class Wal;
struct Contents;
struct Options;
}  // namespace kvd::wal

namespace kvd::server {

class MemberDisk {
 public:
  // What a member starts with.
  struct State {
    uint64_t member_id = 0;
    uint64_t cluster_id = 0;
    std::unique_ptr<wal::Wal> wal;
    std::unique_ptr<storage::Store> store;
    std::unique_ptr<raft::MemoryLog> log;
    raft::HardState hard;
    raft::ConfState conf_state;           // at the index that the store has applied
    std::optional<HistoryState> history;  // nothing: the data are those of etcd or of an earlier version
  };

  // What an offline tool reads. While this object lives, no member can start on the directory.
  struct Contents {
    std::unique_ptr<base::FileLock> lock;
    uint64_t member_id = 0;
    uint64_t cluster_id = 0;
    std::unique_ptr<storage::Store> store;
    std::unique_ptr<wal::Contents> log;  // behind the newest marker that the store has reached
  };

  MemberDisk(DiskOptions options, base::FileSystem& fs, base::Executor& background);
  ~MemberDisk();

  // --- Before the member runs ---

  absl::StatusOr<bool> HasLog() const;
  // Whether there is a database with any applied entry.
  absl::StatusOr<bool> HasState();
  // Errors: kDataLoss if there is such a database, but no log.
  absl::Status CheckLogNotLost();
  // The members in the database that HasState or Open has read.
  const std::vector<Member>& known_members() const { return known_members_; }

  // Makes the directory of a new member. `first_members` are the members of a new cluster: the log begins
  // with the entries that add them, which are the same on each of them. Empty for a member that joins a
  // cluster.
  absl::StatusOr<State> Create(uint64_t member_id, uint64_t cluster_id, std::vector<Member> first_members);
  // Opens the directory, and repairs it where that loses nothing: a missing database is built again if the
  // log holds all entries from the first one on. If etcd has written the directory, takes over its data.
  // Errors: kDataLoss, with the part that is missing or damaged; kFailedPrecondition for data of a later
  // program, and while etcd runs; those of the log (wal.h) and of the store.
  absl::StatusOr<State> Open();
  // After Open: whether files of an etcd are still there, so that etcd could go on with them.
  bool has_etcd_files() const { return etcd_lock_ != nullptr; }
  // After Open, once nothing else can end the start: moves the files of an etcd to member/etcd-before/.
  absl::Status MoveEtcdFilesAway();
  // Opens the directory of a member that does not run, without repairing, adding or removing any data.
  // (RocksDB may still rewrite files of its own.) Errors: kUnavailable if a member runs; kNotFound;
  // kDataLoss.
  absl::StatusOr<Contents> Read();

  // --- While the member runs ---

  // Stores the state of the history durably. One call at a time. Errors: those of the file system.
  absl::Status SaveHistory(const HistoryState& history);
  // The free bytes of the volume with the database.
  absl::StatusOr<uint64_t> DatabaseFreeBytes() const;
  // The smaller of that and the free bytes of the volume with the log.
  absl::StatusOr<uint64_t> FreeBytes() const;
  // The bytes that must stay free, beside those that the database has yet to flush. With them the log can
  // begin a new segment and the database can flush, so deletes and compactions still work.
  uint64_t ReserveBytes() const { return options_.wal_segment_bytes + options_.write_buffer_bytes; }

  SnapshotFiles& snapshots() { return snapshots_; }
  ReceivedSnapshots& received() { return received_; }
  base::FileSystem& file_system() { return fs_; }

 private:
  wal::Options LogOptions() const;
  // `cp -r` of a running member copies the log and the database at different moments. Either may then be ahead of the
  // other.
  absl::Status FindOutIfCopy();
  absl::Status OpenLog(State& state, bool from_first);
  absl::StatusOr<std::unique_ptr<storage::Store>> BuildStoreFromLog();
  // `etcds` is the path of etcd's database; empty: there is none.
  absl::StatusOr<std::unique_ptr<storage::Store>> OpenStore(bool has_log, bool has_database,
                                                            const std::string& etcds);
  absl::StatusOr<std::unique_ptr<storage::Store>> TakeOverFromEtcd(bool has_log, const std::string& etcds);
  // Puts a marker into the log: it goes on after `applied`, which is behind its end.
  absl::Status SkipLogTo(const raft::SnapshotMeta& applied);
  absl::StatusOr<bool> HasEtcdState();
  // Prepares the database of a received snapshot for Activate, if the log's newest marker is ahead of the
  // store.
  absl::Status RecoverSnapshot(const raft::SnapshotMeta& meta, raft::Index applied);
  void RememberMembers(const storage::Store& store);
  absl::Status SaveVersion(const State& state, const std::optional<DataVersion>& found);
  // Removes the files that an earlier process has left; see ReceivedSnapshots::RemoveLeftOver.
  void RemoveLeftOver(bool keep_received);

  const DiskOptions options_;
  base::FileSystem& fs_;
  base::Executor& background_;
  SnapshotFiles snapshots_;
  Databases databases_;
  ReceivedSnapshots received_;
  bool is_copy_ = false;
  DataVersion version_;  // as SaveVersion has left it
  std::vector<Member> known_members_;
  std::unique_ptr<base::FileLock> etcd_lock_;  // of etcd's database; keeps etcd from starting
};

// The log's metadata record: etcdserverpb.Metadata{NodeID = 1, ClusterID = 2}.
std::string EncodeLogMetadata(uint64_t member_id, uint64_t cluster_id);
bool DecodeLogMetadata(std::string_view bytes, uint64_t* member_id, uint64_t* cluster_id);

}  // namespace kvd::server
