// Decides what a running member does about its disk (decisions 46 and 47):
//
//  - While its directory is moved, replaced or deleted, it writes nothing and is out of service. It does not exit,
//    because its supervisor would start it on whatever is at the path then.
//  - It stops if its volume has failed, and its own data are at the path again on another device.
//  - After an I/O error that its log or database could not wait out, it stops. The next start applies the log again.
//  - Files that could not be read are verified again and again. If they prove intact, the member continues with them.
//
// Thread-safety: Check on the background executor, the rest on any thread.
// Ownership: borrows everything; the executors must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <functional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/log_position.h"
#include "base/mutex.h"
#include "server/node/node_core.h"
#include "storage/engine/damage.h"

namespace kvd::server {

class EpochKeeper;
class MemberDisk;
class Repair;

class DiskWatch {
 public:
  struct Parts {
    const EpochKeeper& epoch;
    const Repair& repair;
  };
  // Check calls the first two.
  struct Events {
    std::function<void(std::string why)> on_failed;           // the member must stop; perhaps repeatedly
    std::function<void(const std::string&)> on_displacement;  // may be null
    std::function<void()> on_readable;  // on the apply executor: the store can be read again
  };

  // `start_was_unreadable`: the member has started without its database, after an error that can pass.
  DiskWatch(const NodeCore& core, const Parts& parts, MemberDisk& disk, bool start_was_unreadable,
            Events events);

  // To be called several times a second. False while the directory is displaced.
  bool Check();
  // The log or a received snapshot has had an I/O error, and only a new start helps.
  void Fail(const std::string& why);
  // What has happened to the directory; empty while it is in its place.
  std::string displacement() const;
  // Whether the only known damage of the database is a read error that can pass.
  bool awaits_reads() const;

 private:
  bool CheckPlace();
  bool IsAttachedAgain();
  std::string failure() const;
  void CheckUnreadable();
  // These two run on the bulk executor.
  void Verify(const storage::Damage::Unreadable& unreadable);
  void TryToOpenDatabase();

  const NodeCore core_;
  const Parts parts_;
  MemberDisk& disk_;
  const Events events_;
  std::atomic<bool> start_was_unreadable_;
  std::atomic<bool> verifying_{false};

  // Background executor.
  storage::Damage::Unreadable seen_;
  base::Nanos pause_{0};
  base::Nanos next_look_{0};
  base::Index synced_{0};  // the log on disk reaches at least this index
  base::Nanos next_read_of_log_{0};

  mutable base::Mutex mutex_;
  std::string displacement_ ABSL_GUARDED_BY(mutex_);
  std::string failure_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
