// Builds the state of an earlier moment from an archive (server/archive): opens the base backup as the
// database of a member, and applies the entries behind it with the code of a running member
// (replica/applier.h). The result is a backup, which recovery/restore/restored_member.h turns into a new
// member.
//
// Thread-safety: a function of its arguments. It takes long.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/archive/recorded_hashes.h"
#include "server/archive/target.h"
#include "server/disk/snapshot_file.h"
#include "server/recovery/offline_machine.h"
#include "server/recovery/replay/recovery_plan.h"
#include "server/recovery/restore/restored_member.h"

namespace kvd::base {
class FileSystem;
}  // namespace kvd::base

namespace kvd::storage {
class Store;
struct Event;
}  // namespace kvd::storage

namespace kvd::server {

struct RecoveryFiles {
  base::FileSystem& fs;
  std::string scratch;  // an existing directory; what is in it can be removed afterwards
  OpenEngineFunction open_engine = nullptr;
};
// Is shown what a replay does. It must outlive the replay, and the views are valid during a call.
class ReplayObserver {
 public:
  virtual ~ReplayObserver() = default;
  // The store before the first entry, and after the last one. An error ends the replay. Recover may begin
  // again with another base backup.
  virtual absl::Status OnBase(const storage::Store& /*store*/) { return absl::OkStatus(); }
  virtual absl::Status OnEnd(const storage::Store& /*store*/) { return absl::OkStatus(); }
  // The marks of the base backup and of the segments, in the order of the files.
  virtual void OnMark(const archive::Mark& /*mark*/) {}
  // Each put and deletion. Unlike the others it is called on the apply executor, possibly during OnMark.
  // `user`: empty for a write without authentication.
  virtual void OnChange(const storage::Event& /*event*/, std::string_view /*user*/) {}
};

struct RecoveryOptions {
  bool compare = true;      // with the hashes that the cluster has recorded
  bool make_backup = true;  // false: the state is only built and compared
  ReplayObserver* observer = nullptr;
  int64_t max_learners = 1;  // of the cluster, if the archive has not recorded it
};
struct Recovered {
  archive::RecoveryPlan plan;
  std::string path;  // of the backup, in the scratch directory
  int64_t revision = 0;
  uint64_t entries = 0;  // that were applied
  Compared compared;
};

// Follows one plan. Files that cannot be read are noted in the planner; the work goes on without a file that
// only has a hash. `go_on` is called from time to time, and its error ends the work. Errors: also kDataLoss
// for a damaged file or a different hash, kNotFound if the archive ends before the wanted revision, and
// kResourceExhausted.
absl::StatusOr<Recovered> Replay(archive::RecoveryPlanner& planner, const archive::RecoveryPlan& plan,
                                 const RecoveryOptions& options, const RecoveryFiles& files,
                                 const RecoveryExecutors& executors, GoOn go_on);

// Plans and replays. After a damaged file it plans again, since an earlier base backup or the segment of
// another writer may lead to the same state. Errors: those of the planner and of Replay.
absl::StatusOr<Recovered> Recover(archive::RecoveryPlanner& planner, const archive::Wanted& wanted,
                                  const RecoveryOptions& options, const RecoveryFiles& files,
                                  const RecoveryExecutors& executors, GoOn go_on);

// The errors of the damaged files that a successful replay of the plan has done without.
std::vector<absl::Status> DamageSeen(archive::RecoveryPlanner& planner, const archive::RecoveryPlan& plan);

// Logs a warning if the plan may be that of a cluster that has lost its data and begun empty.
void WarnOfPredecessor(archive::RecoveryPlanner& planner, const archive::RecoveryPlan& plan);

}  // namespace kvd::server
