#include "server/node/lease_keeper.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "base/mutant.h"
#include "server/node/peers/peer_paths.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kReadRetry = std::chrono::milliseconds(50);
// A keep-alive that takes less has not held up its client noticeably.
constexpr base::Nanos kPromptRenewal = std::chrono::milliseconds(250);
// Requests to revoke that are under way at a time: enough to share the writes of the log, and few enough to
// leave room for clients.
constexpr size_t kRevokesAtOnce = 128;

// For another member, which then asks again.
PeerAnswer LeaseFailure(Error error) {
  return {500, std::string(ErrorText(error))};
}

// As etcd responds for one lease.
PeerAnswer LeaseNotFound() {
  return {404, std::string(ErrorText(Error::kLeaseNotFound))};
}

Error ErrorOfLease(const Lessor::Info& info) {
  return info.id == 0 ? Error::kLeaseNotFound : Error::kOk;
}

}  // namespace

LeaseKeeper::LeaseKeeper(const Options& options, Lessor& lessor, ClusterAccess& cluster,
                         base::Executor& consensus, base::Executor& apply, base::Executor& background,
                         base::Executor& lists)
    : options_(options),
      lessor_(lessor),
      cluster_(cluster),
      apply_(apply),
      background_(background),
      lists_(lists),
      forwarder_(cluster, background,
                 [this](const PeerRequest& request, PeerReceiver::Respond respond) {
                   if (request.path == peer_path::kLeases) return ServeRenew(request, std::move(respond));
                   ServeTimeToLive(request, std::move(respond));
                 }),
      consensus_role_(consensus),
      apply_role_(apply),
      applied_term_(options.applied_term) {}

// --- Requests. ---

// A leader that was paused or cut off may not know that another one was elected and has revoked the lease. A
// new leader may not know that its predecessor has revoked it. So a keep-alive counts only after a round to the
// quorum.
//
// That round also waits for this member's disk, but the followers commit a revocation without it. So expiry pauses
// meanwhile. It pauses for all leases, because the other keep-alives of a stream wait behind this one.
void LeaseKeeper::RenewHere(std::vector<int64_t> ids, Renewed done) {
  if (KVD_MUTANT("lease_expires_during_renewal")) {
    return cluster_.LinearizableRead([this, ids, done = std::move(done)](Error error) mutable {
      if (error != Error::kOk) return done(Error::kNotLeader, {});
      if (!lessor_.NeedsEntry(ids)) return RenewAsLeader(ids, std::move(done));
      lessor_.LogRenewals(ids, [this, ids, reply = std::move(done)](bool logged) mutable {
        logged ? RenewAsLeader(ids, std::move(reply)) : reply(Error::kNotLeader, {});
      });
    });
  }
  const Pause pause{lessor_.PauseExpiry(ids), Now()};
  auto renew = [this, pause, ids = std::move(ids), done = std::move(done)](Error error) mutable {
    const bool confirmed = error == Error::kOk && Leads();
    if (!confirmed || !lessor_.NeedsEntry(ids)) return FinishRenewal(confirmed, pause, ids, std::move(done));
    lessor_.LogRenewals(ids, [this, pause, ids, reply = std::move(done)](bool logged) mutable {
      FinishRenewal(logged, pause, ids, std::move(reply));
    });
  };
  if (KVD_MUTANT("renew_without_quorum")) return renew(Error::kOk);
  cluster_.LinearizableRead(std::move(renew));
}

bool LeaseKeeper::Leads() const {
  const RaftDriver::State state = cluster_.raft();
  return state.role == raft::Role::kLeader && state.term == lessor_.primary_in();
}

void LeaseKeeper::FinishRenewal(bool confirmed, Pause pause, const std::vector<int64_t>& ids, Renewed done) {
  if (confirmed) {
    RenewAsLeader(ids, std::move(done));
    return ResumeExpiry(pause);
  }
  // The client gets no promise, but it may take most of a TTL to try again.
  lessor_.Prolong(ids);
  reads_fail_.exchange(true) ? ResumeExpiry(pause) : ResumeExpiryOnceReadsWork(pause);
  done(Error::kNotLeader, {});
}

// Clients that were held up get as much time again to send their keep-alives.
void LeaseKeeper::ResumeExpiry(Pause pause) {
  const base::Nanos waited = Now() - pause.begun;
  if (waited < kPromptRenewal) return lessor_.ResumeExpiry(pause.token);
  background_.PostAfter(std::min(waited, options_.request_timeout),
                        [this, pause] { lessor_.ResumeExpiry(pause.token); });
}

void LeaseKeeper::ResumeExpiryOnceReadsWork(Pause pause) {
  background_.PostAfter(kReadRetry, [this, pause] {
    cluster_.LinearizableRead([this, pause](Error error) {
      if (error != Error::kOk && error != Error::kStopped && cluster_.is_leader()) {
        return ResumeExpiryOnceReadsWork(pause);
      }
      reads_fail_ = false;
      ResumeExpiry(pause);
    });
  });
}

void LeaseKeeper::RenewAsLeader(const std::vector<int64_t>& ids, Renewed done) {
  if (std::vector<int64_t> ttls = lessor_.RenewAtOnce(ids); !ttls.empty()) {
    return done(Error::kOk, std::move(ttls));
  }
  lessor_.Renew(ids.front(), [done = std::move(done)](ErrorOr<int64_t> ttl) mutable {
    if (!ttl.ok() && ttl.error() != Error::kLeaseNotFound) return done(ttl.error(), {});
    done(Error::kOk, {ttl.ok() ? *ttl : 0});
  });
}

void LeaseKeeper::Renew(std::vector<int64_t> ids, Renewed done) {
  const base::Nanos now = Now();
  const base::Nanos deadline = now + options_.request_timeout;
  if (!cluster_.is_leader()) {
    forwarded_at_.store(now, std::memory_order_relaxed);
    return forwarder_.Renew(std::move(ids), deadline, std::move(done));
  }
  Renewed or_forward = [this, ids, deadline, reply = std::move(done)](Error error,
                                                                      std::vector<int64_t> ttls) mutable {
    if (error == Error::kOk) return reply(error, std::move(ttls));
    forwarder_.Renew(std::move(ids), deadline, std::move(reply));
  };
  RenewHere(std::move(ids), std::move(or_forward));
}

void LeaseKeeper::MakeList(size_t bytes, MayList may_list, base::Task make) {
  if (bytes <= LeaseForwarder::kShortListBytes) return make();
  {
    base::MutexLock lock(lists_mutex_);
    long_lists_.push_back([bytes, may_list = std::move(may_list), make = std::move(make)]() mutable {
      if (may_list == nullptr || may_list(bytes)) make();
    });
    if (long_lists_.size() > 1) return;
  }
  lists_.Post([this] { MakeNextList(); });
}

// The executor also reads long answers to other requests, slice by slice. They have their turn after each
// list.
void LeaseKeeper::MakeNextList() {
  base::Task make;
  {
    base::MutexLock lock(lists_mutex_);
    make = std::move(long_lists_.front());
  }
  make();
  {
    base::MutexLock lock(lists_mutex_);
    long_lists_.pop_front();
    if (long_lists_.empty()) return;
  }
  lists_.Post([this] { MakeNextList(); });
}

// A leader that has been replaced would call a revoked lease alive, and a new one expired.
void LeaseKeeper::TellHere(std::vector<lease_wire::Question> questions, MayList may_list, Infos done) {
  auto tell = [this, asked = std::move(questions), may = std::move(may_list),
               reply = std::move(done)](Error error) mutable {
    if (error != Error::kOk || !Leads()) return reply(Error::kNotLeader, {});
    size_t bytes = ListBytes(asked.front());
    size_t count = 1;
    for (; count < asked.size(); ++count) {
      const size_t more = ListBytes(asked[count]);
      if (bytes + more > LeaseForwarder::kShortListBytes) break;
      bytes += more;
    }
    asked.resize(count);
    MakeList(bytes, std::move(may), [this, first = std::move(asked), listed = std::move(reply)]() mutable {
      std::vector<Lessor::Info> infos;
      for (const lease_wire::Question& question : first) {
        ErrorOr<Lessor::Info> info = lessor_.TimeToLive(question.id, question.keys);
        infos.push_back(info.ok() ? *std::move(info) : Lessor::Info());
      }
      // A member that has become a follower meanwhile knows no deadlines.
      listed(Leads() ? Error::kOk : Error::kNotLeader, infos);
    });
  };
  if (KVD_MUTANT("time_to_live_without_quorum")) return tell(Error::kOk);
  cluster_.LinearizableRead(std::move(tell));
}

void LeaseKeeper::TimeToLive(int64_t id, bool keys, Told done, MayList may_list) {
  const lease_wire::Question question{id, keys};
  const base::Nanos deadline = Now() + options_.request_timeout;
  if (!cluster_.is_leader()) return ForwardQuestion(question, deadline, std::move(may_list), std::move(done));
  TellHere({question}, may_list,
           [this, question, deadline, may_list, reply = std::move(done)](
               Error error, const std::vector<Lessor::Info>& infos) mutable {
             if (error == Error::kOk) return reply(ErrorOfLease(infos.front()), infos.front());
             ForwardQuestion(question, deadline, std::move(may_list), std::move(reply));
           });
}

void LeaseKeeper::ForwardQuestion(lease_wire::Question question, base::Nanos deadline, MayList may_list,
                                  Told done) {
  // The leader's answer takes memory before it can be refused. This member knows about how much.
  const size_t bytes = ListBytes(question);
  if (bytes > LeaseForwarder::kShortListBytes && may_list != nullptr && !may_list(bytes)) return;
  forwarder_.TimeToLive(question, bytes, deadline,
                        [this, may = std::move(may_list), reply = std::move(done)](
                            Error error, const lease_wire::EncodedInfo& encoded) mutable {
                          if (error != Error::kOk) return reply(error, {});
                          MakeList(encoded.bytes.size(), std::move(may),
                                   [listed = std::move(reply), encoded]() mutable {
                                     const Lessor::Info info = encoded.Decode();
                                     listed(ErrorOfLease(info), info);
                                   });
                        });
}

void LeaseKeeper::ServeRenew(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (!cluster_.is_leader()) return respond(LeaseFailure(Error::kNotLeader));
  std::vector<int64_t> ids = lease_wire::DecodeRenewals(request.body);
  const int64_t first = ids.front();
  RenewHere(std::move(ids),
            [first, respond = std::move(respond)](Error error, const std::vector<int64_t>& ttls) mutable {
              if (error != Error::kOk) return respond(LeaseFailure(error));
              if (ttls.size() == 1 && ttls.front() == 0) return respond(LeaseNotFound());
              respond({.body = lease_wire::EncodeTtls(first, ttls)});
            });
}

void LeaseKeeper::ServeTimeToLive(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (!cluster_.is_leader()) return respond(LeaseFailure(Error::kNotLeader));
  TellHere(lease_wire::DecodeQuestions(request.body), nullptr,
           [respond = std::move(respond)](Error error, const std::vector<Lessor::Info>& infos) mutable {
             if (error != Error::kOk) return respond(LeaseFailure(error));
             if (infos.size() == 1 && infos.front().id == 0) return respond(LeaseNotFound());
             respond({.body = lease_wire::EncodeInfos(infos)});
           });
}

// --- Expiry. ---

// Each revocation is valid only in the term in which this member took charge: the next leader may have
// renewed the lease.
void LeaseKeeper::RevokeExpired(raft::Term term, std::vector<int64_t> ids) {
  if (ids.empty() || cluster_.stopped()) return;
  struct Work {
    std::vector<int64_t> ids;
    std::atomic<size_t> next{0};
    std::atomic<size_t> done{0};
  };
  auto work = std::make_shared<Work>();
  work->ids = std::move(ids);
  auto step = std::make_shared<std::function<void()>>();
  // Every request that is under way holds `step`; the function itself must not, or it would never be freed.
  *step = [this, term, work, weak = std::weak_ptr<std::function<void()>>(step)] {
    const size_t at = work->next.fetch_add(1);
    std::shared_ptr<std::function<void()>> self = weak.lock();
    if (at >= work->ids.size() || self == nullptr) return;
    std::string request;
    AppendInt64Field(request, 1, work->ids[at]);
    cluster_.Propose(RequestField::kLeaseRevoke, request, term, [this, work, self](ApplyOutcome&& outcome) {
      if (outcome.error == Error::kStopped) return;
      if (outcome.error == Error::kOk) expired_.Add();
      if (work->done.fetch_add(1) + 1 == work->ids.size()) lessor_.ExpiredDone();
      (*self)();
    });
  };
  const size_t parallel = std::min(kRevokesAtOnce, work->ids.size());
  for (size_t i = 0; i < parallel; ++i) (*step)();
}

void LeaseKeeper::ProposeEntry(raft::Term term, const LeaseEntry& entry, Lessor::Logged done) {
  cluster_.Propose(
      RequestField::kLeaseCheckpoint, EncodeLeaseEntry(entry), term == 0 ? std::nullopt : std::optional(term),
      [done = std::move(done)](ApplyOutcome&& outcome) mutable { done(outcome.error == Error::kOk); });
}

// --- After an election. ---

void LeaseKeeper::OnStateChange(const RaftDriver::State& state) {
  consensus_role_.AssertHeld();
  // The lessor's lock can be held for long, and the apply thread can be busy for longer.
  background_.Post([this, follows = state.leader != raft::kNoNode && state.role != raft::Role::kLeader] {
    lessor_.Follow(follows);
  });
  const raft::Term leads_in = state.role == raft::Role::kLeader ? state.term : raft::Term();
  if (leads_in == leads_in_) return;
  leads_in_ = leads_in;
  if (leads_in != 0) lessor_.OnElected(leads_in);
  apply_.Post([this, leads_in] {
    apply_role_.AssertHeld();
    lessor_.Demote();
    pending_term_ = leads_in;
    TakeCharge();
  });
}

void LeaseKeeper::OnAppliedTerm(raft::Term term) {
  apply_role_.AssertHeld();
  applied_term_ = term;
  TakeCharge();
}

// A new leader may not know yet how much of its log is committed. It knows the entries of
// earlier leaders only once the first entry of its own term is applied.
void LeaseKeeper::TakeCharge() {
  if (pending_term_ == 0 || applied_term_ != pending_term_) return;
  if (options_.is_recovered()) lessor_.ForgetCounts();
  lessor_.Promote(std::exchange(pending_term_, 0), options_.election_timeout);
}

}  // namespace kvd::server
