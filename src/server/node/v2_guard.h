// Keeps a member that joins a cluster of etcd 3.5 from dropping the data of etcd's v2 API unnoticed.
//
// A new member gets these data in a snapshot or in log entries. Only when it has caught up is it known which of
// them still exist. It then exits before it serves clients, unless --v2-deprecation allows the loss. The file
// <data-dir>/member/v2-keys exists until then and has their paths, so that the next start decides in the same way.
//
// A member that has served clients only warns of later writes. If it exited, one write of a v2 client could
// take the quorum from the cluster.
//
// Thread-safe. Ownership: borrows the file system and the clock.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/clock.h"
#include "base/file_system.h"
#include "base/mutex.h"
#include "raft/types.h"
#include "server/disk/v2_keys.h"
#include "server/membership/cluster.h"

namespace kvd::server {

class V2Guard {
 public:
  struct Options {
    std::string member_dir;
    bool is_new = false;  // the member has started without data
    bool joins = false;   // and its cluster has run before
    bool may_drop = false;
    raft::Index log_at_start = 0;  // the last entry that the log had
  };

  V2Guard(Options options, base::FileSystem& fs, const base::Clock& clock);

  // Reads what an earlier start has found. Call it first. Errors: those of the file system.
  absl::Status Load();

  // An applied entry that changes etcd's v2 store, and the data of an installed snapshot. Both may write to disk.
  void OnEntry(const raft::Entry& entry);
  void OnSnapshot(std::string_view v2_store);

  // The member has caught up. Errors: kFailedPrecondition if it must not serve.
  absl::Status CheckCaughtUp(const ClusterView& cluster);
  // Whether CheckCaughtUp has accepted the member, in this run or an earlier one.
  bool HasAccepted();

 private:
  void OnData() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Save(const std::vector<std::string>& paths) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Options options_;
  const std::string file_;
  base::FileSystem& fs_;
  const base::Clock& clock_;

  base::Mutex mutex_;
  V2Keys keys_ ABSL_GUARDED_BY(mutex_);
  bool joining_ ABSL_GUARDED_BY(mutex_);  // the member has never served clients
  bool has_file_ ABSL_GUARDED_BY(mutex_) = false;
  bool file_is_partial_ ABSL_GUARDED_BY(mutex_) = false;  // and says so
  base::Nanos next_warning_ ABSL_GUARDED_BY(mutex_){0};
};

}  // namespace kvd::server
