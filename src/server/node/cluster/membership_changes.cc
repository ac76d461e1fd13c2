#include "server/node/cluster/membership_changes.h"

#include <algorithm>
#include <atomic>
#include <charconv>
#include <memory>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "base/strings.h"
#include "server/membership/read_replicas.h"
#include "server/membership/second_voter.h"
#include "server/node/cluster/read_replica_support.h"
#include "server/node/handover/handover.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

// A learner is ready once it holds this share of the leader's log (ETCD: readyPercentThreshold).
constexpr double kLearnerReady = 0.9;
constexpr base::Nanos kPromoteTimeout = std::chrono::seconds(5);
// A member counts as connected once it has been reachable for this time (ETCD: HealthInterval).
constexpr base::Nanos kSettled = std::chrono::seconds(5);
constexpr base::Nanos kLeaderPoll = std::chrono::milliseconds(20);
constexpr base::Nanos kPromotionInterval = std::chrono::seconds(1);
constexpr base::Nanos kRepetitionPause = std::chrono::milliseconds(500);

size_t QuorumOf(size_t voters) {
  return voters / 2 + 1;
}

size_t Voters(const ClusterView& view) {
  return static_cast<size_t>(std::count_if(view.members.begin(), view.members.end(),
                                           [](const auto& entry) { return !entry.second.is_learner; }));
}

// Why a learner cannot become a voter yet; empty if it can.
std::string NotReady(const Member& learner, uint64_t leader, const raft::Status& status) {
  raft::Index leader_match = 0;
  raft::Index match = 0;
  for (const raft::PeerStatus& peer : status.peers) {
    if (peer.id == leader) leader_match = peer.match;
    if (peer.id == learner.id) match = peer.match;
  }
  if (match > 0 && static_cast<double>(match) >= kLearnerReady * static_cast<double>(leader_match)) return "";
  if (match == 0) {
    return base::StrCat(
        "member ", base::HexId(learner.id),
        learner.IsStarted() ? " has not been heard of by this leader yet" : " has not started");
  }
  return base::StrCat("member ", base::HexId(learner.id), " is behind by ", leader_match - match, " entries");
}

PeerAnswer PromoteAnswer(Error error, const std::vector<Member>& members) {
  switch (error) {
    case Error::kOk:
      return {200, MembersToJson(members)};
    case Error::kMemberNotFound:
      return {404, std::string(ErrorText(error))};
    case Error::kMemberNotLearner:
    case Error::kMemberIsReadReplica:
    case Error::kLearnerNotReady:
      return {412, std::string(ErrorText(error))};
    default:
      return {500, std::string(ErrorText(error))};
  }
}

}  // namespace

MembershipChanges::MembershipChanges(const Options& options, const Cluster& members, Replica& replica,
                                     const PeerNetwork& network, ClusterAccess& cluster, Handover& handover,
                                     base::Executor& consensus, base::Executor& background)
    : options_(options),
      members_(members),
      replica_(replica),
      network_(network),
      cluster_(cluster),
      handover_(handover),
      consensus_(consensus),
      departure_(members, cluster, consensus, options.request_timeout),
      background_role_(background) {}

// --- Checks of --strict-reconfig-check: the cluster must keep a quorum after the change. ---

Error MembershipChanges::Check(raft::ConfChangeType type, uint64_t id,
                               const ConfChangeContext& context) const {
  if (type == raft::ConfChangeType::kRemoveNode) return CheckRemove(id);
  if (type == raft::ConfChangeType::kUpdateNode) return Error::kOk;
  return context.is_promote ? CheckPromote(id) : CheckAdd(context.member);
}

// The voters that have been reachable for this time, and this member.
size_t MembershipChanges::ConnectedVoters(const ClusterView& view, base::Nanos time) const {
  size_t connected = 0;
  for (const auto& [id, member] : view.members) {
    if (member.is_learner) continue;
    const std::optional<base::Nanos> since = network_.ActiveSince(id);
    if (id == replica_.member_id() || (since && Now() - *since >= time)) ++connected;
  }
  return connected;
}

// ETCD: mayAddMember. The new member counts as one that is down. A read replica is never part of a quorum.
Error MembershipChanges::CheckAdd(const Member& member) const {
  if (!options_.strict_reconfig_check || member.is_read_replica) return Error::kOk;
  if (!member.is_learner) {
    if (Error error = members_.CheckAddVoter(); error != Error::kOk) return error;
  }
  const std::shared_ptr<const ClusterView> view = members_.View();
  const size_t voters = Voters(*view);
  if (voters <= 1 || ConnectedVoters(*view, kSettled) >= QuorumOf(voters + 1)) return Error::kOk;
  KVD_LOG(kWarn, "rejecting member add; too few members have been connected for long enough",
          {"connected", ConnectedVoters(*view, kSettled)}, {"quorum", QuorumOf(voters + 1)});
  return Error::kUnhealthy;
}

// ETCD: mayRemoveMember. A member that is down can be removed, except the last voter.
Error MembershipChanges::CheckRemove(uint64_t id) const {
  const std::shared_ptr<const ClusterView> view = members_.View();
  const Member* member = view->Find(id);
  if (member == nullptr || member->is_learner) return Error::kOk;
  if (KVD_MUTANT("last_voter_removed")) return Error::kOk;
  if (Voters(*view) == 1) {
    KVD_LOG(kWarn, "rejecting member remove; it is the last voting member", {"member-id", base::HexId(id)});
    return Error::kMemberNotEnoughStarted;
  }
  if (!options_.strict_reconfig_check) return Error::kOk;
  if (Error error = members_.CheckRemove(id); error != Error::kOk) return error;
  const size_t quorum = QuorumOf(Voters(*view) - 1);
  if (id != replica_.member_id() && !network_.ActiveSince(id)) {
    // A member with a wrong peer URL seems to be down, and can still be part of the leader's quorum.
    if (!cluster_.has_leader() || ConnectedVoters(*view, base::Nanos::min()) >= quorum) return Error::kOk;
  } else if (ConnectedVoters(*view, kSettled) - 1 >= quorum) {
    return Error::kOk;
  }
  KVD_LOG(kWarn, "rejecting member remove; too few members have been connected for long enough",
          {"connected", ConnectedVoters(*view, kSettled)}, {"voters", Voters(*view)});
  return Error::kUnhealthy;
}

Error MembershipChanges::CheckPromote(uint64_t id) const {
  if (IsReadReplica(*members_.View(), id) && !KVD_MUTANT("read_replica_promoted"))
    return Error::kMemberIsReadReplica;
  return options_.strict_reconfig_check ? members_.CheckPromote(id) : Error::kOk;
}

// --- Changes. ---

void MembershipChanges::Propose(raft::ConfChangeType type, uint64_t id, const ConfChangeContext& context,
                                Callback done) {
  raft::ConfChange change;
  change.type = type;
  change.node = id;
  if (type != raft::ConfChangeType::kRemoveNode) change.context = ConfChangeContextToJson(context);
  replica_.ProposeConfChange(
      std::move(change), [this, type, id, context] { return Check(type, id, context); },
      [this, done = std::move(done)](ApplyOutcome&& outcome) mutable {
        done(outcome.error, members_.View()->Members());
      });
}

struct MembershipChanges::Repetition {
  explicit Repetition(Callback callback) : done(std::move(callback)) {}
  Callback done;
  std::atomic<bool> finished{false};
};

// A leader drops a forwarded change while another one is under way, and read replicas join and leave several at a
// time. Their additions and removals do not depend on other changes, and a second copy has no effect.
void MembershipChanges::ProposeUntilDone(raft::ConfChangeType type, uint64_t id,
                                         const ConfChangeContext& context,
                                         const std::shared_ptr<Repetition>& repetition) {
  if (repetition->finished) return;
  Propose(type, id, context, [repetition](Error error, std::vector<Member> members) {
    if (!repetition->finished.exchange(true)) repetition->done(error, std::move(members));
  });
  if (replica_.stopped()) return;
  consensus_.PostAfter(kRepetitionPause, [this, type, id, context, repetition] {
    ProposeUntilDone(type, id, context, repetition);
  });
}

// An ID is a hash of the URLs and of the time in seconds. Two members with the same URLs may be added within
// a second.
uint64_t MembershipChanges::NewMemberId(const std::vector<std::string>& peer_urls) const {
  int64_t seconds = std::chrono::duration_cast<std::chrono::seconds>(consensus_.clock().Wall()).count();
  const std::shared_ptr<const ClusterView> view = members_.View();
  for (;; ++seconds) {
    const uint64_t id = MarkIfSecondVoter(*view, RuntimeMemberId(peer_urls, seconds));
    if (!view->removed.contains(id) && !view->members.contains(id)) return id;
  }
}

void MembershipChanges::CheckSecondVoter() {
  // After a restart, the entry in which the voter has published itself may wait to be applied again.
  const bool up_to_date =
      replica_.is_leader() || replica_.applier().applied_index() >= replica_.state().commit;
  replica_.driver().ExpectSecondVoter(up_to_date ? UnstartedSecondVoter(*members_.View()) : raft::kNoNode);
}

void MembershipChanges::Add(const Member& member, Callback done) {
  if (Error refused = CheckAdd(member); refused != Error::kOk) return done(refused, {});
  if (member.is_read_replica || (member.is_learner && CountReadReplicas(*members_.View()) > 0)) {
    return AddBesideReadReplicas(member, std::move(done));
  }
  Propose(member.is_learner ? raft::ConfChangeType::kAddLearnerNode : raft::ConfChangeType::kAddNode,
          member.id, {member, false}, std::move(done));
}

void MembershipChanges::AddBesideReadReplicas(const Member& member, Callback done) {
  CheckReadReplicaSupport(
      *members_.View(), cluster_, [this, member, done = std::move(done)](Error support) mutable {
        constexpr raft::ConfChangeType kType = raft::ConfChangeType::kAddLearnerNode;
        ConfChangeContext context{.member = member};
        if (member.is_read_replica) {
          if (support != Error::kOk) return done(support, {});
          return ProposeUntilDone(kType, member.id, context, std::make_shared<Repetition>(std::move(done)));
        }
        if (support == Error::kOk)
          context.uncounted_learners = static_cast<int64_t>(CountReadReplicas(*members_.View()));
        Propose(kType, member.id, context, std::move(done));
      });
}

void MembershipChanges::MakeReadReplica(uint64_t id, Callback done) {
  const std::shared_ptr<const ClusterView> view = members_.View();
  const Member* known = view->Find(id);
  if (known == nullptr) return done(Error::kMemberNotFound, {});
  if (!known->is_learner) return done(Error::kMemberNotLearner, {});
  if (known->is_read_replica) return done(Error::kOk, view->Members());
  ConfChangeContext context{.member = *known};
  context.member.is_read_replica = true;
  // A promotion may come first in the log.
  Callback confirm = [this, id, done = std::move(done)](Error error, std::vector<Member> members) mutable {
    const bool in_vain = error == Error::kOk && !IsReadReplica(*members_.View(), id);
    done(in_vain ? Error::kMemberNotLearner : error, std::move(members));
  };
  CheckReadReplicaSupport(
      *view, cluster_, [this, context, confirm = std::move(confirm)](Error support) mutable {
        if (support != Error::kOk) return confirm(support, {});
        Propose(raft::ConfChangeType::kUpdateNode, context.member.id, context, std::move(confirm));
      });
}

void MembershipChanges::Remove(uint64_t id, Callback done) {
  if (Error refused = CheckRemove(id); refused != Error::kOk) return done(refused, {});
  if (!MayHaveClients(id)) return RemoveWithoutClients(id, std::move(done));
  // Without a quorum the removal fails, and the member should not lose its clients for that.
  replica_.driver().ReadIndex([this, id, done = std::move(done)](Error quorum, raft::Index) mutable {
    if (quorum != Error::kOk) return done(quorum, {});
    const Departure::Attempt attempt = departure_.NewAttempt(id);
    Callback end = [this, attempt, done = std::move(done)](Error error, std::vector<Member> members) mutable {
      if (error == Error::kOk || replica_.stopped()) return done(error, std::move(members));
      departure_.Cancel(attempt, [error, done = std::move(done)]() mutable { done(error, {}); });
    };
    departure_.Announce(
        attempt, [this, id, end = std::move(end)]() mutable { RemoveWithoutClients(id, std::move(end)); });
  });
}

// Read replicas have no connection to one another.
bool MembershipChanges::MayHaveClients(uint64_t id) const {
  const std::shared_ptr<const ClusterView> view = members_.View();
  return view->Find(id) != nullptr && (id == view->local_id || network_.ActiveSince(id) ||
                                       (IsReadReplica(*view, id) && IsReadReplica(*view, view->local_id)));
}

void MembershipChanges::RemoveWithoutClients(uint64_t id, Callback done) {
  if (IsReadReplica(*members_.View(), id)) {
    return ProposeUntilDone(raft::ConfChangeType::kRemoveNode, id, {},
                            std::make_shared<Repetition>(std::move(done)));
  }
  if (id != replica_.driver().leader()) {
    return Propose(raft::ConfChangeType::kRemoveNode, id, {}, std::move(done));
  }
  KVD_LOG(kInfo, "the leader is to be removed; it hands over first", {"leader", base::HexId(id)});
  handover_.Replace(id, [this, id, done = std::move(done)](bool ok) mutable {
    RemoveLeader(id, ok ? Now() + options_.election_timeout : Now(), std::move(done));
  });
}

// Waits until another member leads, but not beyond the deadline: a leader can be removed as well.
void MembershipChanges::RemoveLeader(uint64_t id, base::Nanos deadline, Callback done) {
  const raft::NodeId leader = replica_.driver().leader();
  const bool handed_over = leader != id && leader != raft::kNoNode;
  // The new leader sends nothing more until this member has acknowledged its first entry, and nothing after the
  // removal. So this member would not learn that its request has succeeded.
  const bool follows =
      id != replica_.member_id() || replica_.applier().applied_term() == replica_.driver().term();
  if ((handed_over && follows) || Now() >= deadline || replica_.stopped()) {
    return Propose(raft::ConfChangeType::kRemoveNode, id, {}, std::move(done));
  }
  consensus_.PostAfter(kLeaderPoll, [this, id, deadline, done = std::move(done)]() mutable {
    RemoveLeader(id, deadline, std::move(done));
  });
}

void MembershipChanges::Update(uint64_t id, std::vector<std::string> peer_urls, Callback done) {
  const std::shared_ptr<const ClusterView> view = members_.View();
  const Member* known = view->Find(id);
  if (known == nullptr) return done(Error::kMemberNotFound, {});
  ConfChangeContext context;
  context.member.id = id;
  context.member.peer_urls = std::move(peer_urls);
  context.member.is_learner = known->is_learner;
  Propose(raft::ConfChangeType::kUpdateNode, id, context, std::move(done));
}

// --- Learners that become voters. ---

void MembershipChanges::Promote(uint64_t id, Callback done, std::string_view token) {
  if (cluster_.is_leader()) return PromoteAsLeader(id, std::move(done));
  // The leader may be of a version without read replicas.
  if (IsReadReplica(*members_.View(), id)) return done(Error::kMemberIsReadReplica, {});
  PeerRequest request{
      "POST", std::string(peer_path::kPromote) + std::to_string(id), {}, kPromoteTimeout, std::string(token)};
  cluster_.AskLeader(std::move(request),
                     [this, done = std::move(done)](absl::StatusOr<PeerAnswer> answer) mutable {
                       if (absl::IsNotFound(answer.status())) return done(Error::kNoLeader, {});
                       if (!answer.ok()) return done(Error::kTimeout, {});
                       if (answer->status == 200) return done(Error::kOk, members_.View()->Members());
                       done(ErrorFromText(answer->body), {});
                     });
}

void MembershipChanges::ServePromote(const PeerRequest& request, PeerReceiver::Respond respond) {
  const std::string_view digits = std::string_view(request.path).substr(peer_path::kPromote.size());
  uint64_t id = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), id);
  if (request.method != "POST" || error != std::errc() || end != digits.data() + digits.size()) {
    return respond({request.method != "POST" ? 405 : 400, "not the decimal ID of a member\n"});
  }
  if (!cluster_.is_leader()) return respond({500, std::string(ErrorText(Error::kNotLeader))});
  PromoteAsLeader(id,
                  [respond = std::move(respond)](Error result, const std::vector<Member>& members) mutable {
                    respond(PromoteAnswer(result, members));
                  });
}

// A faster member may have applied the addition of the learner before this one, and answered the client.
void MembershipChanges::PromoteAsLeader(uint64_t id, Callback done) {
  replica_.TryCatchUp([this, id, done = std::move(done)]() mutable {
    PromoteIfReady(id, [this, id, done = std::move(done)](Error error, const std::string& why,
                                                          std::vector<Member> members) mutable {
      // Clients compare the text of the error with etcd's, so the reason goes to the log only.
      if (error == Error::kLearnerNotReady) {
        KVD_LOG(kWarn, "rejecting the promotion of a learner that is not in sync",
                {"member-id", base::HexId(id)}, {"reason", why});
      }
      if (error == Error::kOk) {
        promotions_.Add();
      } else {
        failed_promotions_.With({ErrorText(error)}).Add();
      }
      done(error, std::move(members));
    });
  });
}

void MembershipChanges::PromoteIfReady(uint64_t id, PromoteCallback done) {
  const std::shared_ptr<const ClusterView> view = members_.View();
  const Member* member = view->Find(id);
  if (member == nullptr) return done(Error::kMemberNotFound, {}, {});
  if (!member->is_learner) return done(Error::kMemberNotLearner, {}, {});
  if (member->is_read_replica && !KVD_MUTANT("read_replica_promoted"))
    return done(Error::kMemberIsReadReplica, {}, {});
  replica_.driver().GetStatus(
      [this, learner = *member, done = std::move(done)](const raft::Status& status) mutable {
        std::string why = NotReady(learner, replica_.member_id(), status);
        // A learner that has stopped keeps its place in the log, and as a voter it could cost the quorum.
        if (why.empty() && options_.strict_reconfig_check && !network_.ActiveSince(learner.id))
          why = base::StrCat("member ", base::HexId(learner.id), " is not connected");
        if (!why.empty()) return done(Error::kLearnerNotReady, std::move(why), {});
        if (Error refused = CheckPromote(learner.id); refused != Error::kOk) return done(refused, {}, {});
        ConfChangeContext context;
        context.member.id = learner.id;
        context.member.peer_urls = learner.peer_urls;
        context.is_promote = true;
        Propose(raft::ConfChangeType::kAddNode, learner.id, context,
                [done = std::move(done)](Error error, std::vector<Member> members) mutable {
                  done(error, {}, std::move(members));
                });
      });
}

void MembershipChanges::PromoteLearners() {
  background_role_.AssertHeld();
  if (!options_.auto_promote_learners || !cluster_.is_leader() || Now() < next_promotion_) return;
  next_promotion_ = Now() + kPromotionInterval;
  for (const Member& member : members_.View()->Members()) {
    if (!member.is_learner || !member.IsStarted()) continue;
    PromoteIfReady(member.id, [id = member.id](Error error, const std::string&, const std::vector<Member>&) {
      if (error != Error::kOk) return;
      KVD_LOG(kInfo, "a learner has caught up and votes now", {"member-id", base::HexId(id)});
    });
  }
}

}  // namespace kvd::server
