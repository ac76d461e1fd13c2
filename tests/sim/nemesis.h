// Injects faults at random times: crashes, pauses, partitions, full and slow disks, and changes of the leader
// and of the membership. (The name is Jepsen's.) Thread-compatible.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim_cluster.h"
#include "swarm.h"
#include "verdict.h"

namespace kvd::sim {

class Nemesis {
 public:
  using Note = std::function<void(const std::string&)>;
  Nemesis(SimCluster& cluster, const Swarm& swarm, Verdict& verdict, Note note);

  void Start();
  // Injects no new faults. Faults with a planned end still end.
  void Stop() { stopped_ = true; }
  // Starts the members of the cluster that are down, and stops processes that are no longer members.
  // `members` are the IDs of the members; empty: all. False if a member could not start.
  bool RestoreAll(const std::vector<uint64_t>& members);
  // The slot has no member of the cluster, and perhaps a disk with which none can start.
  void LeaveDown(size_t member) { broken_.insert(member); }
  // A new member has the place, with a disk of its own.
  void TakeNew(size_t member) {
    broken_.erase(member);
    damaged_.erase(member);
  }
  // The members whose disk has been damaged. They may fail to start, and are then replaced.
  const std::set<size_t>& damaged() const { return damaged_; }
  void ExpectDamaged(const std::set<size_t>& members) { damaged_ = members; }
  // Whether all members with a lost disk have been removed from the cluster.
  bool Repaired() const { return broken_.empty(); }
  uint64_t faults() const { return faults_; }

 private:
  void Every(base::Nanos average, void (Nemesis::*fault)());
  base::Nanos RandomUpTo(base::Nanos most) {
    return base::Nanos(random_.Below(static_cast<uint64_t>(most.count())) + 1);
  }
  void Later(base::Nanos delay, std::function<void()> task);
  std::optional<size_t> PickMember();
  void RestartLater(size_t member);
  base::MemFileSystem::CrashOptions DrawCrash();

  void Crash();
  void CrashAtOp();
  void CrashSoon(size_t member);
  void Kill();
  void Pause();
  void PauseFor(size_t member, base::Nanos duration);
  void Partition();
  void CutLink();
  void Stall();
  void StallApply(size_t member, base::Nanos longest);
  void FullDisk();
  void SyncFailure();
  void ClockChange();
  void BadDisk();
  void DamageSnapshot();
  // Removes a member that cannot start again, and adds a new one.
  void Replace(size_t member);
  void StartFailed(size_t member, const absl::Status& status);
  void Transfer();
  void ChangeMembers();
  void ChangeMember();
  void BadNetwork();
  void AddMember(bool may_be_learner);
  base::Nanos Now() { return cluster_.scheduler().clock().Monotonic(); }

  SimCluster& cluster_;
  const Swarm& swarm_;
  Verdict& verdict_;
  const Note note_;
  base::Random random_;
  base::Random apply_random_;
  bool stopped_ = false;
  bool network_is_bad_ = false;
  base::Nanos next_removal_{0};
  std::vector<size_t> bad_disks_;  // members whose disk can be damaged; fewer than half
  std::set<size_t> damaged_;       // those whose disk has been damaged
  std::set<size_t> broken_;        // those that cannot start and are not removed yet
  uint64_t faults_ = 0;
};

}  // namespace kvd::sim
