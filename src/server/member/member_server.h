// A member of a cluster as an object of this process: its data directory, its ports and its threads.
//
//   MemberServer::Options options;
//   options.on_end = [&](const absl::Status& why) { ... };
//   absl::StatusOr<std::unique_ptr<MemberServer>> member = MemberServer::Start(config, options);
//   ...
//   (*member)->Stop();
//
// A process can hold several members, each with a data directory and ports of its own. A member can be
// started again from its data directory once it is stopped. Members leave alone what a process has only once;
// the caller sets it up (server/member/run_member.cc does so for kvd):
//
//   - logging: InitLogging in base/log.h. All members write to the same outputs;
//   - signals: no member handles any. Its threads inherit the signal mask of the thread that calls Start;
//   - SIGPIPE: to be ignored if the log may go to a pipe. Writing to sockets does not raise it;
//   - the limit of open files: Options::descriptors is this member's share of it;
//   - Abseil's detection of deadlocks, which costs time in every lock of a Debian build.
//
// Members share RocksDB's background threads, and the process_* metrics describe the whole process. If a
// sync of the log fails, the process ends (abort): nothing that depends on that write may get
// out, and only the end of the process makes sure of this.
//
// Thread-safety: thread-compatible. Start and Stop block.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/gate/compaction_limit.h"
#include "server/member/descriptors.h"
#include "server/member/memory_shares.h"

namespace kvd::net {
class MethodTable;
}

namespace kvd::server {

class MemberServer {
 public:
  struct Options {
    // How many files and connections the member may have open at a time.
    DescriptorShares descriptors = ShareDescriptors(1024);
    // How much memory the member may use.
    MemoryShares memory = ShareMemory(0);
    // A start can wait for other members or a discovery service. It ends with kCancelled once this descriptor
    // is readable: an eventfd, or a signalfd. It is not read. -1: the start cannot be cancelled.
    int cancel_fd = -1;
    // Is called until Stop has returned. Null: only the settings decide.
    CompactionLimit* compaction_limit = nullptr;
    // False: programs have kept the store open since the last stop, and have tried to renew their leases. Then that time
    // does not count against the leases (lease_ends.h).
    bool was_closed = true;

    // The callbacks come on a thread of the member, each at most once, perhaps before Start returns. They
    // must not call Stop.
    //
    // Clients are served from now on.
    std::function<void()> on_ready = nullptr;
    // The member has ended by itself, and is to be stopped. OK: it was removed from the cluster. Otherwise,
    // why it cannot go on. kAborted: after an I/O error, and a new start may succeed.
    std::function<void(const absl::Status& why)> on_end = nullptr;
    // Unlike those, it comes for each change: what has happened to the data directory; empty: it is back in its place.
    std::function<void(const std::string& what)> on_displacement = nullptr;
  };

  // Starts the member that `config` describes (REQUIRES: Validate(config) is OK) and returns when it takes
  // part in its cluster. It serves clients once there is a leader: see on_ready. A member that restarts and finds
  // no quorum serves its status and backups before that. Errors: the message says
  // what is wrong with the settings, the data directory or the cluster, and what to do; kCancelled.
  static absl::StatusOr<std::unique_ptr<MemberServer>> Start(const Config& config, const Options& options);
  ~MemberServer();  // Stop()s, and waits as long as that takes
  MemberServer(const MemberServer&) = delete;
  MemberServer& operator=(const MemberServer&) = delete;

  // The gRPC methods, for callers in this process, as those of the network have them. Valid until Stop.
  const net::MethodTable& methods() const;

  // For libkvd, after on_ready. Takes the next step towards a member that can write, and returns false if there is none: a
  // member registers its new peer URLs, one that has joined gets its vote, and expired leases go. `done` gets the end of the
  // step, on any thread. Thread-safe until Stop.
  bool Prepare(const std::function<void()>& done);
  // The first of those steps, which also works before on_ready: a member that is far behind gets its snapshot only at
  // its registered URLs.
  bool RegisterPeerUrls(const std::function<void()>& done);

  // For libkvd; thread-safe until Stop. Why the member cannot write yet, for its operator.
  std::string Obstacle() const;
  // The same for a call that needs a leader; empty while there is one. In an outage it also logs that, once a minute.
  std::string ReportNoLeader() const;
  // The problem of this member that holds calls up, such as a full disk; empty if it has none.
  std::string CauseOfDelay() const;
  // Why the cluster would refuse to remove this member now; empty if it would not.
  std::string_view RefusalOfRemoval() const;
  // Removes this member from its cluster without a login. `done` may run on any thread.
  void Resign(const std::function<void()>& done);

  // Hands leadership over if this member has it, lets running calls finish for up to five seconds, ends all
  // connections and closes the data directory. Idempotent.
  //
  // False if the target of --backup-to still blocks a thread of the member after a few seconds, as a
  // directory on a mount that hangs does. All writes are on disk then, but the data directory stays locked.
  // The destructor would wait for the thread. A process that ends anyway can leave the object undestroyed.
  bool Stop();
  // For a process that is exiting: ends the member's threads, and leaves its files as a crash would. No call may follow, also
  // not that of the destructor.
  void Halt();

 private:
  struct Impl;
  explicit MemberServer(std::unique_ptr<Impl> impl);

  std::unique_ptr<Impl> impl_;  // null: stopped
};

}  // namespace kvd::server
