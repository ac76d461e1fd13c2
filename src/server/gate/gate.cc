#include "server/gate/gate.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/lent_thread.h"
#include "base/protobuf_wire.h"
#include "base/utf8.h"
#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/node/node.h"
#include "server/node/unapplied_auth.h"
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

// What a lease adds to the database, for the quota (ETCD: server/etcdserver/quota.go, leaseOverhead).
constexpr uint64_t kLeaseBytes = 64;

// What the request adds to the database, in bytes; 0 for one that cannot be read, which is refused later.
uint64_t GrowthOf(const RequestView& request) {
  if (request.put() != nullptr) return CostOf(*request.put());
  if (request.txn() != nullptr) return CostOf(*request.txn());
  return request.field() == RequestField::kLeaseGrant ? kLeaseBytes : 0;
}

bool IsAboutMember(const net::CallContext& call) {
  const ApiMethod* const row = FindApiMethod(call.method());
  return (row != nullptr && row->access.without_quorum) ||
         call.method() == "/etcdserverpb.Cluster/MemberList";
}

}  // namespace

std::optional<std::string_view> TokenOf(const net::CallContext& call) {
  std::optional<std::string_view> token = call.metadata(kToken);
  if (!token) token = call.metadata(kAuthorization);
  if (token && token->starts_with(kBearer)) token->remove_prefix(kBearer.size());
  return token;
}

Gate::Gate(Node& node, GateOptions options)
    : node_(node),
      options_(options),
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
    report(HasUnappliedAuthChange(node_, log));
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
  if (lacks_leader && (AsksForLeader(call) ||
                       (TokenOf(call).value_or("").starts_with(kRecoveryToken) && !IsAboutMember(call))))
    return Error::kNoLeader;
  if (caller != nullptr) *caller = CallerOf(call);
  return Error::kOk;
}

bool Gate::AsksForLeader(const net::CallContext& call) {
  const std::optional<std::string_view> require = call.metadata(kRequireLeader);
  return require && *require == "true";
}

bool Gate::MustAwaitLogin(const net::CallContext& call) const {
  if (!node_.auth().enabled() || options_.jwt != nullptr) return false;
  const std::optional<std::string_view> token = TokenOf(call);
  const std::optional<uint64_t> login = token ? SimpleTokens::IndexOf(*token) : std::nullopt;
  return login && *login > static_cast<uint64_t>(node_.replica().applier().applied_index()) &&
         !(LacksLeader() && IsAboutMember(call));
}

Caller Gate::CallerOf(const net::CallContext& call) const {
  const AuthStore& auth = node_.auth();
  if (!auth.enabled()) return {};
  // Read before the token: if the user is deleted in between, this revision is old.
  Caller caller{.user = {}, .auth_revision = auth.revision()};
  if (const std::optional<std::string_view> token = TokenOf(call)) {
    const bool is_for_recovery = token->starts_with(kRecoveryToken);
    if (is_for_recovery && !(LacksLeader() && IsAboutMember(call)))
      return {.refused = Error::kInvalidAuthToken};
    if (options_.jwt != nullptr && !is_for_recovery) return options_.jwt->Find(*token);
    const base::Nanos now = node_.background().clock().Monotonic();
    if (!auth.tokens().Find(*token, now, &caller.user)) caller.refused = Error::kInvalidAuthToken;
    return caller;
  }
  if (options_.users_by_certificate) caller.user = std::string(call.certificate_name());
  return caller.user.empty() ? Caller() : caller;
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

Error Gate::CheckBeforeLog(const Caller& caller, const RequestView& request) const {
  if (!node_.auth().enabled()) return Error::kOk;
  switch (request.field()) {
    case RequestField::kLeaseGrant:
    case RequestField::kLeaseRevoke:
      return CheckUser(caller);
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
      return caller.refused;
  }
}

bool Gate::HasRoomFor(const RequestView& request) const {
  const uint64_t growth = GrowthOf(request);
  return growth == 0 || !node_.space().WouldExceed(growth);
}

void Gate::CompactIfDue(size_t bytes) {
  constexpr size_t kRecordBytes = 64;
  if ((uncompacted_bytes_ += bytes + kRecordBytes) < options_.compact_after_bytes) return;
  uncompacted_bytes_ = 0;
  const int64_t revision = node_.store().current_revision() - options_.keep_revisions;
  std::string request;
  base::AppendInt64Field(request, 1, revision);
  if (revision > 0) Propose(OwnIdentity(), RequestField::kCompaction, request, [](ApplyOutcome&&) {});
}

void Gate::Propose(const Caller& caller, const RequestView& request, ApplyCallback done) {
  if (options_.keep_revisions > 0 && request.field() != RequestField::kCompaction)
    CompactIfDue(request.bytes().size());
  Error refused = Error::kOk;
  if (!HasRoomFor(request)) {
    node_.space().RaiseAlarm();
    refused = Error::kNoSpace;
  } else {
    refused = CheckBeforeLog(caller, request);
    if (refused == Error::kOk) refused = node_.limits().Admit(caller, request, &done);
  }
  if (refused != Error::kOk) {
    ApplyOutcome outcome;
    outcome.error = refused;
    outcome.revision = node_.store().current_revision();
    return done(std::move(outcome));
  }
  // The store may wait for disk space, and the program that lends its thread may be the one that frees it.
  if (node_.space().disk_nearly_full()) base::LentThread::Decline();
  node_.replica().Propose(request, caller, std::move(done));
}

void Gate::LinearizableRead(absl::AnyInvocable<void(Error)> done) {
  node_.replica().LinearizableRead(std::move(done));
}

base::Executor& Gate::timers() {
  return node_.consensus();
}

base::Executor& Gate::lists() {
  return node_.lists();
}

ResponseHeaderFields Gate::Header(int64_t revision) const {
  return node_.Header(revision);
}

base::Nanos Gate::election_timeout() const {
  return node_.options().ElectionTimeout();
}

base::Nanos Gate::time_without_leader() const {
  return node_.time_without_leader();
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
