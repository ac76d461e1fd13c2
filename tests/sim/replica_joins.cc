#include "replica_joins.h"

#include <chrono>
#include <memory>

#include "absl/strings/str_cat.h"

namespace kvd::sim {

ReplicaJoins::ReplicaJoins(SimCluster& cluster, const Swarm& swarm, Verdict& verdict)
    : cluster_(cluster), verdict_(verdict), random_(base::Random(swarm.seed).Split("read replicas")) {
  for (size_t slot = cluster.size() - swarm.read_replicas; slot < cluster.size(); ++slot) {
    server::Member member = cluster.Joining(slot, /*learner=*/true);
    member.is_read_replica = slot % 2 == 0;
    cluster.SetReadReplica(slot, true);
    joiners_.push_back({.slot = slot, .member = member});
  }
}

void ReplicaJoins::Start() {
  if (!joiners_.empty()) Round();
}

void ReplicaJoins::Round() {
  for (Joiner& joiner : joiners_) {
    const size_t on = random_.Below(cluster_.size());
    if (cluster_.alive(on) && cluster_.id(joiner.slot) == joiner.member.id) Advance(joiner, on);
  }
  cluster_.wire().PostAfter(std::chrono::milliseconds(100), [this] { Round(); });
}

void ReplicaJoins::Advance(Joiner& joiner, size_t on) {
  const auto ignore = [](Error, const std::vector<server::Member>&) {};
  server::Node& node = cluster_.node(on);
  const std::shared_ptr<const server::ClusterView> view = node.cluster().View();
  const server::Member* known = view->Find(joiner.member.id);
  if (known == nullptr) {
    const bool wanted = !stopped_ && !cluster_.booted(joiner.slot) && node.replica().has_leader();
    if (wanted && random_.Chance(0.5)) node.members().Add(joiner.member, ignore);
  } else if (!cluster_.booted(joiner.slot)) {
    const absl::Status started = cluster_.BootJoined(joiner.slot, view->Members());
    if (!started.ok()) verdict_.Fail("restart", absl::StrCat("a read replica: ", started.ToString()));
    joiner.first_life = cluster_.life(joiner.slot);
  } else if (!known->is_read_replica && CannotAsk(joiner, node)) {
    // A real member has asked before its first start.
    node.members().MakeReadReplica(joiner.member.id, ignore);
  }
}

// The member asks only a leader that it knows. After a restart without data it knows none, and a leader may have joined
// after it.
bool ReplicaJoins::CannotAsk(const Joiner& joiner, server::Node& other) {
  if (cluster_.life(joiner.slot) != joiner.first_life) return true;
  return other.replica().is_leader() && cluster_.alive(joiner.slot) &&
         cluster_.node(joiner.slot).cluster().View()->Find(other.member_id()) == nullptr;
}

void ReplicaJoins::CheckRoles() {
  for (const Joiner& joiner : joiners_) {
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.alive(i)) continue;
      const std::shared_ptr<const server::ClusterView> view = cluster_.node(i).cluster().View();
      const server::Member* known = view->Find(joiner.member.id);
      if (known == nullptr || known->is_learner) continue;
      verdict_.Fail("read replica",
                    absl::StrCat("member ", i, " counts the read replica ", joiner.slot, " as a voter"));
    }
  }
}

}  // namespace kvd::sim
