#include "server/node/cluster/own_membership.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "membershippb/membership.pb.h"
#include "server/membership/read_replicas.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kPublishRetry = std::chrono::milliseconds(500);
// How long a removed member still answers the others (ETCD: stopWithDelay).
constexpr base::Nanos kRemovedLinger = std::chrono::seconds(1);
// A member that refuses this one is asked again at least this often.
constexpr base::Nanos kToldPause = std::chrono::seconds(30);
// A member that refuses this one says so ten times a second. After this time it may have got the right data.
constexpr base::Nanos kMismatchLifetime = std::chrono::seconds(3);

base::Nanos LingerOf(const OwnMembership::Options& options) {
  return std::max<base::Nanos>(kRemovedLinger, options.election_timeout);
}

void LogRemoval(uint64_t id) {
  KVD_LOG(kWarn, "the member has been permanently removed from the cluster",
          {"local-member-id", base::HexId(id)});
}

}  // namespace

OwnMembership::OwnMembership(Options options, Events events, const Cluster& members, PeerNetwork& network,
                             ClusterAccess& cluster, base::Executor& apply, base::Executor& background)
    : options_(std::move(options)),
      events_(std::move(events)),
      members_(members),
      network_(network),
      cluster_(cluster),
      apply_(apply),
      background_(background),
      apply_role_(apply),
      background_role_(background) {}

bool OwnMembership::CanPublish() const {
  background_role_.AssertHeld();
  return !ready() && !publishing_ && cluster_.has_leader();
}

void OwnMembership::Publish() {
  background_role_.AssertHeld();
  if (!CanPublish() || !options_.may_publish()) return;
  publishing_ = true;
  membershippb::ClusterMemberAttrSetRequest request;
  request.set_member_id(members_.local_id());
  request.mutable_member_attributes()->set_name(options_.name);
  for (const std::string& url : options_.client_urls)
    request.mutable_member_attributes()->add_client_urls(url);
  cluster_.Propose(RequestField::kClusterMemberAttrSet, request.SerializeAsString(), std::nullopt,
                   [this, attempt = ++attempts_](ApplyOutcome&& outcome) {
                     if (outcome.error == Error::kOk) {
                       BecomeReady();
                     } else if (outcome.error != Error::kStopped && !ready()) {
                       KVD_LOG(kWarn, "failed to publish local member to cluster through raft",
                               {"error", ErrorText(outcome.error)});
                       background_.PostAfter(kPublishRetry, [this, attempt] {
                         background_role_.AssertHeld();
                         if (attempt == attempts_) publishing_ = false;
                       });
                     }
                   });
}

// If the snapshot has the effect of the proposal, its entry never comes. Its time-out would cost a member that
// joins 7 seconds.
void OwnMembership::OnSnapshot() {
  background_.Post([this] {
    background_role_.AssertHeld();
    publishing_ = false;
    Publish();
  });
}

void OwnMembership::BecomeReady() {
  if (ready_.exchange(true)) return;
  KVD_LOG(kInfo, "published local member to cluster through raft",
          {"local-member-id", base::HexId(members_.local_id())},
          {"local-member-attributes", absl::StrCat("{Name:", options_.name, "}")},
          {"cluster-id", base::HexId(members_.cluster_id())});
  events_.on_ready();
}

void OwnMembership::OnMembership() {
  apply_role_.AssertHeld();
  const std::shared_ptr<const ClusterView> view = members_.View();
  is_learner_.store(view->IsLocalLearner(), std::memory_order_release);
  std::map<uint64_t, std::vector<std::string>> wanted;
  for (const auto& [id, member] : view->members) {
    if (id != view->local_id) wanted[id] = member.peer_urls;
  }
  for (const auto& [id, urls] : peers_) {
    if (!wanted.contains(id)) network_.RemovePeer(id);
  }
  for (const auto& [id, urls] : wanted) {
    auto known = peers_.find(id);
    if (known == peers_.end()) {
      network_.AddPeer(id, urls);
    } else if (known->second != urls) {
      network_.UpdatePeer(id, urls);
    }
  }
  peers_ = std::move(wanted);
}

// A leader that stops at once could leave members behind that do not know that its removal is committed, and
// that cannot elect another leader without its vote.
void OwnMembership::OnRemoved() {
  apply_role_.AssertHeld();
  if (std::exchange(removed_, true)) return;
  LogRemoval(members_.local_id());
  events_.on_leaving();
  background_.PostAfter(LingerOf(options_), [this] { events_.on_removed(); });
}

// A member that was removed while it was away learns it only from the answers of the others. But a single
// member can be wrong or hostile, and must not end the rest of the cluster. So most others must say so.
// The few may belong to another epoch, so the silence of the rest proves nothing.
void OwnMembership::OnToldRemoved(uint64_t by) {
  background_role_.AssertHeld();
  const std::shared_ptr<const ClusterView> view = WithoutOtherReplicas(members_.View());
  if (by == view->local_id || view->Find(by) == nullptr) return;
  const base::Nanos now = background_.clock().Monotonic();
  std::erase_if(told_removed_, [&](const auto& told) {
    return now > told.second + kToldPause || view->Find(told.first) == nullptr;
  });
  const bool first_time = told_removed_.insert_or_assign(by, now).second;

  const size_t others = view->members.size() - view->members.count(view->local_id);
  const auto recent = std::count_if(told_removed_.begin(), told_removed_.end(), [now](const auto& told) {
    return now <= told.second + kMismatchLifetime;
  });
  const bool most = static_cast<size_t>(recent) > others / 2;
  // A leader has a majority that follows it. If it is removed, it applies that itself or loses the majority.
  if (most && !cluster_.is_leader()) {
    if (ready()) return apply_.Post([this] { OnRemoved(); });
    // A restored member has the ID of an initial member, which the members that are not restored yet may have
    // removed. If it publishes itself meanwhile, it belongs to the new cluster.
    apply_.PostAfter(LingerOf(options_), [this] {
      apply_role_.AssertHeld();
      if (ready() || std::exchange(removed_, true)) return;
      LogRemoval(members_.local_id());
      background_.Post([this] { events_.on_removed(); });
    });
  } else if (first_time) {
    KVD_LOG(kWarn,
            "a member says that this one was removed from the cluster, but most others do not: compare what "
            "'kvctl member list' says at each member, and stop this one if it was removed",
            {"local-member-id", base::HexId(view->local_id)}, {"remote-peer-id", base::HexId(by)});
  }
}

// One member with a wrong data directory must not stop the others. So this member stops only if most members
// say that it belongs to another cluster. While another member is connected, they must be a majority of the voters.
void OwnMembership::OnClusterMismatch(uint64_t by) {
  background_role_.AssertHeld();
  const std::shared_ptr<const ClusterView> view = WithoutOtherReplicas(members_.View());
  // A cluster without a version has never had a leader. Its members may start one after the other on the
  // addresses of an older cluster that still runs.
  if (!view->version || cluster_.has_leader()) return;
  if (view->Find(by) == nullptr || !in_other_cluster_.insert(by).second) return;
  background_.PostAfter(kMismatchLifetime, [this, by] {
    background_role_.AssertHeld();
    in_other_cluster_.erase(by);
  });
  const size_t others = view->members.size() - view->members.count(view->local_id);
  bool connected = false;
  size_t voters = 0;
  size_t voters_against = 0;
  for (const auto& [id, member] : view->members) {
    connected |= id != view->local_id && network_.ActiveSince(id).has_value();
    if (member.is_learner) continue;
    ++voters;
    voters_against += in_other_cluster_.count(id);
  }
  const bool outvoted = connected ? voters_against > voters / 2 : in_other_cluster_.size() > others / 2;
  if (!outvoted || !events_.on_failed) return;
  events_.on_failed(absl::StrCat("the other members belong to another cluster than the data of this member (",
                                 base::HexId(view->cluster_id), "), which are those of member ",
                                 base::HexId(view->local_id),
                                 ": --data-dir is wrong, or it is left from an earlier cluster"));
}

}  // namespace kvd::server
