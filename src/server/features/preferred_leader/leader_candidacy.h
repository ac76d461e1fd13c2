// This member as a candidate for the leadership (preferred_leader.h). With a priority above 0, it checks whether it is fit
// to lead, and reports that to every other voter twice a second. The responses show which voters it reaches.
//
// Thread-safety: Withdraw and withdrawn on any thread; the rest on the background executor. Ownership: borrows the
// parts; the executors must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "server/features/preferred_leader/leader_message.h"
#include "server/features/preferred_leader/transfer_backoff.h"
#include "server/membership/cluster.h"
#include "server/node/peers/cluster_access.h"
#include "server/node/peers/peer_network.h"
#include "server/replica/replica.h"

namespace kvd::server {

// Conditions of the other parts of a node. Called on the background executor.
struct LeaderHealth {
  std::function<std::string_view()> flaw;  // as ServiceState::flaw
  std::function<bool()> data_in_doubt;     // of any member: a fence, an alarm, or a differing digest
};

class LeaderCandidacy {
 public:
  struct Parts {
    const Cluster& members;
    Replica& replica;
    const PeerNetwork& network;
    ClusterAccess& cluster;
    base::Executor& background;
  };
  LeaderCandidacy(uint32_t priority, base::Nanos election_timeout, LeaderHealth health, const Parts& parts,
                  TransferBackoff& backoff);

  // The longest time between two reports of a stable member.
  static base::Nanos SilenceLimit(base::Nanos election_timeout) {
    return election_timeout + 2 * kReportInterval;
  }

  // To be called at least four times a second.
  void Check();
  // This member stops, and is never fit again.
  void Withdraw() { withdrawn_.store(true, std::memory_order_release); }
  bool withdrawn() const { return withdrawn_.load(std::memory_order_acquire); }
  // Responds to an offer: writes and applies an entry without an effect, and then calls `done`. If that has failed or
  // was slow, this member is not fit in `done`.
  void Try(absl::AnyInvocable<void()> done);

  // This member's state, as a report.
  LeaderMessage Describe() const;
  // Why it is not fit. Empty if it is, and without a priority. The text is static.
  std::string_view problem() const;

 private:
  static constexpr base::Nanos kReportInterval = std::chrono::milliseconds(500);

  struct Voter {
    bool asking = false;
    base::Nanos reached_until{0};
    bool lacks_priorities = false;
  };

  std::string_view FindProblem() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void SetProblem(std::string_view found) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  std::vector<uint64_t> Reached() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Report() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void OnResponse(uint64_t id, const absl::StatusOr<PeerAnswer>& response);
  base::Nanos Now() const { return parts_.background.clock().Monotonic(); }

  const uint32_t priority_;
  const base::Nanos silence_limit_;
  const base::Nanos slow_limit_;  // for a write to the log; twice as much for a pause
  const LeaderHealth health_;
  const Parts parts_;
  std::atomic<bool> withdrawn_{false};

  base::ThreadRole background_role_;
  TransferBackoff& backoff_;
  std::map<uint64_t, Voter> voters_ ABSL_GUARDED_BY(background_role_);  // the others
  std::string_view problem_ ABSL_GUARDED_BY(background_role_);
  base::Nanos unfit_at_ ABSL_GUARDED_BY(background_role_);  // the last time
  base::Nanos checked_at_ ABSL_GUARDED_BY(background_role_);
  base::Nanos next_report_ ABSL_GUARDED_BY(background_role_){0};
};

}  // namespace kvd::server
