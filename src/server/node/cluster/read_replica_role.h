// Keeps a member in the role that --read-replica gives it, or that its absence does (decision 31).
//
// A read replica exchanges Raft messages only with members whose greeting says that they know its role. Any other
// leader never sees it catch up, and so cannot promote it. The replica asks such a member to record the role.
//
// A learner never starts an election, so it would not notice the loss of its leader. A read replica therefore asks
// for a read index once in each election timeout.
//
// Thread-safety: Check on the background executor; the rest on any thread. Ownership: borrows the parts; the
// executors must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/node/peers/cluster_access.h"
#include "server/replica/replica.h"

namespace kvd::server {

class ReadReplicaRole {
 public:
  struct Options {
    bool enabled = false;  // --read-replica
    int apply_level = 0;   // the newest one of this member
    base::Nanos election_timeout{0};
    // The member cannot go on with its flags or its version. Called at most once. May be empty.
    std::function<void(std::string why)> on_unfit = nullptr;
  };
  struct Parts {
    const Cluster& members;
    const Lessor& lessor;
    Replica& replica;
    ClusterAccess& cluster;
    base::Executor& background;
  };
  ReadReplicaRole(Options options, const Parts& parts)
      : options_(std::move(options)), parts_(parts), background_role_(parts.background) {}

  bool enabled() const { return options_.enabled; }
  // For how long this read replica has waited for a leader that has a quorum. 0 on other members.
  base::Nanos time_without_leader() const;
  bool cut_off() const { return time_without_leader() >= 2 * options_.election_timeout; }

  // The words that this member appends to its greeting for `peer`.
  std::string GreetingFor(uint64_t peer) const;
  // Errors: kUnavailable if this member is a read replica and `peer` does not know that.
  absl::Status OnGreeting(uint64_t peer, std::string_view greeting);

  // To be called several times a second. `ready`: the member has published itself.
  void Check(bool ready);

 private:
  void CheckFitness(bool ready) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void CheckLeader() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void TellUnawarePeer() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void OnTold(uint64_t peer, const absl::StatusOr<PeerAnswer>& response);
  void Fail(std::string why) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  base::Nanos Now() const { return parts_.background.clock().Monotonic(); }

  static constexpr base::Nanos kNever = base::Nanos::max();

  const Options options_;
  const Parts parts_;
  std::atomic<uint64_t> unaware_peer_{0};  // the last member that was refused; 0: none
  std::atomic<bool> probing_{false};
  std::atomic<base::Nanos> unconfirmed_since_{kNever};

  base::ThreadRole background_role_;
  base::Nanos next_probe_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos next_forgetting_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos next_telling_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos next_warning_ ABSL_GUARDED_BY(background_role_){0};
  bool failed_ ABSL_GUARDED_BY(background_role_) = false;
};

}  // namespace kvd::server
