// The one way from the services to the node. The gate knows who makes a request, and decides whether this
// member serves it: admission, permissions and the space quota. gRPC services, lock and election recipes,
// HTTP endpoints, the discovery service and automatic compaction all use it.
//
//   Caller caller;
//   const Error error = gate.Admit(call.context(), Gate::Learner::kRefuse, &caller);
//   if (error != Error::kOk) return Fail(call, error);
//   gate.Propose(caller, RequestField::kPut, call.request(), [call](ApplyOutcome&& outcome) { ... });
//
// Every operation names its caller, and checks its permission itself. While authentication is off, a caller is
// empty and a check costs one atomic load.
//
// Thread-safety: thread-safe. A callback runs on one of the node's executors, or on the caller's thread
// before the function returns. It must not block. Ownership: borrows the node, which outlives the gate.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "base/clock.h"
#include "common/errors/error.h"
#include "common/formats/service_phase.h"
#include "server/auth/auth_store.h"
#include "server/auth/jwt_tokens.h"
#include "server/gate/client_versions.h"
#include "server/gate/cluster_gate.h"
#include "server/gate/compaction_limit.h"
#include "server/gate/key_gate.h"
#include "server/gate/lease_gate.h"
#include "server/gate/local_token.h"
#include "server/gate/maintenance_gate.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/request_view.h"
#include "server/requests/requester.h"

namespace kvd::base {
class Executor;
}
namespace kvd::net {
class CallContext;
}

namespace kvd::server {

class NodeWithFeatures;
struct RateClaim;

struct GateOptions {
  // Clients without a token are the users that their certificates name (--client-cert-auth).
  bool users_by_certificate = false;
  JwtTokens* jwt = nullptr;  // borrowed; null: tokens are simple ones
  // If not 0, the gate considers a compaction after each `compact_after_bytes` that it has proposed. A timer would be too late
  // for a small quota. It keeps `keep_revisions`, or else the remembered number of revisions while space is short.
  int64_t keep_revisions = 0;
  uint64_t compact_after_bytes = 0;
  // Borrowed; may be null. Without such a number, it is offered a compaction at the same times.
  CompactionLimit* compaction_limit = nullptr;
};

class Gate {
 public:
  explicit Gate(NodeWithFeatures& node, GateOptions options = {});
  Gate(const Gate&) = delete;
  Gate& operator=(const Gate&) = delete;

  // --- Who makes a request, and whether this member serves it now. ---

  // As in ServiceState.
  using Phase = ServicePhase;
  Phase phase() const;
  void ObservePhase(std::function<void(Phase)> on_change);
  bool auth_in_doubt() const;
  // As HasUnappliedAuthChange (node/unapplied_auth.h). `done` runs on the consensus executor.
  void FindUnappliedAuthChange(std::function<void(bool found)> done) const;
  // What a call gets that this member does not serve in its phase.
  // As in ServiceState.
  bool leaves_clients_to_others() const;
  Error Refusal() const { return phase() == Phase::kOutOfService ? Error::kOutOfService : Error::kNoLeader; }
  // Whether every entry of the log is applied. The member then cannot have served newer data before its restart.
  bool HasAppliedWholeLog() const;

  // Whether a member that does not vote yet serves the call.
  enum class Learner { kRefuse, kServe };
  // Errors: kNotSupportedForLearner, kInvalidClientApiVersion, and kNoLeader for a call that asks for a leader
  // while LacksLeader.
  // An invalid token is no error here: the caller then has no permission for anything. `caller` is null for
  // reads, whose caller is looked up when they are made.
  Error Admit(const net::CallContext& call, Learner learner, Caller* caller,
              ClientVersions::Kind kind = ClientVersions::Kind::kUnary) const;
  // For requests that carry no gRPC metadata. Errors: kNotSupportedForLearner; Refusal() outside Phase::kServing.
  Error Admit(Learner learner) const;
  // Whether the client wants to be served only while there is a leader.
  static bool AsksForLeader(const net::CallContext& call);
  // Who makes the call: the user of its token ("token" or "authorization" in the metadata), else that of the
  // client's certificate. For a check that comes later than Admit, since users, roles and tokens may have
  // changed in between. This is the one place that refuses a token that has ended (decision 50).
  Caller CallerOf(const net::CallContext& call) const;
  // Whether the call has a token whose login or password this member has not applied yet. CallerOf knows it
  // after a LinearizableRead.
  bool MustAwaitLogin(const net::CallContext& call) const;
  // Gives the user a local token, or a recovery token (local_token.h). `random` is a text of letters.
  std::string NewLocalToken(std::string_view user, std::string_view random, bool for_recovery);
  // The caller of requests that the member makes by itself. It has every permission.
  Caller OwnIdentity() const;
  // Whether the caller is a user, or an administrator. The functions of cluster() and maintenance() check this
  // themselves.
  Error CheckUser(const Caller& caller) const;
  Error CheckAdmin(const Caller& caller) const;
  const AuthStore& auth() const;
  JwtTokens* jwt() const { return options_.jwt; }

  // --- Requests. ---

  // Puts a request into the log, in the name of the caller. A request without the permission has no effect, not
  // even on an alarm or a limit. This member may be behind, so it refuses that only after a LinearizableRead,
  // unless many bytes of such requests wait already. Every member checks the permission again when it applies
  // the entry (replica/permission.h). A write above the rate of a limit first waits for its turn. Errors:
  // kNoSpace, kRequestTooLarge, kTooManyRequests, kStopped, the kTimeout family, the errors of
  // WriteLimits::Admit and Wait, and every error of a permission check or of applying the entry.
  // With kCanceled, the requester has left before a leader had the request.
  void Propose(const Caller& caller, const RequestView& request, ApplyCallback done,
               Requester requester = {});
  void Propose(const Caller& caller, RequestField field, std::string_view request, ApplyCallback done,
               Requester requester = {}) {
    Propose(caller, RequestView::FromClient(field, request), std::move(done), requester);
  }
  // Calls `done` when this member has applied everything that the cluster had committed at the time of the
  // call. A read of the store after that is linearizable. Errors: the kTimeout family, kStopped.
  void LinearizableRead(absl::AnyInvocable<void(Error)> done);

  // What GateOptions::compaction_limit leaves of a compaction that the member plans by itself. Below 1: nothing.
  int64_t LimitCompaction(int64_t revision, bool is_offer) const;
  // Whether the quota or the volume is full, or soon will be.
  bool IsShortOfSpace() const;
  // SharedSettings::Remember, with the retention of GateOptions::compaction_limit; and SharedSettings::Recall.
  KeyRetention RememberRetention();
  void RecallRetention(const KeyRetention& saved);

  KeyGate& keys() { return keys_; }
  LeaseGate& leases() { return leases_; }
  ClusterGate& cluster() { return cluster_; }
  MaintenanceGate& maintenance() { return maintenance_; }

  // For reads that take too long for a connection's thread (KeyGate::IsLong).
  base::Executor& lists();
  // For short tasks that must run while the disk hangs.
  base::Executor& timers();

  // --- What responses say. ---

  ResponseHeaderFields Header(int64_t revision) const;

  // --- The leader. ---

  base::Nanos election_timeout() const;
  // How long this member has known no leader; 0 while it knows one.
  base::Nanos time_without_leader() const;
  // Whether the leader was lost so recently that an election may be under way.
  bool AwaitsElection() const;
  // Whether there is no leader, and the time for an election has passed.
  bool LacksLeader() const;
  // Whether requests can be expected to succeed: the member is ready, reaches a quorum, and does not lack a leader.
  bool HasQuorum() const;

  // For the metrics: the requests that Admit has seen.
  const ClientVersions& client_versions() const { return client_versions_; }

 private:
  Error CheckLearner(Learner learner) const;
  // Whether the call is about this member, which cannot catch up with its cluster now.
  bool IsJudgedAlone(const net::CallContext& call) const;
  // Whether the kind and the age of the token allow the call.
  bool Permits(const LocalToken& token, const net::CallContext& call) const;
  Caller CallerOfWebToken(const net::CallContext& call, std::string_view token) const;
  Error CheckBeforeLog(const Caller& caller, const RequestView& request) const;
  void ConfirmRefusal(const Caller& caller, const RequestView& request, ApplyCallback done,
                      Requester requester);
  void ProposePermitted(const Caller& caller, const RequestView& request, ApplyCallback done,
                        Requester requester, bool has_turn = false);
  void AwaitTurn(RateClaim claim, const Caller& caller, const RequestView& request, ApplyCallback done,
                 Requester requester);
  bool HasRoomFor(const RequestView& request) const;
  void CompactIfDue(size_t bytes);

  NodeWithFeatures& node_;
  const GateOptions options_;
  std::atomic<uint64_t> uncompacted_bytes_{0};
  std::atomic<uint64_t> unconfirmed_bytes_{0};  // of the requests that wait in ConfirmRefusal
  mutable ClientVersions client_versions_;
  KeyGate keys_;
  LeaseGate leases_;
  ClusterGate cluster_;
  MaintenanceGate maintenance_;
};

std::optional<std::string_view> TokenOf(const net::CallContext& call);

}  // namespace kvd::server
