// Makes the data of a new member from a backup, which is an etcd database file of kvd or etcd. The member has
// the data of the backup, and the IDs and members that the caller names, as after `etcdutl snapshot restore`.
// Fences and CORRUPT alarms are dropped.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/disk/disk_options.h"
#include "server/disk/snapshot_file.h"
#include "server/membership/member_entry.h"

namespace kvd::base {
class Executor;
class File;
class FileSystem;
}  // namespace kvd::base

namespace kvd::server {

class StagedDirectory;

// Opens a database. Null: RocksDB.
using OpenEngineFunction = decltype(DiskOptions::open_engine);

// The new member and its cluster.
struct RestoredIdentity {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  std::vector<Member> members;
  bool has_cluster_file = false;  // its start then takes its name and address from member/peers
};

struct RestoredRevisions {
  int64_t in_backup = 0;
  int64_t restored = 0;
};

// How the new member differs from its backup.
struct FirstState {
  int64_t raise = 0;  // of the revision
  // The current term. The log begins in term 1 all the same, so this need not be equal on all machines.
  uint64_t term = 1;
  uint64_t epoch = 0;           // 0: the members agree on one
  std::string succession = {};  // replaces that of the backup; may be empty
  std::string failover = {};    // the file member/failover
};
// Gets the revision of the backup.
using ChooseFirstState = absl::FunctionRef<absl::StatusOr<FirstState>(int64_t in_backup)>;

// A raise above 0 also marks all older ones as compacted, so that no client
// goes on from what it has cached. The executors do a part of the work. REQUIRES: target.Begin() was OK.
// Errors: kDataLoss if the file is not an intact database; kFailedPrecondition if it is that of another
// program, or of a later version of etcd; kResourceExhausted if the disk is full; errors of `choose` and
// `go_on`.
absl::StatusOr<RestoredRevisions> BuildRestoredMember(const base::File& backup,
                                                      const RestoredIdentity& identity,
                                                      ChooseFirstState choose, StagedDirectory& target,
                                                      base::FileSystem& fs, base::Executor& sorting,
                                                      base::Executor& syncing, GoOn go_on = AlwaysGoOn,
                                                      const OpenEngineFunction& open_engine = nullptr);

}  // namespace kvd::server
