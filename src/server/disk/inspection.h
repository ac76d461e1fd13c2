// Reads a data directory, and decides from which database and from which place in the log its member continues.
// It changes nothing (decision 26). MemberDisk carries the decision out, and offline tools use the same one.
//
// One step needs disk space: the database of an etcd is checked by building kvd's database from it. The destructor
// removes that database again, unless Keep was called.
//
// Thread-compatible. Ownership: borrows its parts.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "raft/types.h"
#include "server/disk/data_version.h"
#include "server/disk/database_import.h"
#include "server/disk/databases.h"
#include "server/disk/disk_options.h"
#include "server/disk/etcd_directory.h"
#include "server/disk/member_disk.h"
#include "server/disk/new_files.h"
#include "server/disk/received_snapshots.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {

class Inspection {
 public:
  struct Parts {
    const DiskOptions& options;
    base::FileSystem& fs;
    base::Executor& background;
    Databases& databases;
    ReceivedSnapshots& received;
    uint64_t log_memory_bytes = UINT64_MAX;  // as in DiskOptions
  };

  struct Findings {
    // Null if the file of the lock is missing. No process has the log open then.
    std::unique_ptr<base::FileLock> log_lock;
    std::unique_ptr<base::FileLock> etcd_lock;  // null: the directory has no database of etcd
    std::optional<DataVersion> version;
    bool has_log = false;
    bool has_database = false;  // an active one of kvd
    absl::Status unusable;      // why it is of no use

    MemberDisk::Source source = MemberDisk::Source::kActive;
    std::optional<EtcdState> etcd;          // with kEtcd
    std::unique_ptr<storage::Store> store;  // with kEtcd and kLog, null before BuildStore
    raft::SnapshotMeta applied;             // of that database
    ImportedMembers stored;                 // likewise
    std::optional<raft::SnapshotMeta>
        snapshot;  // for ReceivedSnapshots::Activate, if the store comes from there

    // With a log: the marker after which the member continues, and what follows it.
    wal::SnapshotMarker from;
    wal::Contents log;
    wal::ReadLimit log_limit;  // with which it was read
    bool skips_log = false;    // the log ends before `applied`; `from` and `log` are as after SkipLogTo
  };

  explicit Inspection(const Parts& parts) : parts_(parts) {}
  ~Inspection();
  Inspection(const Inspection&) = delete;
  Inspection& operator=(const Inspection&) = delete;

  // Call it once. `salvage`: also accept a database that is older than the newest marker of the log, if the log has
  // the entries between them. Errors: those of MemberDisk::Open; kNotFound without a log and a database.
  absl::Status Run(bool salvage);
  // After Run has failed with `error`: finds a way to start if only the database is at fault, and --self-repair allows it.
  absl::Status RunWithoutDatabase(const absl::Status& error);
  // Sets Findings::store if it is null. With kLog it is an empty one in memory. REQUIRES: Run was OK.
  absl::Status BuildStore();
  // The database that BuildStore has built is about to become the active one.
  void Keep() { built_.reset(); }

  // After an error, `stored` is set if the database could be read.
  Findings& found() { return found_; }

 private:
  absl::Status Lock();
  absl::Status FindDatabase();
  absl::Status UseStore(std::unique_ptr<storage::Store> store);
  absl::Status UseEtcdDatabase();
  absl::Status CheckLogOfRestore() const;
  absl::Status ReadWholeLog();
  absl::Status FindMarker(bool salvage);
  absl::Status ReadLog(bool salvage);

  const Parts parts_;
  Findings found_;
  std::string etcd_database_;  // its path; empty: there is none
  bool is_copy_ = false;
  std::optional<NewFiles> built_;  // set before a database is built
};

}  // namespace kvd::server
