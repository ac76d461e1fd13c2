// Moves the leadership to the stable voter with the highest --leader-priority (decision 32). Elections know nothing of
// priorities. While no member has one, the only message is the announcement of an operator's transfer.
//
//   LeaderCandidacy   a voter with a priority reports whether it is fit to lead
//   LeaderChoice      the leader finds the best one that has been stable for long enough
//   TransferBackoff   how long that is
//   LeaderHold        an operator's transfer goes first
//
// The leader then makes an offer, which the member answers after it has written and applied an entry. Only then does
// the transfer begin.
//
// Thread-safety: Check on the background executor; the rest on any thread. Ownership: borrows the parts; the
// executors must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "server/config/settings.h"
#include "server/features/preferred_leader/leader_candidacy.h"
#include "server/features/preferred_leader/leader_choice.h"
#include "server/features/preferred_leader/leader_hold.h"
#include "server/features/preferred_leader/transfer_backoff.h"

namespace kvd::server {

class PreferredLeader {
 public:
  // `may_succeed`: whether this member may hand over to a voter for its priority. Runs on the background executor.
  PreferredLeader(const Settings& settings, base::Nanos election_timeout, LeaderHealth health,
                  std::function<bool(uint64_t voter)> may_succeed, const LeaderCandidacy::Parts& parts);

  // To be called at least four times a second.
  void Check();
  // A request to peer_path::kLeadership. `respond` is called once, on any thread.
  void Serve(const PeerRequest& request, PeerReceiver::Respond respond);
  // An operator's transfer, as LeaderHold::Move. `done` gets no time if this member knows of no priority.
  void Move(uint64_t target, LeaderHold::Done done);
  // This member stops. From now on it neither gets nor gives the leadership for a priority.
  void Withdraw() { candidacy_.Withdraw(); }
  // As of the last Check. 0 unless this member leads, `voter` is stable, and no transfer to it has failed in this term.
  uint64_t StablePriority(uint64_t voter) const;

  // As of the last Check, except for the counters.
  struct State {
    std::string_view problem = {};  // as LeaderCandidacy::problem
    base::Nanos wait{0};            // as TransferBackoff::Wait
    base::Nanos hold{0};            // as LeaderHold::left
    uint64_t transfers = 0;         // that this member has begun for a priority
    uint64_t last_target = 0;       // of these
    uint64_t failures = 0;          // of its offers and these transfers
  };
  State state() const;
  uint32_t priority() const { return priority_; }
  void Collect(base::MetricSink& sink) const;

 private:
  void OnRequest(const LeaderMessage& message, PeerReceiver::Respond respond);
  void Hear(const LeaderMessage& message) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  bool Leads() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  bool CanLead(const LeaderMessage& report) const;
  uint64_t Due() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Offer(uint64_t target) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void OnOfferResponse(uint64_t target, const absl::StatusOr<PeerAnswer>& response);
  void Transfer(uint64_t target, uint64_t target_priority) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Fail(uint64_t target, std::string_view why) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  base::Nanos Now() const { return parts_.background.clock().Monotonic(); }

  const uint32_t priority_;
  const base::Nanos delay_;
  const base::Nanos silence_limit_;
  const LeaderCandidacy::Parts parts_;
  std::atomic<bool> knows_priorities_;     // of itself or of another voter
  std::atomic<bool> transferring_{false};  // for a priority

  base::ThreadRole background_role_;
  TransferBackoff backoff_;
  LeaderCandidacy candidacy_;
  LeaderHold hold_;
  LeaderChoice choice_ ABSL_GUARDED_BY(background_role_);
  uint64_t term_ ABSL_GUARDED_BY(background_role_) = 0;       // of `choice_`
  bool under_way_ ABSL_GUARDED_BY(background_role_) = false;  // an offer or a transfer
  base::Nanos failed_at_ ABSL_GUARDED_BY(background_role_){0};
  uint64_t passed_over_ ABSL_GUARDED_BY(background_role_) = 0;  // the member that the log has named last

  mutable base::Mutex mutex_;
  State state_ ABSL_GUARDED_BY(mutex_);
  std::vector<NextLeader> stable_ ABSL_GUARDED_BY(mutex_);

  const std::function<bool(uint64_t voter)> may_succeed_;
};

}  // namespace kvd::server
