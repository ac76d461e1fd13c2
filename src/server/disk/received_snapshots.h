// The snapshots that a member has received, from the file that arrived to the database that replaces the
// active one.
//
// A received snapshot takes effect in these steps. A crash at any point leaves either the old state or the
// new one.
//
//   1. Receive builds a new database from the file, checks it, and writes the file "received-..." (below).
//   2. The consensus core accepts the snapshot, and a marker for it is synced in the log.
//   3. Activate renames "received-..." to ACTIVE, and the member goes on with the new database.
//   4. RemoveUnused removes the old database once no reader has it open, and snapshots that the core did not accept.
//
// If the log's newest marker is ahead of the active database, a starting member does the third step.
//
//   <data-dir>/member/rocksdb/received-<index>-<term>-<n>
//       holds <n>, the number of the database of a received snapshot that is not active yet
//
// Thread-safety: Recover and RemoveLeftOver before the member runs. Then Receive on the bulk executor,
// Activate on the apply executor, and the rest on any thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/mutant.h"
#include "base/mutex.h"
#include "raft/types.h"
#include "server/disk/database_import.h"
#include "server/disk/databases.h"
#include "server/disk/snapshot_files.h"

namespace kvd::server {

class ReceivedSnapshots {
 public:
  // The arguments must outlive this object.
  ReceivedSnapshots(const DiskOptions& options, base::FileSystem& fs, Databases& databases);

  // Builds a database from the file at `path`. `check` judges it before anything depends on it. Takes long.
  // An error leaves the member as it was: kDataLoss for a damaged file, kResourceExhausted if there is no
  // room, and those of `check`. The applied index and the membership come from `meta`, not from `options`.
  using Check = absl::FunctionRef<absl::Status(const storage::Store&)>;
  absl::Status Receive(const std::string& path, const raft::SnapshotMeta& meta, Check check,
                       ImportOptions options = {});

  // The same for a database that `fill` makes under the given number.
  absl::Status Receive(const raft::SnapshotMeta& meta, Check check,
                       absl::FunctionRef<absl::Status(const std::string& number)> fill);

  struct Activated {
    std::unique_ptr<storage::Store> store;
    std::string replaced;  // the number of the old database, for Release
  };
  // REQUIRES: Receive or Recover has succeeded for this snapshot.
  absl::StatusOr<Activated> Activate(const raft::SnapshotMeta& meta);

  // No store has this replaced database open any more. `keep`: it is renamed and kept if there is disk space.
  void Release(std::string number, bool keep = false);
  // The core has not accepted the snapshot.
  void Refuse(const raft::SnapshotMeta& meta);
  // Whether RemoveUnused would remove anything. A received snapshot up to `applied`, the index that the
  // member has applied, has no use.
  bool HasUnused(raft::Index applied);
  // Removes databases that have no use. May take long.
  void RemoveUnused(raft::Index applied);

  // Finds the database of a snapshot that the log has a marker for, as an earlier process left it. False if
  // there is none. Its store is on trial (storage::Store::EndTrial).
  absl::StatusOr<bool> Recover(const raft::SnapshotMeta& meta);
  // For a start that examines the store before it calls Activate, which then returns no store. REQUIRES: as
  // Activate.
  std::unique_ptr<storage::Store> TakeStore(const raft::SnapshotMeta& meta);
  // The start does not call Activate. The files stay.
  void Forget(const raft::SnapshotMeta& meta);
  // Removes what an earlier process has left. With `keep_received`, the databases of received snapshots stay:
  // the log, which may refer to one, has not been read yet.
  absl::Status RemoveLeftOver(bool keep_received);

 private:
  struct Received {
    raft::SnapshotMeta meta;
    std::string number;  // of the database
    std::unique_ptr<storage::Store> store;
    bool refused = false;  // by the core
    bool IsUnused(raft::Index applied) const {
      return refused || meta.index <= applied || KVD_MUTANT("snapshot_removed_before_use");
    }
  };

  std::string RecordPath(const Received& received) const;
  absl::Status Accept(Received& received, Check check);
  void Add(Received received);

  const DiskOptions& options_;
  base::FileSystem& fs_;
  Databases& databases_;

  base::Mutex mutex_;
  std::vector<Received> received_ ABSL_GUARDED_BY(mutex_);
  std::string to_keep_ ABSL_GUARDED_BY(mutex_);                // one of released_
  std::vector<std::string> released_ ABSL_GUARDED_BY(mutex_);  // numbers of replaced databases
};

}  // namespace kvd::server
