#include "server/node/lease_keeper.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <memory>
#include <utility>

#include "base/mutant.h"
#include "base/protobuf_wire.h"
#include "base/sites.h"
#include "server/node/peers/peer_paths.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kAskRetry = std::chrono::milliseconds(50);
// A renewal that takes less has not held up its client noticeably.
constexpr base::Nanos kPromptRenewal = std::chrono::milliseconds(250);
// Requests to revoke that are under way at a time: enough to share the writes of the log, and few enough to
// leave room for clients.
constexpr size_t kRevokesAtOnce = 128;
constexpr int kHttpNotFound = 404;
constexpr int kRequestTimeoutStatus = 408;
constexpr int kOk = 200;

// A renewal between members is a LeaseKeepAliveRequest{ID = 1} and a LeaseKeepAliveResponse{ID = 2, TTL = 3}.
// Further IDs and their TTLs are repeated in a field that etcd and older versions ignore.
constexpr uint32_t kRenewalId = 1;
constexpr uint32_t kRenewalTtl = 3;
constexpr uint32_t kFurtherRenewals = 1000;
// Of one request from another member, since they are renewed under a lock.
constexpr size_t kMostRenewals = 1024;
// Requests that a follower has under way at a time. A leader of etcd renews one lease in each, so a few would not do.
constexpr size_t kRenewalRequests = 24;
constexpr size_t kQuestionRequests = 8;
// That of any response to a client.
constexpr size_t kMostListBytes = std::numeric_limits<int32_t>::max();

// REQUIRES: there is a number.
void AppendRenewals(std::string& out, uint32_t first_field, const std::vector<int64_t>& numbers) {
  AppendInt64Field(out, first_field, numbers.front());
  for (size_t i = 1; i < numbers.size(); ++i) {
    base::AppendVarintField(out, kFurtherRenewals, static_cast<uint64_t>(numbers[i]));
  }
}

// Returns 1 to `most` numbers.
std::vector<int64_t> ReadRenewals(std::string_view body, uint32_t first_field, size_t most) {
  std::vector<int64_t> numbers(1);
  FieldReader fields(body);
  while (fields.Next()) {
    const auto number = static_cast<int64_t>(fields.varint());
    if (fields.field() == first_field) numbers.front() = number;
    if (fields.field() == kFurtherRenewals && numbers.size() < most) numbers.push_back(number);
  }
  return numbers;
}

// leasepb.LeaseInternalResponse{LeaseTimeToLiveResponse = 1{header = 1, ID = 2, TTL = 3, grantedTTL = 4,
// keys = 5}}. A follower that runs etcd fills in the header without checking that it exists, and would crash.
std::string EncodeTimeToLive(const Lessor::Info& info) {
  std::string inner;
  AppendBytesField(inner, 1, {});
  AppendInt64Field(inner, 2, info.id);
  AppendInt64Field(inner, 3, info.remaining_ttl_s);
  AppendInt64Field(inner, 4, info.granted_ttl_s);
  for (const std::string& key : info.keys) AppendBytesField(inner, 5, key);
  std::string out;
  AppendBytesField(out, 1, inner);
  return out;
}

Lessor::Info DecodeTimeToLive(std::string_view body) {
  Lessor::Info info;
  FieldReader outer(body);
  while (outer.Next()) {
    if (outer.field() != 1 || outer.type() != WireType::kLength) continue;
    FieldReader fields(outer.bytes());
    while (fields.Next()) {
      if (fields.field() == 2) info.id = static_cast<int64_t>(fields.varint());
      if (fields.field() == 3) info.remaining_ttl_s = static_cast<int64_t>(fields.varint());
      if (fields.field() == 4) info.granted_ttl_s = static_cast<int64_t>(fields.varint());
      if (fields.field() == 5 && fields.type() == WireType::kLength) info.keys.emplace_back(fields.bytes());
    }
  }
  return info;
}

// Reads the lease ID in field 1 and the flag in field 2.
void DecodeLeaseQuery(std::string_view bytes, int64_t* id, bool* flag) {
  FieldReader fields(bytes);
  while (fields.Next()) {
    if (fields.field() == 1) *id = static_cast<int64_t>(fields.varint());
    if (fields.field() == 2) *flag = fields.varint() != 0;
  }
}

PeerAnswer NotLeaderAnswer() {
  return {500, std::string(ErrorText(Error::kNotLeader))};
}

// For an answer other than kOk.
Error AnswerError(const absl::StatusOr<PeerAnswer>& answer) {
  if (!answer.ok()) return absl::IsCancelled(answer.status()) ? Error::kStopped : Error::kTimeout;
  return answer->status == kHttpNotFound ? Error::kLeaseNotFound : Error::kTimeout;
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
      renewals_(kRenewalRequests, kMostRenewals, std::bind_front(&LeaseKeeper::ForwardRenewals, this)),
      questions_(kQuestionRequests, /*room=*/1,
                 [this](std::vector<Question> one) { ForwardQuestion(std::move(one.front())); }),
      consensus_role_(consensus),
      apply_role_(apply),
      applied_term_(options.applied_term) {}

// --- Requests. ---

// A leader that was paused or cut off may not know that another one has taken over and revoked the lease. A
// new leader may not know that its predecessor has revoked it. So a renewal counts only after a round to the
// quorum.
//
// That round also waits for this member's disk, but the followers commit a revocation without it. So expiry pauses
// meanwhile. It pauses for all leases, because the other renewals of a stream wait behind this one.
void LeaseKeeper::RenewHere(std::vector<int64_t> ids, Renewed done) {
  if (KVD_MUTANT("renew_without_quorum")) return RenewAsLeader(ids, std::move(done));
  if (KVD_MUTANT("lease_expires_during_renewal")) {
    return cluster_.LinearizableRead([this, ids, done = std::move(done)](Error error) mutable {
      error == Error::kOk ? RenewAsLeader(ids, std::move(done)) : done(error, {});
    });
  }
  const base::Nanos paused_at = lessor_.PauseExpiry(ids);
  cluster_.LinearizableRead(
      [this, paused_at, ids = std::move(ids), done = std::move(done)](Error error) mutable {
        if (error == Error::kOk) {
          RenewAsLeader(ids, std::move(done));
          return ResumeExpiry(paused_at);
        }
        // The client gets no promise, but it may take most of a TTL to try again.
        lessor_.RenewAtOnce(ids);
        reads_fail_.exchange(true) ? ResumeExpiry(paused_at) : ResumeExpiryOnceReadsWork(paused_at);
        done(Error::kNotLeader, {});
      });
}

// Clients that were held up get as much time again to send their renewals.
void LeaseKeeper::ResumeExpiry(base::Nanos paused_at) {
  const base::Nanos waited = Now() - paused_at;
  if (waited < kPromptRenewal) return lessor_.ResumeExpiry(paused_at);
  background_.PostAfter(std::min(waited, options_.request_timeout),
                        [this, paused_at] { lessor_.ResumeExpiry(paused_at); });
}

void LeaseKeeper::ResumeExpiryOnceReadsWork(base::Nanos paused_at) {
  background_.PostAfter(kAskRetry, [this, paused_at] {
    cluster_.LinearizableRead([this, paused_at](Error error) {
      if (error != Error::kOk && error != Error::kStopped && cluster_.is_leader()) {
        return ResumeExpiryOnceReadsWork(paused_at);
      }
      reads_fail_ = false;
      ResumeExpiry(paused_at);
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
  if (cluster_.is_leader()) return RenewHere(std::move(ids), std::move(done));
  const base::Nanos now = Now();
  forwarded_at_.store(now, std::memory_order_relaxed);
  renewals_.Add({std::move(ids), now + options_.request_timeout, std::move(done)});
}

void LeaseKeeper::ForwardRenewals(std::vector<Renewal> renewals) {
  std::vector<int64_t> ids;
  base::Nanos deadline = base::Nanos::max();
  for (const Renewal& renewal : renewals) {
    ids.insert(ids.end(), renewal.ids.begin(), renewal.ids.end());
    deadline = std::min(deadline, renewal.deadline);
  }
  PeerRequest request{"POST", std::string(peer_path::kLeases), {}, options_.request_timeout};
  AppendRenewals(request.body, kRenewalId, ids);
  AskLeader(std::move(request), deadline,
            [this, renewals = std::move(renewals)](const absl::StatusOr<PeerAnswer>& answer) mutable {
              OnRenewalsAnswered(std::move(renewals), answer);
            });
}

// The response covers the first IDs of the request. A call of which it covers none is sent again.
void LeaseKeeper::OnRenewalsAnswered(std::vector<Renewal> renewals,
                                     const absl::StatusOr<PeerAnswer>& answer) {
  std::vector<int64_t> ttls;
  if (answer.ok()) {
    ttls = answer->status == kHttpNotFound ? std::vector<int64_t>{0}
                                           : ReadRenewals(answer->body, kRenewalTtl, kMostRenewals);
  }
  std::vector<Renewal> again;
  auto next = ttls.begin();
  for (Renewal& renewal : renewals) {
    if (next != ttls.end()) {
      const auto first = std::exchange(next, next + std::min(std::ssize(renewal.ids), ttls.end() - next));
      renewal.done(Error::kOk, std::vector<int64_t>(first, next));
    } else if (cluster_.stopped()) {
      renewal.done(Error::kStopped, {});
    } else if (Now() >= renewal.deadline) {
      renewal.done(Error::kTimeout, {});
    } else {
      again.push_back(std::move(renewal));
    }
  }
  renewals_.Finish(std::move(again));
}

void LeaseKeeper::ForwardQuestion(Question question) {
  AskLeader(std::move(question.request), question.deadline,
            [this, done = std::move(question.done)](absl::StatusOr<PeerAnswer> answer) mutable {
              done(std::move(answer));
              questions_.Finish({});
            });
}

void LeaseKeeper::MakeList(size_t bytes, MayList may_list, base::Task make) {
  if (bytes <= kShortListBytes) return make();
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

void LeaseKeeper::TimeToLive(int64_t id, bool keys, absl::AnyInvocable<void(Error, const Lessor::Info&)> done,
                             MayList may_list) {
  if (cluster_.is_leader()) {
    // Committed grants and renewals must be applied before the leader's clock can tell the remaining time.
    cluster_.AwaitKnownCommits(
        [this, id, keys, done = std::move(done), may_list = std::move(may_list)](Error error) mutable {
          if (error != Error::kOk) return done(error, {});
          const size_t bytes = keys ? lessor_.KeyListBytes(id) : 0;
          MakeList(bytes, std::move(may_list), [this, id, keys, done = std::move(done)]() mutable {
            const ErrorOr<Lessor::Info> info = lessor_.TimeToLive(id, keys);
            if (!info.ok()) return done(info.error(), {});
            done(Error::kOk, *info);
          });
        });
    return;
  }
  // The leader's answer takes memory before it can be refused. This member knows about how much.
  const size_t bytes = keys ? lessor_.KeyListBytes(id) : 0;
  if (bytes > kShortListBytes && may_list != nullptr && !may_list(bytes)) return;
  std::string query;
  AppendInt64Field(query, 1, id);
  AppendBoolField(query, 2, keys);
  PeerRequest request{"POST", std::string(peer_path::kLeasesInternal), {}, options_.request_timeout};
  AppendBytesField(request.body, 1, query);
  if (keys) request.max_response_bytes = kMostListBytes;
  auto decode = [this, done = std::move(done),
                 may_list = std::move(may_list)](absl::StatusOr<PeerAnswer> answer) mutable {
    if (!answer.ok() || answer->status != kOk) return done(AnswerError(answer), {});
    const size_t size = answer->body.size();
    MakeList(size, std::move(may_list), [done = std::move(done), body = std::move(answer->body)]() mutable {
      done(Error::kOk, DecodeTimeToLive(body));
    });
  };
  questions_.Add({std::move(request), Now() + options_.request_timeout, std::move(decode)});
}

// Asks the leader again and again until it answers, or until the deadline.
void LeaseKeeper::AskLeader(PeerRequest request, base::Nanos deadline, PeerNetwork::Done done) {
  if (cluster_.stopped()) return done(absl::CancelledError("stopped"));
  request.timeout = deadline - Now();
  if (request.timeout <= base::Nanos(0)) return done(absl::DeadlineExceededError("no leader answered"));
  PeerRequest copy = request;
  auto on_response = [this, request = std::move(request), deadline,
                      done = std::move(done)](absl::StatusOr<PeerAnswer> answer) mutable {
    if (answer.ok() && (answer->status == kOk || answer->status == kHttpNotFound)) {
      return done(std::move(answer));
    }
    if (absl::IsNotFound(answer.status())) KVD_PROBE("lease/question finds no leader");
    background_.PostAfter(kAskRetry,
                          [this, request = std::move(request), deadline, done = std::move(done)]() mutable {
                            AskLeader(std::move(request), deadline, std::move(done));
                          });
  };
  if (!cluster_.is_leader()) return cluster_.AskLeader(std::move(copy), std::move(on_response));
  // This member was elected meanwhile.
  if (copy.path == peer_path::kLeases) return ServeRenew(copy, std::move(on_response));
  ServeTimeToLive(copy, std::move(on_response));
}

void LeaseKeeper::ServeRenew(const PeerRequest& request, PeerReceiver::Respond respond) {
  if (!cluster_.is_leader()) return respond(NotLeaderAnswer());
  std::vector<int64_t> ids = ReadRenewals(request.body, kRenewalId, kMostRenewals);
  const int64_t first = ids.front();
  RenewHere(std::move(ids),
            [first, respond = std::move(respond)](Error error, const std::vector<int64_t>& ttls) mutable {
              if (error != Error::kOk) return respond({500, std::string(ErrorText(error))});
              if (ttls.size() == 1 && ttls.front() == 0) {
                return respond({kHttpNotFound, std::string(ErrorText(Error::kLeaseNotFound))});
              }
              PeerAnswer answer;
              AppendInt64Field(answer.body, 2, first);
              AppendRenewals(answer.body, kRenewalTtl, ttls);
              respond(std::move(answer));
            });
}

void LeaseKeeper::ServeTimeToLive(const PeerRequest& request, PeerReceiver::Respond respond) {
  int64_t id = 0;
  bool keys = false;
  FieldReader fields(request.body);
  while (fields.Next()) {
    if (fields.field() == 1 && fields.type() == WireType::kLength)
      DecodeLeaseQuery(fields.bytes(), &id, &keys);
  }
  if (!cluster_.is_leader()) return respond(NotLeaderAnswer());
  TimeToLive(id, keys, [respond = std::move(respond)](Error error, const Lessor::Info& info) mutable {
    if (error == Error::kOk) return respond({kOk, EncodeTimeToLive(info)});
    respond({error == Error::kLeaseNotFound ? kHttpNotFound : kRequestTimeoutStatus,
             std::string(ErrorText(error))});
  });
}

// --- Expiry. ---

// Each revocation is valid only in the term in which this member took charge: the next leader may have
// renewed the lease.
void LeaseKeeper::RevokeExpired(std::vector<int64_t> ids) {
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
  *step = [this, work, weak = std::weak_ptr<std::function<void()>>(step)] {
    const size_t at = work->next.fetch_add(1);
    std::shared_ptr<std::function<void()>> self = weak.lock();
    if (at >= work->ids.size() || self == nullptr) return;
    std::string request;
    AppendInt64Field(request, 1, work->ids[at]);
    cluster_.Propose(RequestField::kLeaseRevoke, request, charge_term_.load(std::memory_order_acquire),
                     [this, work, self](ApplyOutcome&& outcome) {
                       if (outcome.error == Error::kStopped) return;
                       if (outcome.error == Error::kOk) expired_.Add();
                       if (work->done.fetch_add(1) + 1 == work->ids.size()) lessor_.ExpiredDone();
                       (*self)();
                     });
  };
  const size_t parallel = std::min(kRevokesAtOnce, work->ids.size());
  for (size_t i = 0; i < parallel; ++i) (*step)();
}

void LeaseKeeper::ProposeCheckpoints(const std::vector<LeaseCheckpoint>& checkpoints) {
  std::string request;
  for (const LeaseCheckpoint& checkpoint : checkpoints) {
    std::string one;
    AppendInt64Field(one, 1, checkpoint.id);
    AppendInt64Field(one, 2, checkpoint.remaining_ttl_s);
    AppendBytesField(request, 1, one);
  }
  cluster_.Propose(RequestField::kLeaseCheckpoint, request, charge_term_.load(std::memory_order_acquire),
                   [](ApplyOutcome&&) {});
}

// --- After an election. ---

void LeaseKeeper::OnStateChange(const RaftDriver::State& state) {
  consensus_role_.AssertHeld();
  const raft::Term leads_in = state.role == raft::Role::kLeader ? state.term : raft::Term();
  if (leads_in == leads_in_) return;
  leads_in_ = leads_in;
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

// A new leader may not know yet how much of its log is committed. It knows every renewal and checkpoint of
// earlier leaders only once the first entry of its own term is applied.
void LeaseKeeper::TakeCharge() {
  if (pending_term_ == 0 || applied_term_ != pending_term_) return;
  charge_term_.store(std::exchange(pending_term_, 0), std::memory_order_release);
  lessor_.Promote(options_.election_timeout);
}

}  // namespace kvd::server
