#include "operator/read_replicas.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/membership/initial_members.h"

namespace kvd::sim {
namespace {

constexpr base::Nanos kReplicaPatience = std::chrono::seconds(60);

}  // namespace

ReadReplicas::ReadReplicas(Fleet& fleet, Clients& clients, size_t count)
    : fleet_(fleet), world_(fleet.world()), clients_(clients), random_(world_.RandomFor("read replicas")) {
  for (size_t i = 0; i < count; ++i) {
    Machine& replica = replicas_.emplace_back(fleet.surroundings(), fleet.machines().size() + i);
    replica.flags.url = fleet.NewUrl();
    replica.flags.read_replica = true;
    replica.care.held = replica.care.to_recover = true;
  }
}

void ReadReplicas::Pass() {
  for (Machine& replica : replicas_) Tend(replica);
  if (replicas_.empty() || world_.Now() < next_) return;
  next_ = world_.Now() + UpTo(std::chrono::milliseconds(500), random_);
  Machine& replica = replicas_[random_.Below(replicas_.size())];
  CheckIsNoVoter(replica);
  if (settling_ || replica.care.held || !random_.Chance(0.1)) {
    clients_.LinearizableRead(replica);
  } else {
    random_.Chance(0.5) ? replica.Kill() : replica.LosePower();
    replica.care.down_until = world_.Now() + UpTo(std::chrono::seconds(2), random_);
  }
}

void ReadReplicas::Tend(Machine& replica) {
  Machine::Care& care = replica.care;
  if (const std::optional<Machine::Exit> exit = replica.Reap()) {
    care.down_until = world_.Now() + std::chrono::milliseconds(700);
    // A step marks the voters as suspects before it begins another epoch.
    const bool upheaval =
        fleet_.wanted() != choice_ || std::any_of(fleet_.machines().begin(), fleet_.machines().end(),
                                                  [](const Machine& voter) { return voter.care.suspect; });
    if (!care.suspect && !upheaval) {
      world_.verdict().Fail("false alarm", absl::StrCat(replica.name(), " exits: ", exit->end.why.message()));
    }
    care.held = true;
    care.to_recover = replica.flags.read_replica;
  }
  if (!replica.has_process() && !care.held && world_.Now() >= care.down_until) replica.Start();
}

void ReadReplicas::CheckIsNoVoter(const Machine& replica) {
  for (const Machine& voter : fleet_.machines()) {
    if (voter.node() == nullptr) continue;
    const std::shared_ptr<const server::ClusterView> view = voter.node()->cluster().View();
    const server::Member* member = server::FindByPeerUrls(*view, {replica.flags.url});
    if (member == nullptr || member->is_learner) continue;
    world_.verdict().Fail("read replica",
                          absl::StrCat(voter.name(), " counts ", replica.name(), " as a voter"));
  }
}

void ReadReplicas::Disturb() {
  if (replicas_.empty()) return;
  Machine& replica = replicas_[random_.Below(replicas_.size())];
  switch (random_.Below(4)) {
    case 0:
      return StartWithoutFlag(replica);
    case 1:
      world_.Note(absl::StrCat(replica.name(), " loses its disk"));
      replica.Kill();
      replica.ReplaceDisk(std::make_unique<MachineDisk>());
      // Under state `auto` it replaces its entry by itself, in whichever epoch it finds.
      replica.care = {.held = !fleet_.is_auto(), .suspect = true, .to_recover = true};
      return;
    case 2:
      world_.Note(absl::StrCat(replica.name(), " is removed"));
      replica.care = {.suspect = true, .to_recover = true};
      if (server::Node* node = replica.serving()) {
        node->members().Remove(node->member_id(), [](Error, const std::vector<server::Member>&) {});
      }
      return;
    default:
      return;
  }
}

void ReadReplicas::StartWithoutFlag(Machine& replica) {
  world_.Note(absl::StrCat(replica.name(), " starts without its flag"));
  replica.Kill();
  replica.care = {.held = true, .suspect = true};
  replica.flags.read_replica = false;
  replica.Start();
  if (!world_.RunUntil([&] { return !replica.has_process(); }, kReplicaPatience)) {
    world_.verdict().Fail("read replica", absl::StrCat(replica.name(), " runs without its flag"));
  }
  replica.flags.read_replica = true;
  replica.Trust();
}

void ReadReplicas::SetEntry(const Machine& replica, bool present) {
  base::Nanos next_try{0};
  const bool done = world_.RunUntil(
      [&] {
        size_t right = 0;
        for (const Machine& voter : fleet_.machines()) {
          server::Node* node = voter.serving();
          if (node == nullptr) continue;
          const std::shared_ptr<const server::ClusterView> view = node->cluster().View();
          const server::Member* entry = server::FindByPeerUrls(*view, {replica.flags.url});
          right += (entry != nullptr) == present ? 1 : 0;
          if ((entry != nullptr) == present || world_.Now() < next_try) continue;
          next_try = world_.Now() + std::chrono::seconds(2);
          const auto ignore = [](Error, const std::vector<server::Member>&) {};
          if (entry != nullptr) {
            node->members().Remove(entry->id, ignore);
            continue;
          }
          server::Member member;
          member.peer_urls = {replica.flags.url};
          member.id = node->members().NewMemberId(member.peer_urls);
          member.is_learner = true;
          member.is_read_replica = random_.Chance(0.5);
          node->members().Add(member, ignore);
        }
        return right == fleet_.machines().size();
      },
      kReplicaPatience);
  if (!done)
    world_.verdict().Fail("liveness", absl::StrCat("the entry of ", replica.name(), ": ", fleet_.Describe()));
}

void ReadReplicas::Join(Machine& replica) {
  replica.Kill();
  replica.care = {.held = true};
  replica.ReplaceDisk(std::make_unique<MachineDisk>());
  fleet_.SetInitialMemberFlags(replica, fleet_.machines().front().flags.token);
  if (!fleet_.is_auto()) {
    SetEntry(replica, false);
    SetEntry(replica, true);
    replica.flags.state = server::ClusterState::kExisting;
    absl::StrAppend(&replica.flags.initial_cluster, ",", replica.name(), "=", replica.flags.url);
  }
  replica.Trust();
}

void ReadReplicas::Settle() {
  settling_ = true;
  for (Machine& replica : replicas_) {
    if (choice_ == fleet_.wanted()) break;
    replica.Kill();
    replica.care = {.held = true, .to_recover = true};
  }
  choice_ = fleet_.wanted();
  for (Machine& replica : replicas_) {
    if (replica.care.to_recover) Join(replica);
    Clients::Request read;
    const bool serves = world_.RunUntil(
        [&] {
          if (read != nullptr && *read == Clients::Progress::kDone) return true;
          const bool waits = read != nullptr && *read == Clients::Progress::kWaiting;
          if (!waits && fleet_.Serves(replica)) read = clients_.LinearizableRead(replica);
          return false;
        },
        kReplicaPatience);
    if (!serves) world_.verdict().Fail("liveness", absl::StrCat(replica.Describe(), "; ", fleet_.Describe()));
  }
  settling_ = false;
}

void ReadReplicas::KillAll() {
  for (Machine& replica : replicas_) replica.Kill();
}

}  // namespace kvd::sim
