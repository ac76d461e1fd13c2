// The leader's duties for leases. Only the leader knows when a lease expires, so it renews leases, tells
// their remaining time and revokes expired ones. Other members pass these requests on to its peer port, as
// etcd's members do (ETCD: server/lease/leasehttp), over a few connections (peers/call_queue.h).
//
// Thread-safety: every method may be called from any thread unless it says otherwise. Ownership: borrows the
// lessor, the cluster access and the executors, which must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/memory_budget.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "server/errors/error.h"
#include "server/lease/lessor.h"
#include "server/node/peers/call_queue.h"
#include "server/node/peers/cluster_access.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

class LeaseKeeper {
 public:
  // Lists of keys that take no more memory are made at once, on any thread.
  static constexpr size_t kShortListBytes = base::MemoryBudget::kSmallBytes;

  struct Options {
    base::Nanos request_timeout{0};
    base::Nanos election_timeout{0};
    raft::Term applied_term = 0;  // of the last entry that the state machine holds at the start
  };

  LeaseKeeper(const Options& options, Lessor& lessor, ClusterAccess& cluster, base::Executor& consensus,
              base::Executor& apply, base::Executor& background, base::Executor& lists);

  // Gets the TTLs in seconds of the first leases, with 0 for a lease that does not exist. Without an error there
  // is at least one. The other leases are not renewed, and the caller asks for them again.
  using Renewed = absl::AnyInvocable<void(Error, std::vector<int64_t> ttls)>;
  // Renews leases with one round to the quorum. A renewal that has to wait (Lessor::Renew) is made alone, so
  // that the TTLs of the others are not old when they are reported. A leader of etcd or of an older version
  // renews only the first lease. REQUIRES: there is an ID. Errors: kTimeout, kNotLeader, kStopped.
  void Renew(std::vector<int64_t> ids, Renewed done);
  // Asked before a list of `bytes` is made, if that is long (kShortListBytes), on any thread. If it returns
  // false, the request ends without a call of `done`.
  using MayList = absl::AnyInvocable<bool(size_t bytes)>;
  // `done` gets a long list of keys on the executor `lists`, where it may take its time. `may_list` may be
  // null.
  void TimeToLive(int64_t id, bool keys, absl::AnyInvocable<void(Error, const Lessor::Info&)> done,
                  MayList may_list = nullptr);

  // The same requests from another member, which takes this one for the leader.
  void ServeRenew(const PeerRequest& request, PeerReceiver::Respond respond);
  void ServeTimeToLive(const PeerRequest& request, PeerReceiver::Respond respond);

  // The callbacks of the lessor (Lessor::Options).
  void RevokeExpired(std::vector<int64_t> ids);
  void ProposeCheckpoints(const std::vector<LeaseCheckpoint>& checkpoints);

  // The hooks of the replica (Replica::Hooks), on their executors.
  void OnStateChange(const RaftDriver::State& state);
  void OnAppliedTerm(raft::Term term);

  // The number of leases that this member has revoked because they had expired.
  uint64_t expired() const { return expired_.value(); }
  // When this member has last had a renewal for another leader; monotonic.
  base::Nanos forwarded_at() const { return forwarded_at_.load(std::memory_order_relaxed); }

 private:
  // The calls that a follower forwards. Deadlines are monotonic.
  struct Renewal {
    std::vector<int64_t> ids;
    base::Nanos deadline{0};
    Renewed done;
    size_t size() const { return ids.size(); }
  };
  struct Question {
    PeerRequest request;
    base::Nanos deadline{0};
    PeerNetwork::Done done;
    static size_t size() { return 1; }
  };

  void ForwardRenewals(std::vector<Renewal> renewals);
  void OnRenewalsAnswered(std::vector<Renewal> renewals, const absl::StatusOr<PeerAnswer>& answer);
  void ForwardQuestion(Question question);
  void RenewHere(std::vector<int64_t> ids, Renewed done);
  void RenewAsLeader(const std::vector<int64_t>& ids, Renewed done);
  void ResumeExpiry(base::Nanos paused_at);
  void ResumeExpiryOnceReadsWork(base::Nanos paused_at);
  // Runs `make` at once for a short list, and on `lists` for a long one.
  void MakeList(size_t bytes, MayList may_list, base::Task make);
  void MakeNextList();
  void AskLeader(PeerRequest request, base::Nanos deadline, PeerNetwork::Done done);
  void TakeCharge() ABSL_EXCLUSIVE_LOCKS_REQUIRED(apply_role_);
  base::Nanos Now() const { return background_.clock().Monotonic(); }

  const Options options_;
  Lessor& lessor_;
  ClusterAccess& cluster_;
  base::Executor& apply_;
  base::Executor& background_;
  base::Executor& lists_;
  CallQueue<Renewal> renewals_;
  CallQueue<Question> questions_;  // for the time to live; a long list must not hold up renewals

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
  std::atomic<raft::Term> charge_term_{0};  // the term in which this member last took charge of the leases
};

}  // namespace kvd::server
