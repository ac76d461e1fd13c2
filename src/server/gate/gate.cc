#include "server/gate/gate.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "base/lent_thread.h"
#include "base/protobuf_wire.h"
#include "base/utf8.h"
#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/features/node_with_features.h"
#include "server/gate/local_token.h"
#include "server/node/unapplied_auth.h"
#include "server/replica/permission.h"
#include "server/requests/kv_requests.h"
#include "server/requests/methods.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

constexpr std::string_view kRequireLeader = "hasleader";
constexpr std::string_view kClientVersion = "client-api-version";
constexpr std::string_view kToken = "token";
constexpr std::string_view kAuthorization = "authorization";
constexpr std::string_view kBearer = "Bearer ";

// An election takes this many election timeouts at most, if it needs no second round.
constexpr int kTimeoutsPerElection = 2;

// A longer request would take the consensus or the apply thread too long to decode and check.
constexpr size_t kShortRequestBytes = 4096;

// What a lease adds to the database, for the quota (ETCD: server/etcdserver/quota.go, leaseOverhead).
constexpr uint64_t kLeaseBytes = 64;

// What the request adds to the database, in bytes; 0 for one that cannot be read, which is refused later.
uint64_t GrowthOf(const RequestView& request) {
  if (request.put() != nullptr) return CostOf(*request.put());
  if (request.txn() != nullptr) return CostOf(*request.txn());
  return request.field() == RequestField::kLeaseGrant ? kLeaseBytes : 0;
}

// The call with its request, a copy of the request, and the memory that the service has reserved for the response.
size_t MemoryWhileWaiting(const KeyGate& keys, const RequestView& request) {
  constexpr size_t kCallBytes = 2048;
  size_t response = 0;
  if (const storage::TxnArgs* txn = request.txn()) {
    const storage::RangeCost applied = keys.EstimateApply(*txn);
    int64_t bytes = applied.bytes + applied.held_bytes;
    for (const bool success : {true, false}) {
      for (const storage::TxnOp& operation : txn->branch(success)) {
        if (operation.range() != nullptr) bytes += keys.EstimateRange(*operation.range()).bytes;
      }
    }
    response = static_cast<size_t>(bytes);
  } else if (request.put()->prev_kv) {
    response = keys.RecordBytes(request.put()->key);
  }
  return kCallBytes + 2 * request.bytes().size() + response;
}

bool IsAboutMember(const net::CallContext& call) {
  const ApiMethod* const row = FindApiMethod(call.method());
  return (row != nullptr && row->access.without_quorum) ||
         call.method() == "/etcdserverpb.Cluster/MemberList";
}

bool HasRecoveryToken(const net::CallContext& call) {
  const std::optional<LocalToken> local = LocalToken::Read(TokenOf(call).value_or(""));
  return local && local->for_recovery;
}

}  // namespace

std::optional<std::string_view> TokenOf(const net::CallContext& call) {
  std::optional<std::string_view> token = call.metadata(kToken);
  if (!token) token = call.metadata(kAuthorization);
  if (token && token->starts_with(kBearer)) token->remove_prefix(kBearer.size());
  return token;
}

Gate::Gate(NodeWithFeatures& node, GateOptions options)
    : node_(node),
      options_(std::move(options)),
      keys_(node),
      leases_(*this, node),
      cluster_(*this, node),
      maintenance_(*this, node) {}

Gate::Phase Gate::phase() const {
  return node_.service().phase();
}

bool Gate::leaves_clients_to_others() const {
  return node_.service().leaves_clients_to_others();
}

void Gate::ObservePhase(std::function<void(Phase)> on_change) {
  node_.service().Observe(std::move(on_change));
}

bool Gate::auth_in_doubt() const {
  return node_.service().auth_in_doubt();
}

void Gate::FindUnappliedAuthChange(std::function<void(bool found)> done) const {
  node_.replica().driver().WithLog([this, report = std::move(done)](const raft::MemoryLog& log) {
    report(HasUnappliedAuthChange(node_.replica(), node_.auth(), log));
  });
}

bool Gate::HasAppliedWholeLog() const {
  return node_.replica().applier().applied_index() >= node_.replica().state().last_index;
}

Error Gate::Admit(Learner learner) const {
  return phase() == Phase::kServing ? CheckLearner(learner) : Refusal();
}

Error Gate::CheckLearner(Learner learner) const {
  const bool refused =
      learner == Learner::kRefuse && node_.own_membership().is_learner() && !node_.role().enabled();
  return refused ? Error::kNotSupportedForLearner : Error::kOk;
}

Error Gate::Admit(const net::CallContext& call, Learner learner, Caller* caller,
                  ClientVersions::Kind kind) const {
  const bool lacks_leader = LacksLeader();
  if (lacks_leader && call.method() == "/etcdserverpb.Auth/Authenticate" && call.metadata(kRecoveryLoginKey))
    learner = Learner::kServe;
  if (Error refused = CheckLearner(learner); refused != Error::kOk) return refused;
  const std::string_view version = call.metadata(kClientVersion).value_or(std::string_view());
  if (!base::IsUtf8(version)) return Error::kInvalidClientApiVersion;
  client_versions_.Count(kind, version);
  if (lacks_leader && (AsksForLeader(call) || (HasRecoveryToken(call) && !IsAboutMember(call))))
    return Error::kNoLeader;
  if (caller != nullptr) *caller = CallerOf(call);
  return Error::kOk;
}

bool Gate::AsksForLeader(const net::CallContext& call) {
  const std::optional<std::string_view> require = call.metadata(kRequireLeader);
  return require && *require == "true";
}

bool Gate::IsJudgedAlone(const net::CallContext& call) const {
  return (phase() != Phase::kServing || LacksLeader()) && IsAboutMember(call);
}

bool Gate::Permits(const LocalToken& token, const net::CallContext& call) const {
  const base::Nanos age = node_.executors().background.clock().Monotonic() - token.given_at;
  if (token.for_recovery) return IsAboutMember(call) && time_without_leader() > age;
  // Each use prolongs a simple token. A local token that replaces a JSON Web Token must expire as that would.
  return options_.jwt == nullptr || age < options_.jwt->time_to_live();
}

bool Gate::MustAwaitLogin(const net::CallContext& call) const {
  const std::optional<std::string_view> token = auth().enabled() ? TokenOf(call) : std::nullopt;
  if (!token) return false;
  if (options_.jwt != nullptr) {
    std::optional<uint64_t> password_id;
    const Caller caller = options_.jwt->Find(*token, &password_id);
    return caller.auth_revision > auth().revision() && !auth().KnowsLogin(caller, password_id) &&
           !IsJudgedAlone(call);
  }
  const std::optional<uint64_t> login = SimpleTokens::IndexOf(*token);
  return login && *login > static_cast<uint64_t>(node_.replica().applier().applied_index()) &&
         !IsJudgedAlone(call);
}

Caller Gate::CallerOfWebToken(const net::CallContext& call, std::string_view token) const {
  std::optional<uint64_t> password_id;
  Caller caller = options_.jwt->Find(token, &password_id);
  if (caller.refused != Error::kOk || auth().KnowsLogin(caller, password_id)) return caller;
  // The signer knew newer users and passwords than this member can learn now.
  if (caller.auth_revision > auth().revision() && IsJudgedAlone(call)) return caller;
  return {.refused = Error::kInvalidAuthToken};
}

Caller Gate::CallerOf(const net::CallContext& call) const {
  const AuthStore& auth = node_.auth();
  if (!auth.enabled()) return {};
  // Read before the token: if the user is deleted in between, this revision is old.
  Caller caller{.user = {}, .auth_revision = auth.revision()};
  if (const std::optional<std::string_view> token = TokenOf(call)) {
    const std::optional<LocalToken> local = LocalToken::Read(*token);
    if (!local && options_.jwt != nullptr) return CallerOfWebToken(call, *token);
    if (local && !Permits(*local, call)) return {.refused = Error::kInvalidAuthToken};
    const base::Nanos now = node_.executors().background.clock().Monotonic();
    if (!auth.tokens().Find(*token, now, &caller.user)) caller.refused = Error::kInvalidAuthToken;
    return caller;
  }
  if (options_.users_by_certificate) caller.user = std::string(call.certificate_name());
  return caller.user.empty() ? Caller() : caller;
}

std::string Gate::NewLocalToken(std::string_view user, std::string_view random, bool for_recovery) {
  const base::Nanos now = node_.executors().background.clock().Monotonic();
  std::string token = LocalToken{.for_recovery = for_recovery, .given_at = now}.Text(random);
  auth().tokens().Add(token, user, now);
  return token;
}

Caller Gate::OwnIdentity() const {
  return node_.auth().Root();
}

Error Gate::CheckUser(const Caller& caller) const {
  return node_.auth().CheckUser(caller);
}

Error Gate::CheckAdmin(const Caller& caller) const {
  return node_.auth().CheckAdmin(caller);
}

const AuthStore& Gate::auth() const {
  return node_.auth();
}

// The check at the time of applying is not enough. It lets some kinds of entries pass, and etcd before 3.5.30 and
// 3.6.11 does not check nested transactions, nor the lease and the prev_kv of their puts.
Error Gate::CheckBeforeLog(const Caller& caller, const RequestView& request) const {
  if (!node_.auth().enabled()) return Error::kOk;
  switch (request.field()) {
    case RequestField::kAuthenticate:
      return Error::kOk;
    case RequestField::kCompaction:
      return CheckAdmin(caller);
    case RequestField::kAlarm: {
      etcdserverpb::AlarmRequest alarm;
      const bool reads =
          alarm.ParseFromArray(request.bytes().data(), static_cast<int>(request.bytes().size())) &&
          alarm.action() == etcdserverpb::AlarmRequest::GET;
      return reads ? CheckUser(caller) : CheckAdmin(caller);
    }
    default:
      if (Error refused = CheckUser(caller); refused != Error::kOk) return refused;
      return CheckPermission(node_.auth(), node_.lessor(), caller, request);
  }
}

bool Gate::HasRoomFor(const RequestView& request) const {
  const uint64_t growth = GrowthOf(request);
  return growth == 0 || !node_.space().WouldExceed(growth);
}

int64_t Gate::LimitCompaction(int64_t revision, bool is_offer) const {
  if (options_.compaction_limit == nullptr) return is_offer ? 0 : revision;
  return options_.compaction_limit->OldestWanted(
      {revision, node_.store().current_revision(), IsShortOfSpace(), is_offer});
}

// The margins let a compaction come before the first refusal. The quota's is two rounds of CompactIfDue.
bool Gate::IsShortOfSpace() const {
  const int64_t quota = node_.options().settings.quota_backend_bytes;
  return node_.space().has_no_space() ||
         (quota > 0 && std::cmp_greater(node_.store().size_bytes(), quota - quota / 8)) ||
         node_.space().disk_free().value_or(UINT64_MAX) < 2 * node_.space().disk_reserve();
}

KeyRetention Gate::RememberRetention() {
  return node_.shared_settings().Remember(
      options_.compaction_limit == nullptr ? KeyRetention() : options_.compaction_limit->TakeStated());
}

void Gate::RecallRetention(const KeyRetention& saved) {
  node_.shared_settings().Recall(saved);
}

void Gate::CompactIfDue(size_t bytes) {
  constexpr size_t kRecordBytes = 64;
  if ((uncompacted_bytes_ += bytes + kRecordBytes) < options_.compact_after_bytes) return;
  uncompacted_bytes_ = 0;
  int64_t kept = options_.keep_revisions;
  bool compacts_for_space = node_.options().settings.no_space_compaction;
  for (const kvdpb::Duties& voter : node_.shared_settings().OfOthers()) {
    if (voter.keep_time() > 0) return;  // only the AutoCompactor knows the age of revisions
    compacts_for_space &= voter.compacts_for_space();
    kept = std::max<int64_t>(kept, voter.keep_revisions());
  }
  bool is_offer = options_.keep_revisions == 0;
  if (is_offer && compacts_for_space && IsShortOfSpace()) {
    const KeyRetention last = RememberRetention();
    is_offer = last.revisions == 0 || last.time > base::Nanos(0);
    kept = std::max(kept, last.revisions);
  }
  const int64_t revision = LimitCompaction(node_.store().current_revision() - kept, is_offer);
  std::string request;
  base::AppendInt64Field(request, 1, revision);
  if (revision > 0 && revision > node_.store().compact_revision())
    Propose(OwnIdentity(), RequestField::kCompaction, request, [](ApplyOutcome&&) {});
}

void Gate::Propose(const Caller& caller, const RequestView& request, ApplyCallback done,
                   Requester requester) {
  const Error refused = CheckBeforeLog(caller, request);
  if (refused == Error::kOk) return ProposePermitted(caller, request, std::move(done), requester);
  if (caller.refused != Error::kOk) return done(RefusedBeforeLog(refused));
  // In etcd's order of errors, the size comes after the token and before the permission.
  if (request.bytes().size() > node_.options().settings.max_request_bytes)
    return done(RefusedBeforeLog(Error::kRequestTooLarge));
  // Anybody can send such requests, so their copies get only a part of the memory for proposals.
  if (unconfirmed_bytes_ >= node_.options().limits.max_pending_bytes / 4)
    return done(RefusedBeforeLog(refused));
  ConfirmRefusal(caller, request, std::move(done), requester);
}

void Gate::ConfirmRefusal(const Caller& caller, const RequestView& request, ApplyCallback done,
                          Requester requester) {
  unconfirmed_bytes_ += request.bytes().size();
  auto decide = [this, caller, requester, field = request.field(), bytes = std::string(request.bytes()),
                 done = std::move(done)](Error error) mutable {
    unconfirmed_bytes_ -= bytes.size();
    if (error != Error::kOk) return done(RefusedBeforeLog(error));
    const RequestView copy = RequestView::FromClient(field, bytes);
    error = CheckBeforeLog(caller, copy);
    if (error != Error::kOk) return done(RefusedBeforeLog(error));
    ProposePermitted(caller, copy, std::move(done), requester);
  };
  if (request.bytes().size() <= kShortRequestBytes) return LinearizableRead(std::move(decide));
  LinearizableRead([this, decide = std::move(decide)](Error error) mutable {
    if (error != Error::kOk) return decide(error);
    lists().Post(std::bind_front(std::move(decide), error));
  });
}

void Gate::ProposePermitted(const Caller& caller, const RequestView& request, ApplyCallback done,
                            Requester requester, bool has_turn) {
  const bool is_full = !HasRoomFor(request);
  // A full store gets no further bytes, and its compactions may have been held back until now.
  if (options_.compact_after_bytes > 0 && request.field() != RequestField::kCompaction &&
      (is_full || !has_turn))
    CompactIfDue(is_full ? options_.compact_after_bytes : request.bytes().size());
  // A write that a limit refuses raises no alarm. On a full disk, clients must learn that another member may have room.
  if (!is_full || !node_.space().disk_nearly_full()) {
    const auto shows = [&](const WriteLimit& limit) { return keys_.MaySee(caller, limit); };
    WriteLimits::Admission admission = node_.limits().Admit(caller, request, has_turn, shows, &done);
    if (auto* const refused = std::get_if<ApplyOutcome>(&admission)) return done(std::move(*refused));
    if (auto* const claim = std::get_if<RateClaim>(&admission))
      return AwaitTurn(std::move(*claim), caller, request, std::move(done), requester);
  }
  if (is_full) {
    node_.space().RaiseAlarm();
    return done(RefusedBeforeLog(Error::kNoSpace));
  }
  // The store may wait for disk space, and the program that lends its thread may be the one that frees it.
  if (node_.space().disk_nearly_full()) base::LentThread::Decline();
  node_.replica().Propose(request, caller, std::move(done), requester);
}

void Gate::AwaitTurn(RateClaim claim, const Caller& caller, const RequestView& request, ApplyCallback done,
                     Requester requester) {
  auto resume = [this, caller, requester, field = request.field(), bytes = std::string(request.bytes()),
                 done = std::move(done)](std::optional<ApplyOutcome> refusal) mutable {
    if (refusal) return done(*std::move(refusal));
    // This error tells the client that the write has had no effect, which the timeout of a proposal would not.
    if (phase() == Phase::kOutOfService || LacksLeader()) return done(RefusedBeforeLog(Refusal()));
    // Tokens, users and roles may have changed during the wait.
    const Caller present = requester.call() == nullptr ? caller : CallerOf(*requester.call());
    const RequestView copy = RequestView::FromClient(field, bytes);
    if (const Error error = CheckBeforeLog(present, copy); error != Error::kOk)
      return done(RefusedBeforeLog(error));
    ProposePermitted(present, copy, std::move(done), requester, /*has_turn=*/true);
  };
  const base::Nanos deadline =
      requester.call() == nullptr ? base::Nanos::max() : requester.call()->deadline();
  node_.limits().Wait(std::move(claim), MemoryWhileWaiting(keys_, request), deadline, requester,
                      std::move(resume));
}

void Gate::LinearizableRead(absl::AnyInvocable<void(Error)> done) {
  node_.replica().LinearizableRead(std::move(done));
}

base::Executor& Gate::timers() {
  return node_.executors().consensus;
}

base::Executor& Gate::lists() {
  return node_.executors().lists;
}

ResponseHeaderFields Gate::Header(int64_t revision) const {
  return node_.Header(revision);
}

base::Nanos Gate::election_timeout() const {
  return node_.options().ElectionTimeout();
}

base::Nanos Gate::time_without_leader() const {
  return node_.service().time_without_leader();
}

bool Gate::AwaitsElection() const {
  return !node_.replica().has_leader() && !LacksLeader();
}

bool Gate::HasQuorum() const {
  return phase() == Phase::kServing && !LacksLeader() && node_.replica().QuorumReachable();
}

bool Gate::LacksLeader() const {
  return time_without_leader() >= kTimeoutsPerElection * election_timeout();
}

}  // namespace kvd::server
