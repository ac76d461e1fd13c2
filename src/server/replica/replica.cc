#include "server/replica/replica.h"

#include <string>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "server/membership/cluster.h"
#include "server/requests/canonical_request.h"
#include "server/requests/log_entry.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// Client requests are refused beyond so many committed entries that are not applied yet, as etcd does.
constexpr uint64_t kMaxApplyGap = 5000;
// How long etcd leaves a new watch alone before it reads old revisions (ETCD: syncWatchersLoop).
constexpr base::Nanos kCatchUpLimit = std::chrono::milliseconds(100);
// Between two attempts to propose a change of the membership.
constexpr base::Nanos kConfChangeRetry = std::chrono::milliseconds(20);
constexpr base::Nanos kTransferPoll = std::chrono::milliseconds(10);

}  // namespace

Replica::Replica(Options options, Executors executors, const StateMachine& machine, wal::Wal& wal,
                 std::unique_ptr<raft::MemoryLog> log, RaftTransport& transport, Hooks hooks)
    : options_(std::move(options)),
      executors_(executors),
      cluster_(machine.cluster),
      auth_(machine.auth),
      transport_(transport),
      hooks_(std::move(hooks)),
      ids_(options_.core.id, executors.consensus.clock().Wall()),
      proposals_(RequestTimeout()),
      waiters_(machine.store.applied().index, executors.consensus.clock(), RequestTimeout()),
      writer_(wal, options_.core.hard_state, executors.log, transport,
              {.on_persisted = [this](const raft::Persisted& ack) { driver_.OnPersisted(ack); },
               .on_failure = [this](const absl::Status& status) { hooks_.on_log_failure(status); }}),
      applier_({.member_id = options_.core.id,
                .executor = executors.apply,
                .store = machine.store,
                .lessor = machine.lessor,
                .cluster = machine.cluster,
                .alarms = machine.alarms,
                .auth = machine.auth,
                .proposals = proposals_,
                .apply_level = options_.apply_level,
                .log_at_start = log->LastIndex(),
                .membership = options_.core.conf_state,
                .settings = options_.settings,
                .halted = options_.halted},
               {.set_membership =
                    [this](raft::Index index, const raft::ConfState& membership, base::Task done) {
                      driver_.SetMembership(index, membership, std::move(done));
                    },
                .on_applied = [this](const Applier::Applied& applied) { OnApplied(applied); },
                .on_user_write = hooks_.on_user_write,
                .on_v2_entry = hooks_.on_v2_entry,
                .on_stride = hooks_.on_stride,
                .on_mark = hooks_.on_mark,
                .on_membership = hooks_.on_membership,
                .on_removed = hooks_.on_removed,
                .install_snapshot = hooks_.install_snapshot,
                .on_halt = [this] { FailWaiting(); },
                .on_earlier_terms_over = [this](raft::Term term) { driver_.OnEarlierTermsOver(term); }}),
      driver_(options_.core, std::move(log), options_.seed,
              {.consensus = executors.consensus,
               .reads = executors.reads,
               .writer = writer_,
               .transport = transport,
               .sink = applier_,
               .proposals = proposals_},
              options_.driver, [this](const RaftDriver::State& state) { OnStateChange(state); }),
      consensus_role_(executors.consensus) {}

Replica::~Replica() = default;

void Replica::Stop() {
  stopped_.store(true, std::memory_order_release);
  driver_.Stop();
  proposals_.FailAll(Error::kStopped);
  waiters_.FailAll(Error::kStopped);
}

void Replica::FailWaiting() {
  proposals_.FailAll(Error::kTimeout);
  waiters_.FailAll(Error::kTimeout);
}

// --- Requests. ---

void Replica::Propose(const RequestView& request, const Caller& caller, ApplyCallback done,
                      Requester requester) {
  // A revocation deletes keys, and so takes load off the cluster.
  const bool has_priority =
      options_.settings.features.priority_request && request.field() == RequestField::kLeaseRevoke;
  const uint64_t factor = has_priority ? 2 : 1;
  if (driver_.commit() > applier_.applied_index() + factor * kMaxApplyGap ||
      proposals_.bytes() > factor * options_.max_pending_bytes || KVD_BUGGIFY("node/refuse early")) {
    KVD_PROBE("node/too many requests");
    return done(RefusedBeforeLog(Error::kTooManyRequests));
  }
  std::string buffer;
  const std::optional<std::string_view> canonical = CanonicalRequest(request, &buffer);
  if (!canonical) return done(RefusedBeforeLog(Error::kInternal));
  Submit(request.field(), *canonical, caller, {.of_client = true}, std::move(done), requester);
}

// While authentication is enabled, members of etcd accept changes of keys from a user only, so the member's
// own requests come from root.
void Replica::ProposeOwn(RequestField field, std::string_view request, std::optional<raft::Term> only_in,
                         ApplyCallback done) {
  Submit(field, request, auth_.Root(), {.only_in = only_in}, std::move(done));
}

void Replica::Submit(RequestField field, std::string_view request, const Caller& caller, Proposal proposal,
                     ApplyCallback done, Requester requester) {
  proposal.id = ids_.Next();
  std::string data = EncodeLogEntry(proposal.id, field, request, caller);
  if (stopped()) return done(RefusedBeforeLog(Error::kStopped));
  if (data.size() > options_.settings.max_request_bytes)
    return done(RefusedBeforeLog(Error::kRequestTooLarge));
  proposals_.Add(proposal.id, Now(), std::move(done), field, data.size(), requester);
  proposal.data = base::SharedBytes(std::move(data));
  driver_.Propose(std::move(proposal));
}

void Replica::ProposeConfChange(raft::ConfChange change, std::function<Error()> check, ApplyCallback done) {
  change.id = ids_.Next();
  proposals_.Add(change.id, Now(), std::move(done));
  TryConfChange(std::move(change), std::move(check), Now() + RequestTimeout());
}

void Replica::TryConfChange(raft::ConfChange change, std::function<Error()> check, base::Nanos deadline) {
  auto refuse = [this, id = change.id](Error error) { proposals_.Complete(id, RefusedBeforeLog(error)); };
  if (Error error = check(); error != Error::kOk) return refuse(error);
  driver_.ProposeConfChange(
      change, [this, change, check = std::move(check), deadline, refuse](raft::ProposeResult result) {
        switch (result) {
          case raft::ProposeResult::kOk:
            return;
          case raft::ProposeResult::kConfChangeImpossible:
            return refuse(Error::kMemberNotEnoughStarted);
          case raft::ProposeResult::kNotMember:
            return refuse(Error::kStopped);
          default:
            break;
        }
        if (stopped()) return refuse(Error::kStopped);
        if (Now() >= deadline) return refuse(TimeoutError());
        executors_.consensus.PostAfter(
            kConfChangeRetry, [this, change, check, deadline] { TryConfChange(change, check, deadline); });
      });
}

void Replica::LinearizableRead(AppliedWaiters::Callback done) {
  if (stopped()) return done(Error::kStopped);
  if (KVD_MUTANT("read_replica_reads_alone") && options_.settings.read_replica)
    return AwaitKnownCommits(std::move(done));
  if (const std::optional<raft::Index> index = driver_.ReadIndexIfAlone()) {
    KVD_PROBE("node/the only member reads without a round");
    return waiters_.Wait(*index, std::move(done));
  }
  driver_.ReadIndex([this, done = std::move(done)](Error error, raft::Index index) mutable {
    if (error == Error::kOk && KVD_MUTANT("read_before_applied")) {
      done(Error::kOk);
    } else if (error == Error::kOk) {
      waiters_.Wait(index, std::move(done));
    } else {
      done(error == Error::kTimeout ? TimeoutError() : error);
    }
  });
}

void Replica::AwaitKnownCommits(AppliedWaiters::Callback done) {
  waiters_.Wait(driver_.commit(), std::move(done));
}

// Once a leader has applied an entry of its own term, its commit index covers everything that any member has
// applied and answered. Other members ask the quorum. Without a leader there is no answer, so the wait is
// bounded.
void Replica::TryCatchUp(absl::AnyInvocable<void()> done) {
  if (driver_.is_leader() && applier_.applied_term() == driver_.term()) {
    AwaitKnownCommits([done = std::move(done)](Error) mutable { done(); });
    return;
  }
  struct Once {
    std::atomic<bool> called{false};
    absl::AnyInvocable<void()> done;
  };
  auto once = std::make_shared<Once>();
  once->done = std::move(done);
  auto call = [once] {
    if (!once->called.exchange(true)) once->done();
  };
  LinearizableRead([call](Error) { call(); });
  executors_.background.PostAfter(kCatchUpLimit, call);
}

void Replica::ExpireRequests() {
  proposals_.Expire(Now(), TimeoutError());
  waiters_.Expire();
}

// As etcd tells the reasons apart (ETCD: parseProposeCtxErr).
Error Replica::TimeoutError() const {
  const raft::NodeId leader = driver_.leader();
  if (leader == raft::kNoNode) return Error::kTimeout;
  const base::Nanos elected(leader_elected_.load(std::memory_order_acquire));
  if (Now() - elected < RequestTimeout()) return Error::kTimeoutDueToLeaderFail;
  const bool connected =
      leader == member_id() ? QuorumReachable() : transport_.ActiveSince(leader).has_value();
  return connected ? Error::kTimeout : Error::kTimeoutDueToConnectionLost;
}

bool Replica::QuorumReachable() const {
  size_t voters = 0;
  size_t reachable = 0;
  const std::shared_ptr<const ClusterView> view = cluster_.View();
  for (const auto& [id, member] : view->members) {
    if (member.is_learner) continue;
    ++voters;
    if (id == member_id() || transport_.ActiveSince(id)) ++reachable;
  }
  return reachable >= voters / 2 + 1;
}

// --- Leadership. ---

void Replica::MoveLeader(uint64_t target, absl::AnyInvocable<void(Error)> done) {
  if (!driver_.is_leader()) return done(Error::kNotLeader);
  const std::shared_ptr<const ClusterView> view = cluster_.View();
  const Member* member = view->Find(target);
  if (member == nullptr || member->is_learner) return done(Error::kBadLeaderTransferee);
  if (target == member_id()) return done(Error::kOk);
  KVD_LOG(kInfo, "leadership transfer starting", {"local-member-id", base::HexId(member_id())},
          {"transferee-member-id", base::HexId(target)});
  const base::Nanos deadline = Now() + ElectionTimeout() + RequestTimeout() / 7;
  driver_.TransferLeadership(
      target, [this, target, deadline, done = std::move(done)](raft::TransferResult result) mutable {
        switch (result) {
          case raft::TransferResult::kStarted:
            return AwaitTransfer(target, deadline, std::move(done));
          case raft::TransferResult::kAlreadyLeader:
            return done(Error::kOk);
          case raft::TransferResult::kNotMember:
            return done(Error::kBadLeaderTransferee);
          case raft::TransferResult::kNoLeader:
            return done(Error::kNotLeader);
        }
      });
}

void Replica::AwaitTransfer(uint64_t target, base::Nanos deadline, absl::AnyInvocable<void(Error)> done) {
  if (driver_.leader() == target) {
    KVD_LOG(kInfo, "leadership transfer finished", {"local-member-id", base::HexId(member_id())},
            {"transferee-member-id", base::HexId(target)});
    return done(Error::kOk);
  }
  if (Now() >= deadline || stopped()) return done(Error::kTimeoutLeaderTransfer);
  executors_.consensus.PostAfter(kTransferPoll, [this, target, deadline, done = std::move(done)]() mutable {
    AwaitTransfer(target, deadline, std::move(done));
  });
}

// --- Changes of the state. ---

void Replica::OnStateChange(const RaftDriver::State& state) {
  consensus_role_.AssertHeld();
  const bool new_leader = state.leader != raft::kNoNode && state.leader != last_leader_;
  if (new_leader) {
    last_leader_ = state.leader;
    leader_elected_.store(Now().count(), std::memory_order_release);
    leader_changes_.fetch_add(1, std::memory_order_relaxed);
  }
  KVD_LOG(kInfo, "raft state changed", {"local-member-id", base::HexId(member_id())},
          {"role", raft::RoleName(state.role)}, {"leader", base::HexId(state.leader)}, {"term", state.term});
  hooks_.on_state_change(state, new_leader);
}

void Replica::OnApplied(const Applier::Applied& applied) {
  driver_.OnApplied(applied.index);
  if (applied.is_new_term) hooks_.on_applied_term(applied.term);
  waiters_.Advance(applied.index);
  hooks_.on_applied(applied.index, applied.bytes);
}

}  // namespace kvd::server
