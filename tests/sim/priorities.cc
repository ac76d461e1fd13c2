#include "priorities.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/features/preferred_leader/preferred_leader.h"

namespace kvd::sim {
namespace {

// The longest wait of TransferBackoff.
constexpr int kMostDelays = 30;

base::Nanos BetweenMoves(base::Random& random) {
  return std::chrono::milliseconds(random.Between(1000, 20'000));
}

}  // namespace

// No seed of regressions.md is among these, so those keep their schedules. The checks of arbitrary requests expect no
// change of leader without a fault.
Swarm WithPriorities(Swarm swarm) {
  if (swarm.seed % 7 >= 2 || swarm.arbitrary_requests) return swarm;
  base::Random random = base::Random(swarm.seed).Split("priorities");
  SimCluster::Options& cluster = swarm.cluster;
  for (size_t i = 0; i < cluster.members + cluster.spare; ++i) {
    cluster.priorities.push_back(static_cast<uint32_t>(random.Below(4)));
  }
  cluster.node.settings.leader_priority_delay = std::chrono::seconds(random.Between(1, 2));
  cluster.node.settings.move_leader_hold = std::chrono::seconds(4 * random.Below(3));
  if (random.Chance(0.2)) {
    // A leader outlasts the delay, and the other members often restart within it.
    swarm.spares_leader = true;
    swarm.kill_every = cluster.node.settings.leader_priority_delay / static_cast<int64_t>(cluster.members);
    swarm.down_for = std::chrono::milliseconds(50);
  }
  return swarm;
}

Priorities::Priorities(SimCluster& cluster, const Swarm& swarm, Verdict& verdict, Note note)
    : cluster_(cluster),
      swarm_(swarm),
      verdict_(verdict),
      note_(std::move(note)),
      random_(base::Random(swarm.seed).Split("moves of an operator")),
      began_(Now()),
      seen_(cluster.size()),
      next_move_(began_ + BetweenMoves(random_)) {
  if (!swarm.cluster.priorities.empty())
    note_(absl::StrCat("priorities ", absl::StrJoin(swarm.cluster.priorities, " ")));
}

base::Nanos Priorities::AtLeast(base::Nanos time) const {
  return std::chrono::duration_cast<base::Nanos>(time * (0.99 - swarm_.cluster.max_drift));
}

void Priorities::Check() {
  if (swarm_.cluster.priorities.empty()) return;
  for (size_t i = 0; i < seen_.size(); ++i) Observe(i);
  if (Now() < next_move_ || Now() - began_ >= swarm_.duration) return;
  next_move_ = Now() + BetweenMoves(random_);
  MoveLeader();
}

void Priorities::Observe(size_t member) {
  Seen& seen = seen_[member];
  if (seen.life != cluster_.life(member)) {
    const bool was_long = seen.runs && Now() - seen.started >= AtLeast(delay());
    seen = {.life = cluster_.life(member),
            .runs = cluster_.alive(member),
            .started = Now(),
            .long_life_ended = was_long ? Now() : seen.long_life_ended};
  }
  if (!cluster_.alive(member)) return;
  server::NodeWithFeatures& node = cluster_.node(member);
  if (node.replica().is_leader() && std::exchange(seen.term, node.term()) != node.term()) {
    seen.not_before = Now() + AtLeast(delay());
  }
  const server::PreferredLeader::State state = node.preferred_leader().state();
  if (std::exchange(seen.transfers, state.transfers) != state.transfers)
    OnTransfer(member, state.last_target);
}

void Priorities::OnTransfer(size_t leader, uint64_t target_id) {
  size_t target = 0;
  while (cluster_.id(target) != target_id) ++target;
  const std::string what =
      absl::StrCat("member ", leader, " hands over to member ", target, " for its priority");
  note_(what);
  const auto fail = [&](const char* why) { verdict_.Fail("priority", absl::StrCat(what, ", ", why)); };
  if (swarm_.cluster.priorities[target] <= swarm_.cluster.priorities[leader]) fail("which is not higher");
  if (Now() < seen_[leader].not_before) fail("but is new, has just tried that, or is to hold the leadership");
  seen_[leader].not_before = Now() + AtLeast(2 * delay());
  // The target may have been killed while its response was on the way, or while the leader was paused.
  const base::Nanos ended = seen_[target].long_life_ended;
  const base::Nanos in_transit = 2 * server::LeaderCandidacy::SilenceLimit(swarm_.election());
  const bool just_ended = ended > base::Nanos(0) && Now() - ended <= in_transit;
  if (Now() - seen_[target].started < AtLeast(delay()) && !just_ended) fail("which has just started");
  if (++transfers_ > 1 + (Now() - began_) / AtLeast(delay())) fail("which is once too often");
}

void Priorities::MoveLeader() {
  const std::optional<size_t> leader = cluster_.Leader();
  const size_t target = random_.Below(cluster_.size());
  if (!leader || !cluster_.alive(target)) return;
  note_(absl::StrCat("an operator moves the leadership from ", *leader, " to ", target));
  const uint64_t term = cluster_.node(*leader).term() + (target == *leader ? 0 : 1);
  auto done = [this, target, term, life = cluster_.life(target), asked = Now()](
                  Error error, std::optional<base::Nanos> hold) {
    Seen& seen = seen_[target];
    // The announcement expires if a paused leader takes long for the transfer.
    const bool in_time = Now() - asked < std::chrono::seconds(3);
    if (error != Error::kOk || !hold || !in_time || seen.life != life || seen.term != term) return;
    seen.not_before = std::max(seen.not_before, asked + AtLeast(*hold));
  };
  cluster_.node(*leader).preferred_leader().Move(cluster_.id(target), std::move(done));
}

bool Priorities::PreferredLeads() {
  const std::optional<size_t> leader = cluster_.Leader();
  if (!leader) return false;
  const std::shared_ptr<const server::ClusterView> view = cluster_.node(*leader).cluster().View();
  for (size_t i = 0; i < cluster_.size(); ++i) {
    const server::Member* member = view->Find(cluster_.id(i));
    if (member == nullptr || member->is_learner || !cluster_.alive(i)) continue;
    if (swarm_.cluster.priorities[i] > swarm_.cluster.priorities[*leader]) return false;
  }
  return true;
}

void Priorities::AwaitPreferred(base::Nanos budget, const Advance& advance) {
  if (swarm_.cluster.priorities.empty()) return;
  const base::Nanos waits = swarm_.cluster.node.settings.move_leader_hold + 2 * kMostDelays * delay();
  if (advance(budget + waits, [this] { return PreferredLeads(); })) return;
  std::string members;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.alive(i)) continue;
    absl::StrAppend(&members, "member ", i, " has priority ", swarm_.cluster.priorities[i], " ",
                    std::string(cluster_.node(i).preferred_leader().state().problem), "; ");
  }
  verdict_.Fail("priority",
                absl::StrCat("the preferred member does not lead: ", members, cluster_.Describe()));
}

}  // namespace kvd::sim
