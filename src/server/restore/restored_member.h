// Makes the data of a new member from a backup, which is an etcd database file of kvd or etcd. The member has
// the data of the backup, and the IDs and members that the caller names, as after `etcdutl snapshot restore`.
// Fences and CORRUPT alarms are dropped.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "server/disk/disk_options.h"
#include "server/disk/snapshot_file.h"
#include "server/membership/member.h"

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

struct Raise {
  int64_t by = 0;
  // Above 0: by more if that is needed to get well beyond this revision, in the steps of archive::RaiseBeyond.
  int64_t beyond = 0;
};

// A raise above 0 also marks all older ones as compacted, so that no client
// goes on from what it has cached. The executors do a part of the work. REQUIRES: target.Begin() was OK.
// Errors: kDataLoss if the file is not an intact database; kFailedPrecondition if it is that of another
// program, or of a later version of etcd; kResourceExhausted if the disk is full; errors of `go_on`.
absl::StatusOr<RestoredRevisions> BuildRestoredMember(const base::File& backup,
                                                      const RestoredIdentity& identity, Raise raise,
                                                      StagedDirectory& target, base::FileSystem& fs,
                                                      base::Executor& sorting, base::Executor& syncing,
                                                      GoOn go_on = AlwaysGoOn,
                                                      const OpenEngineFunction& open_engine = nullptr);

}  // namespace kvd::server
