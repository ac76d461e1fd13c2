#include "nemesis.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/sites.h"

namespace kvd::sim {

using base::Nanos;
using std::chrono::milliseconds;

Nemesis::Nemesis(SimCluster& cluster, const Swarm& swarm, Verdict& verdict, Note note)
    : cluster_(cluster),
      swarm_(swarm),
      verdict_(verdict),
      note_(std::move(note)),
      random_(base::Random(swarm.seed).Split("nemesis")),
      apply_random_(base::Random(swarm.seed).Split("apply stalls")) {
  base::Random atlas = base::Random(swarm.seed).Split("atlas");
  while (bad_disks_.size() < (swarm.cluster.members - 1) / 2) {
    size_t member = atlas.Below(swarm.cluster.members);
    if (std::find(bad_disks_.begin(), bad_disks_.end(), member) == bad_disks_.end())
      bad_disks_.push_back(member);
  }
}

void Nemesis::Later(Nanos delay, std::function<void()> task) {
  cluster_.wire().PostAfter(delay, std::move(task));
}

void Nemesis::Every(Nanos average, void (Nemesis::*fault)()) {
  if (average.count() == 0) return;
  double wait = -std::log(1 - random_.Unit()) * static_cast<double>(average.count());
  Later(Nanos(static_cast<int64_t>(wait) + 1), [this, average, fault] {
    if (stopped_) return;
    ++faults_;
    (this->*fault)();
    Every(average, fault);
  });
}

void Nemesis::Start() {
  Every(swarm_.crash_every, &Nemesis::Crash);
  Every(swarm_.crash_at_op_every, &Nemesis::CrashAtOp);
  Every(swarm_.kill_every, &Nemesis::Kill);
  Every(swarm_.pause_every, &Nemesis::Pause);
  Every(swarm_.partition_every, &Nemesis::Partition);
  Every(swarm_.cut_link_every, &Nemesis::CutLink);
  Every(swarm_.stall_every, &Nemesis::Stall);
  Every(swarm_.full_disk_every, &Nemesis::FullDisk);
  Every(swarm_.sync_failure_every, &Nemesis::SyncFailure);
  Every(swarm_.clock_change_every, &Nemesis::ClockChange);
  Every(swarm_.bad_disk_every, &Nemesis::BadDisk);
  cluster_.SetOnDiskFailure([this](size_t member) {
    // The process ends at the end of its current task.
    Later(Nanos(1), [this, member] {
      if (!cluster_.alive(member)) RestartLater(member);
    });
  });
  // A disk that has lied can lose the record of the history. The other members then refuse this one. A member that
  // has only lost entries stays, so that the checks cover what it does until it exits.
  cluster_.SetOnFailed([this](size_t member, server::Node::End cause, const std::string& why) {
    if (!cluster_.disk_has_lied(member) || cause == server::Node::End::kLostLog) return;
    Later(Nanos(1), [this, member, why, life = cluster_.life(member)] {
      if (!cluster_.alive(member) || cluster_.life(member) != life) return;
      note_(absl::StrCat("member ", member, " exits: ", why));
      cluster_.Kill(member);
      Replace(member);
    });
  });
  Every(swarm_.transfer_every, &Nemesis::Transfer);
  Every(swarm_.member_change_every, &Nemesis::ChangeMembers);
  Every(swarm_.bad_network_every, &Nemesis::BadNetwork);
  Every(swarm_.damage_snapshot_every, &Nemesis::DamageSnapshot);
  // A crash at a random time hits the installation of a snapshot in only one run of a thousand.
  cluster_.SetOnSnapshotReceived([this](size_t member) {
    if (stopped_ || !swarm_.crashes_follow_snapshots || random_.Chance(0.3)) return;
    ++faults_;
    KVD_PROBE("fault/power loss after a snapshot");
    CrashSoon(member);
  });
}

// Picks a running member. The leader is more likely than others, because its failure has more effects.
std::optional<size_t> Nemesis::PickMember() {
  if (!swarm_.spares_leader && random_.Chance(0.4)) {
    if (std::optional<size_t> leader = cluster_.Leader()) return leader;
  }
  size_t member = random_.Below(cluster_.size());
  if (!cluster_.alive(member) || (swarm_.spares_leader && member == cluster_.Leader())) return std::nullopt;
  return member;
}

base::MemFileSystem::CrashOptions Nemesis::DrawCrash() {
  base::MemFileSystem::CrashOptions crash;
  switch (random_.Below(4)) {
    case 0:
      return {0, 0, 0};
    case 1:
      return {1, 0, 1};
    default:
      crash.keep_write = random_.Unit();
      crash.tear_write = random_.Unit();
      crash.keep_directory_op = random_.Unit();
      return crash;
  }
}

void Nemesis::RestartLater(size_t member) {
  uint64_t life = cluster_.life(member);
  Later(milliseconds(10) + RandomUpTo(swarm_.down_for), [this, member, life] {
    if (cluster_.life(member) != life || cluster_.removed(member)) return;  // it was restarted already
    note_(absl::StrCat("member ", member, " starts"));
    absl::Status started = cluster_.TryRestart(member);
    if (!started.ok()) StartFailed(member, started);
  });
}

void Nemesis::StartFailed(size_t member, const absl::Status& status) {
  if (absl::IsResourceExhausted(status)) return RestartLater(member);
  if (damaged_.contains(member)) {
    KVD_PROBE("fault/damaged disk found at the start");
    note_(absl::StrCat("member ", member, " does not start: ", std::string(status.ToString())));
    return Replace(member);
  }
  verdict_.Fail("restart", absl::StrCat("member ", member, ": ", std::string(status.ToString())));
}

void Nemesis::Replace(size_t member) {
  broken_.insert(member);
  std::optional<size_t> leader;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    if (cluster_.alive(i) && cluster_.node(i).replica().is_leader()) leader = i;
  }
  if (leader) {
    std::vector<server::Member> members = cluster_.node(*leader).cluster().View()->Members();
    bool there = std::any_of(members.begin(), members.end(),
                             [&](const server::Member& m) { return m.id == cluster_.id(member); });
    if (!there) {
      KVD_PROBE("fault/member with a lost disk replaced");
      note_(absl::StrCat("member ", member, " is out of the cluster"));
      broken_.erase(member);
      return AddMember(/*may_be_learner=*/false);
    }
    note_(absl::StrCat("removing member ", member, ", whose disk is lost, on ", *leader));
    cluster_.node(*leader).members().Remove(cluster_.id(member), [](Error, std::vector<server::Member>) {});
  }
  Later(std::chrono::seconds(1), [this, member] { Replace(member); });
}

void Nemesis::Crash() {
  std::optional<size_t> member = PickMember();
  if (!member) return;
  KVD_PROBE("fault/power loss");
  note_(absl::StrCat("member ", *member, " loses power"));
  cluster_.Crash(*member, DrawCrash());
  RestartLater(*member);
}

void Nemesis::CrashAtOp() {
  if (std::optional<size_t> member = PickMember()) CrashSoon(*member);
}

void Nemesis::CrashSoon(size_t member) {
  uint64_t life = cluster_.life(member);
  cluster_.CrashAtOp(member, random_.Between(1, 20), DrawCrash());
  Later(milliseconds(200), [this, member, life] {
    if (cluster_.alive(member) && cluster_.life(member) == life) {
      note_(absl::StrCat("member ", member, " loses power, between operations"));
      cluster_.Crash(member, DrawCrash());
    } else if (cluster_.life(member) == life + 1) {
      KVD_PROBE("fault/power loss in an operation");
      note_(absl::StrCat("member ", member, " has lost power in an operation"));
    } else {
      return;  // the member has been restarted since
    }
    RestartLater(member);
  });
}

void Nemesis::Kill() {
  std::optional<size_t> member = PickMember();
  if (!member) return;
  KVD_PROBE("fault/kill");
  note_(absl::StrCat("member ", *member, " is killed"));
  cluster_.Kill(*member);
  RestartLater(*member);
}

void Nemesis::Pause() {
  std::optional<size_t> member = PickMember();
  if (!member) return;
  Nanos duration = RandomUpTo(3 * swarm_.election() + std::chrono::seconds(1));
  if (!swarm_.pause_delays_apply) return PauseFor(*member, duration);
  // The consensus core of the member learns of the next leader before its apply thread does.
  const Nanos before = RandomUpTo(milliseconds(200));
  cluster_.Hang(*member, /*log=*/false, /*database=*/true);
  Later(before, [this, member = *member, duration] {
    if (!stopped_) PauseFor(member, duration);
  });
  Later(before + duration + RandomUpTo(milliseconds(200)),
        [this, member = *member] { cluster_.Hang(member, /*log=*/false, /*database=*/false); });
}

void Nemesis::PauseFor(size_t member, Nanos duration) {
  KVD_PROBE("fault/pause");
  note_(absl::StrCat("member ", member, " pauses for ", duration.count() / 1'000'000, " ms"));
  cluster_.Pause(member, duration);
  if (!swarm_.pause_cuts_off) return;
  cluster_.Isolate(member, true);
  Later(duration, [this, member] { cluster_.Isolate(member, false); });
}

void Nemesis::Partition() {
  Nanos duration = RandomUpTo(5 * swarm_.election() + std::chrono::seconds(2));
  if (random_.Chance(0.5)) {
    std::optional<size_t> member = PickMember();
    if (!member) return;
    note_(absl::StrCat("member ", *member, " is cut off for ", duration.count() / 1'000'000, " ms"));
    cluster_.Isolate(*member, true);
    Later(duration, [this, member = *member] { cluster_.Isolate(member, false); });
    return;
  }
  std::vector<std::pair<size_t, size_t>> cut;
  std::vector<bool> side(cluster_.size());
  for (size_t i = 0; i < side.size(); ++i) side[i] = random_.Chance(0.5);
  bool one_way = random_.Chance(0.3);
  for (size_t i = 0; i < side.size(); ++i) {
    for (size_t k = 0; k < side.size(); ++k) {
      if (side[i] != side[k] && !(one_way && side[i])) cut.emplace_back(i, k);
    }
  }
  KVD_PROBE("fault/partition");
  note_(absl::StrCat("a partition", one_way ? " one way" : "", " for ", duration.count() / 1'000'000, " ms"));
  for (auto [from, to] : cut) cluster_.CutLink(from, to, true);
  Later(duration, [this, cut] {
    for (auto [from, to] : cut) cluster_.CutLink(from, to, false);
  });
}

// Cuts a link once, or many times in quick succession.
void Nemesis::CutLink() {
  size_t from = random_.Below(cluster_.size());
  size_t to = random_.Below(cluster_.size());
  int times = random_.Chance(0.3) ? 10 : 1;
  Nanos each = RandomUpTo(3 * swarm_.election()) / times + Nanos(1);
  KVD_PROBE("fault/link cut");
  note_(absl::StrCat("no messages from ", from, " to ", to, ", ", times, " times for ",
                     each.count() / 1'000'000, " ms"));
  for (int i = 0; i < times; ++i) {
    Later(2 * i * each + Nanos(1), [this, from, to] { cluster_.CutLink(from, to, true); });
    Later((2 * i + 1) * each + Nanos(1), [this, from, to] { cluster_.CutLink(from, to, false); });
  }
}

void Nemesis::Stall() {
  std::optional<size_t> member = PickMember();
  if (!member) return;
  Nanos longest = random_.Chance(0.5) ? 3 * swarm_.election() : swarm_.election() / 2;
  if (apply_random_.Chance(0.5)) return StallApply(*member, longest);
  KVD_PROBE("fault/disk stall");
  note_(
      absl::StrCat("the disk of member ", *member, " stalls for up to ", longest.count() / 1'000'000, " ms"));
  Latency latency = swarm_.cluster.log_latency;
  latency.stall_chance = 0.3;
  latency.max_stall = longest;
  cluster_.SetLogLatency(*member, latency);
  Later(RandomUpTo(std::chrono::seconds(3)),
        [this, member = *member] { cluster_.SetLogLatency(member, swarm_.cluster.log_latency); });
}

// Large transactions take long. Meanwhile the consensus core goes on, also with a snapshot.
void Nemesis::StallApply(size_t member, Nanos longest) {
  KVD_PROBE("fault/apply stall");
  note_(absl::StrCat("entries on member ", member, " take up to ", longest.count() / 1'000'000, " ms"));
  Latency latency = swarm_.cluster.other_latency;
  latency.stall_chance = 0.3;
  latency.max_stall = longest;
  cluster_.SetApplyLatency(member, latency);
  Later(RandomUpTo(std::chrono::seconds(3)),
        [this, member] { cluster_.SetApplyLatency(member, swarm_.cluster.other_latency); });
}

void Nemesis::FullDisk() {
  std::optional<size_t> member = PickMember();
  if (!member) return;
  uint64_t room = random_.Below(20'000);
  KVD_PROBE("fault/full disk");
  note_(absl::StrCat("the disk of member ", *member, " has room for ", room, " bytes"));
  cluster_.SetDiskRoom(*member, room);
  Later(RandomUpTo(std::chrono::seconds(5)),
        [this, member = *member] { cluster_.SetDiskRoom(member, std::nullopt); });
}

void Nemesis::SyncFailure() {
  std::optional<size_t> member = PickMember();
  if (!member) return;
  KVD_PROBE("fault/sync failure");
  note_(absl::StrCat("a sync of member ", *member, " will fail"));
  cluster_.FailSync(*member, random_.Between(1, 10));
}

void Nemesis::ClockChange() {
  size_t member = random_.Below(cluster_.size());
  KVD_PROBE("fault/clock change");
  if (double drift = swarm_.cluster.max_drift; drift > 0 && random_.Chance(0.5)) {
    double rate = 1.0 + drift * (2 * random_.Unit() - 1);
    note_(absl::StrCat("the clock of member ", member, " goes at ", rate));
    return cluster_.SetClockRate(member, rate);
  }
  Nanos by =
      RandomUpTo(random_.Chance(0.5) ? Nanos(std::chrono::hours(24)) : Nanos(std::chrono::seconds(10)));
  if (random_.Chance(0.5)) by = -by;
  note_(absl::StrCat("the wall clock of member ", member, " jumps by ", by.count() / 1'000'000, " ms"));
  cluster_.JumpWallClock(member, by);
}

// Damages a snapshot in transit. TCP's weak checksum or bad memory can do that.
void Nemesis::DamageSnapshot() {
  KVD_PROBE("fault/snapshot damaged");
  note_("the next snapshot arrives damaged");
  cluster_.DamageSnapshots(1);
}

void Nemesis::BadDisk() {
  if (bad_disks_.empty()) return;
  size_t member = bad_disks_[random_.Below(bad_disks_.size())];
  if (!cluster_.alive(member)) return;
  damaged_.insert(member);
  switch (random_.Below(4)) {
    case 0:
      KVD_PROBE("fault/bit rot");
      note_(absl::StrCat("member ", member, " is killed, and a bit of its log rots"));
      cluster_.Kill(member);
      cluster_.CorruptLog(member);
      return RestartLater(member);
    case 1:
      KVD_PROBE("fault/unreadable file");
      note_(absl::StrCat("member ", member, " is killed, and a file of its log becomes unreadable"));
      cluster_.Kill(member);
      cluster_.LoseLogFile(member);
      return RestartLater(member);
    default:
      KVD_PROBE("fault/lying sync");
      note_(absl::StrCat("the disk of member ", member, " lies about syncs"));
      cluster_.LieAboutSync(member, true);
      uint64_t life = cluster_.life(member);
      Later(RandomUpTo(std::chrono::seconds(2)), [this, member, life] {
        if (!cluster_.alive(member) || cluster_.life(member) != life) return;
        if (random_.Chance(0.3)) return cluster_.LieAboutSync(member, false);
        note_(absl::StrCat("member ", member, " loses power, and what its disk said it had"));
        cluster_.Crash(member, DrawCrash());
        RestartLater(member);
      });
  }
}

void Nemesis::Transfer() {
  std::optional<size_t> leader = cluster_.Leader();
  size_t to = random_.Below(cluster_.size());
  if (!leader || !cluster_.booted(to)) return;
  KVD_PROBE("fault/leadership transfer");
  note_(absl::StrCat("leadership goes from ", *leader, " to ", to));
  cluster_.node(*leader).replica().MoveLeader(cluster_.id(to), [](Error) {});
}

void Nemesis::BadNetwork() {
  if (std::exchange(network_is_bad_, true)) return;
  KVD_PROBE("fault/bad network");
  note_("the network is bad");
  const SimCluster::Options& c = swarm_.cluster;
  cluster_.SetNetwork(0.3, 0.2, c.min_delay, swarm_.election());
  Later(RandomUpTo(std::chrono::seconds(2)), [this, &c] {
    network_is_bad_ = false;
    cluster_.SetNetwork(c.loss, c.duplicate, c.min_delay, c.max_delay);
  });
}

void Nemesis::ChangeMembers() {
  ChangeMember();
  // Starts a second change while the first is in progress, perhaps on another member.
  if (swarm_.hasty_changes) {
    ChangeMember();
    Later(RandomUpTo(milliseconds(50)), [this] { ChangeMember(); });
  }
}

void Nemesis::ChangeMember() {
  size_t on = random_.Below(cluster_.size());
  if (!cluster_.alive(on)) return;
  server::Node& node = cluster_.node(on);
  auto view = node.cluster().View();
  std::vector<server::Member> members = view->Members();
  if (members.empty()) return;
  const server::Member& chosen = members[random_.Below(members.size())];
  auto voters =
      std::count_if(members.begin(), members.end(), [](const server::Member& m) { return !m.is_learner; });
  switch (random_.Below(3)) {
    case 0:
      return AddMember(/*may_be_learner=*/true);
    case 1:
      // Not with two voters: the remaining one learns that it is alone only from the removed one, and a fault
      // in between would block the cluster.
      if (voters < 3 || Now() < next_removal_) return;
      next_removal_ = Now() + 5 * swarm_.election() + std::chrono::seconds(10);
      note_(absl::StrCat("removing a member, on ", on));
      return node.members().Remove(chosen.id, [](Error, std::vector<server::Member>) {});
    default:
      for (const server::Member& member : members) {
        if (!member.is_learner) continue;
        note_(absl::StrCat("promoting a learner, on ", on));
        return node.members().Promote(member.id, [](Error, const std::vector<server::Member>&) {});
      }
  }
}

void Nemesis::AddMember(bool may_be_learner) {
  size_t on = random_.Below(cluster_.size());
  if (!cluster_.alive(on)) return;
  std::optional<size_t> slot;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    // A slot is reused only after its member has been removed everywhere.
    if (!cluster_.booted(i) && cluster_.id(i) == 0) slot = i;
  }
  if (!slot) return;
  bool learner = may_be_learner && random_.Chance(0.5);
  server::Member member = cluster_.Joining(*slot, learner);
  note_(absl::StrCat("member ", *slot, " joins", learner ? " as a learner" : "", ", on ", on));
  std::vector<server::Member> known = cluster_.node(on).cluster().View()->Members();
  known.push_back(member);
  auto booted = std::make_shared<bool>(false);
  auto boot = [this, slot = *slot, known, booted] {
    if (std::exchange(*booted, true)) return;
    absl::Status started = cluster_.BootJoined(slot, known);
    if (!started.ok() && !absl::IsResourceExhausted(started))
      verdict_.Fail("restart", absl::StrCat("joining member ", slot, ": ", std::string(started.ToString())));
  };
  cluster_.node(on).members().Add(member, [this, boot](Error error, std::vector<server::Member>) {
    if (error == Error::kOk) Later(Nanos(1), boot);
  });
  // Without an answer the member is started as well, because it may have been added.
  Later(std::chrono::seconds(3), boot);
}

bool Nemesis::RestoreAll(const std::vector<uint64_t>& members) {
  bool all = true;
  for (size_t i = 0; i < cluster_.size(); ++i) {
    bool member =
        members.empty() || std::find(members.begin(), members.end(), cluster_.id(i)) != members.end();
    if (!member) {
      if (cluster_.alive(i)) cluster_.Kill(i);
      continue;
    }
    if (!cluster_.booted(i) || cluster_.removed(i) || cluster_.alive(i) || broken_.contains(i)) continue;
    note_(absl::StrCat("member ", i, " starts"));
    absl::Status started = cluster_.TryRestart(i);
    if (!started.ok()) {
      all = false;
      StartFailed(i, started);
    }
  }
  return all;
}

}  // namespace kvd::sim
