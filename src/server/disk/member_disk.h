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
// Thread-safety: Inspect, Create, Open and Read before the member runs; the rest on any thread, unless a part
// says otherwise.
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
#include "server/membership/member_entry.h"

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

class Inspection;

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
    raft::ConfState conf_state;       // at the index that the store has applied
    std::optional<EpochState> epoch;  // nothing: the data are those of etcd or of an earlier version
    bool is_new = false;              // Create has made the directory
    // Why the database does not open. If not empty, `store` has no data, and is at the marker of the log.
    std::string unusable;
    bool may_open_later = false;  // `unusable` is an I/O error that can pass
  };

  // The database with which a member continues.
  enum class Source {
    kActive,
    kReceived,  // that of a received snapshot, which is not active yet
    kEtcd,      // a new one, built from that of etcd
    kLog,       // a new, empty one: the database is missing or damaged, and the log has all entries
    kNone,      // the database is missing or damaged, and another member has to send one
  };

  // What an offline tool reads. While this object lives, no member can start on the directory. It must be
  // destroyed before the MemberDisk.
  struct Contents {
    std::shared_ptr<Inspection> inspection;  // holds the locks
    uint64_t member_id = 0;
    uint64_t cluster_id = 0;
    Source source = Source::kActive;
    std::unique_ptr<storage::Store> store;  // changes nothing on disk before Store::EndTrial
    std::unique_ptr<wal::Contents> log;  // behind the newest marker that the store has reached; null: missing
  };

  MemberDisk(DiskOptions options, base::FileSystem& fs, base::Executor& background);
  ~MemberDisk();

  // --- Before the member runs ---

  // Before Inspect: sets DiskOptions::force_new_cluster.
  void ForceNewCluster() { options_.force_new_cluster = true; }
  absl::StatusOr<bool> HasLog() const;
  // Whether there is a database with any applied entry.
  absl::StatusOr<bool> HasState();
  // Whether there are a database of kvd and a log, intact or not.
  bool HasBothParts() { return databases_.FindActive().value_or(false) && HasLog().value_or(false); }
  // Errors: kDataLoss if there is such a database, but no log.
  absl::Status CheckLogNotLost();
  // The members in the database that HasState has read. After Inspect or Open, with the changes in the
  // committed entries of the log.
  const std::vector<Member>& known_members() const { return known_members_; }

  // Makes the directory of a new member. `first_members` are the members of a new cluster: the log begins
  // with the entries that add them, which are the same on each of them. Empty for a member that joins a
  // cluster. Errors: kUnavailable and kAlreadyExists if another process has made a member here.
  absl::StatusOr<State> Create(uint64_t member_id, uint64_t cluster_id, std::vector<Member> first_members);
  // Makes all checks of Open, and changes nothing. Keeps the directory locked. Returns the state without its
  // `wal` and `store`; it is valid until Open. Errors: kDataLoss, with the part that is missing or damaged;
  // kFailedPrecondition for data of a later program, while etcd runs, and if the member cannot force a new
  // cluster; kUnavailable while another process uses the directory; those of the log (wal.h) and of the
  // store.
  absl::StatusOr<const State*> Inspect();
  // After Inspect: the store, to be read until Open. For the data of etcd this builds a database, which is
  // removed again if Open does not follow.
  absl::StatusOr<const storage::Store*> InspectStore();
  // After Inspect, with force_new_cluster: Open also appends an entry with these data.
  void AddForcedEntry(std::string data);
  // With force_new_cluster: the generation of the new epoch also exceeds that of this one. Nothing: the member keeps
  // its epoch.
  void ForceEpochAfter(std::optional<uint64_t> epoch) { forced_after_ = epoch; }
  // Opens the directory, and repairs it where that loses nothing: a missing database is built again if the
  // log holds all entries from the first one on. If etcd has written the directory, converts its data.
  // Calls Inspect if the caller has not. Errors: those of Inspect, after which nothing has changed; those of
  // writing.
  absl::StatusOr<State> Open();
  // After Create or Open: holds the directories that exist, and the lock of the log (base::FileSystem::Hold).
  // They cannot be removed through the file system afterwards.
  absl::Status Hold();
  // After Inspect or Open: whether files of an etcd are still there, so that etcd could go on with them.
  bool has_etcd_files() const { return etcd_lock_ != nullptr; }
  // After Open, once nothing else can end the start: moves the files of an etcd to member/etcd-before/.
  absl::Status MoveEtcdFilesAway();
  // Opens the directory of a member that does not run, and changes nothing. Accepts what Inspect accepts, and
  // a directory without its log. `salvage`: also one that lacks entries or a received snapshot. Errors: those
  // of Inspect; kNotFound.
  absl::StatusOr<Contents> Read(bool salvage = false);

  // --- While the member runs ---

  // Stores the state of the epoch durably. One call at a time. Errors: those of the file system.
  absl::Status SaveEpoch(const EpochState& epoch);
  // The free bytes of the volume with the database.
  absl::StatusOr<uint64_t> DatabaseFreeBytes() const;
  // The smaller of that and the free bytes of the volume with the log.
  absl::StatusOr<uint64_t> FreeBytes() const;
  uint64_t ReserveBytes() const { return ReserveBytesOf(options_); }

  const DiskOptions& options() const { return options_; }
  SnapshotFiles& snapshots() { return snapshots_; }
  Databases& databases() { return databases_; }
  ReceivedSnapshots& received() { return received_; }
  base::FileSystem& file_system() { return fs_; }
  // For readers of the files of the log or the database, who are no copy. May be null.
  base::CopyWatch* copies() const { return databases_.copies().get(); }

 private:
  wal::Options LogOptions() const;
  std::unique_ptr<Inspection> NewInspection(uint64_t log_memory_bytes);
  // Fills inspected_, and checks that the parts of the directory fit together.
  absl::Status Examine(Inspection& inspection);
  absl::Status FindIdsWithoutLog(Inspection& inspection);
  // The steps of Open that write.
  absl::StatusOr<State> CarryOut(Inspection& inspection);
  absl::Status OpenDatabase(Inspection& inspection, State& state);
  absl::Status OpenLog(Inspection& inspection, State& state);
  absl::Status Activate(Inspection& inspection, const storage::Store& store);
  absl::StatusOr<bool> HasEtcdState();
  absl::Status SaveVersion(const State& state, const std::optional<DataVersion>& found);
  // Removes the files that an earlier process has left; see ReceivedSnapshots::RemoveLeftOver.
  void RemoveLeftOver(bool keep_received);

  DiskOptions options_;
  base::FileSystem& fs_;
  base::Executor& background_;
  SnapshotFiles snapshots_;
  Databases databases_;
  ReceivedSnapshots received_;
  DataVersion version_;  // as SaveVersion has left it
  std::vector<Member> known_members_;
  std::unique_ptr<base::FileLock> etcd_lock_;  // of etcd's database; keeps etcd from starting
  // From Inspect until Open.
  std::unique_ptr<Inspection> inspection_;
  State inspected_;
  std::vector<raft::Entry> forced_;  // the entries that force_new_cluster appends
  std::optional<uint64_t> forced_after_ = 0;
};

// The log's metadata record: etcdserverpb.Metadata{NodeID = 1, ClusterID = 2}.
std::string EncodeLogMetadata(uint64_t member_id, uint64_t cluster_id);
bool DecodeLogMetadata(std::string_view bytes, uint64_t* member_id, uint64_t* cluster_id);

}  // namespace kvd::server
