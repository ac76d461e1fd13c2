// What the leader does for leases. Only the leader knows when a lease expires, so it renews leases, tells
// their remaining time and revokes expired ones. Other members pass these requests on to its peer port
// (lease_forwarder.h), and so does a leader that loses the leadership meanwhile.
//
// Thread-safety: every method may be called from any thread unless it says otherwise. Ownership: borrows the
// lessor, the cluster access and the executors, which must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "common/errors/error.h"
#include "server/lease/lessor.h"
#include "server/node/lease_forwarder.h"
#include "server/node/peers/cluster_access.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

class LeaseKeeper {
 public:
  struct Options {
    base::Nanos request_timeout{0};
    base::Nanos election_timeout{0};
    raft::Term applied_term = 0;  // of the last entry that the state machine holds at the start
    // Whether the log is that of a recovery, and no leader has served from it yet.
    std::function<bool()> is_recovered = [] { return false; };
  };

  LeaseKeeper(const Options& options, Lessor& lessor, ClusterAccess& cluster, base::Executor& consensus,
              base::Executor& apply, base::Executor& background, base::Executor& lists);

  using Renewed = LeaseForwarder::Renewed;
  // Renews leases with one round to the quorum. A keep-alive that has to wait (Lessor::Renew) is made alone, so
  // that the TTLs of the others are not old when they are reported.
  // REQUIRES: there is an ID. Errors: kTimeout, kStopped.
  void Renew(std::vector<int64_t> ids, Renewed done);
  // Asked before a list of `bytes` is made, if that is long (LeaseForwarder::kShortListBytes), on any thread. If it
  // returns false, the request ends without a call of `done`.
  using MayList = std::function<bool(size_t bytes)>;
  using Told = absl::AnyInvocable<void(Error, const Lessor::Info&)>;
  // Asks a leader that a quorum has confirmed. `done` gets a long list of keys on the executor `lists`, where it may
  // take its time. `may_list` may be null. Errors: kLeaseNotFound, kTimeout, kStopped.
  void TimeToLive(int64_t id, bool keys, Told done, MayList may_list = nullptr);

  // The same requests from another member, which takes this one for the leader.
  void ServeRenew(const PeerRequest& request, PeerReceiver::Respond respond);
  void ServeTimeToLive(const PeerRequest& request, PeerReceiver::Respond respond);

  // The callbacks of the lessor (Lessor::Options).
  void RevokeExpired(raft::Term term, std::vector<int64_t> ids);
  void ProposeEntry(raft::Term term, const LeaseEntry& entry, Lessor::Logged done);

  // The hooks of the replica (Replica::Hooks), on their executors.
  void OnStateChange(const RaftDriver::State& state);
  void OnAppliedTerm(raft::Term term);

  // The number of leases that this member has revoked because they had expired.
  uint64_t expired() const { return expired_.value(); }
  // When this member has last had a keep-alive for another leader; monotonic.
  base::Nanos forwarded_at() const { return forwarded_at_.load(std::memory_order_relaxed); }

 private:
  struct Pause {
    base::Nanos token;  // of Lessor::PauseExpiry
    base::Nanos begun;  // monotonic
  };
  using Infos = absl::AnyInvocable<void(Error, const std::vector<Lessor::Info>&)>;

  // Whether this member leads, and the lessor has the deadlines of this term. A read alone does not show that, because
  // it also succeeds at a follower. The lessor alone does not, because it learns of an election only after a long apply.
  bool Leads() const;
  // These fail with kNotLeader, unless this member is confirmed as the leader.
  void RenewHere(std::vector<int64_t> ids, Renewed done);
  void FinishRenewal(bool confirmed, Pause pause, const std::vector<int64_t>& ids, Renewed done);
  void RenewAsLeader(const std::vector<int64_t>& ids, Renewed done);
  // Answers the first questions: as many as have short lists together, or one.
  void TellHere(std::vector<lease_wire::Question> questions, MayList may_list, Infos done);

  void ForwardQuestion(lease_wire::Question question, base::Nanos deadline, MayList may_list, Told done);
  void ResumeExpiry(Pause pause);
  void ResumeExpiryOnceReadsWork(Pause pause);
  size_t ListBytes(lease_wire::Question question) const {
    return question.keys ? lessor_.KeyListBytes(question.id) : 0;
  }
  // Runs `make` at once for a short list, and on `lists` for a long one.
  void MakeList(size_t bytes, MayList may_list, base::Task make);
  void MakeNextList();
  void TakeCharge() ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  base::Nanos Now() const { return background_.clock().Monotonic(); }

  const Options options_;
  Lessor& lessor_;
  ClusterAccess& cluster_;
  base::Executor& apply_;
  base::Executor& background_;
  base::Executor& lists_;
  LeaseForwarder forwarder_;

  base::ThreadRole consensus_role_;
  // The term in which this member leads; 0: it does not.
  raft::Term leads_in_ ABSL_GUARDED_BY(consensus_role_) = 0;

  base::ThreadRole apply_role_;
  raft::Term applied_term_ ABSL_GUARDED_BY(apply_role_);
  // This member leads in this term, and takes charge of the leases once an entry of the term is applied. 0: it
  // does not lead, or is in charge already.
  raft::Term pending_term_ ABSL_GUARDED_BY(apply_role_) = 0;

  base::Mutex lists_mutex_;
  std::deque<base::Task> long_lists_ ABSL_GUARDED_BY(lists_mutex_);  // the first is being made

  std::atomic<bool> reads_fail_{false};  // ResumeExpiryOnceReadsWork is under way
  base::Counter expired_;
  std::atomic<base::Nanos> forwarded_at_{base::Nanos::min()};
};

}  // namespace kvd::server
