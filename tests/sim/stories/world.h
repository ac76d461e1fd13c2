// A small model of machines that are stopped, cut off, wiped and recovered. Raft is reduced to "a majority of the voters
// that reach each other serves, and has the newest data". Each decision comes from the product: src/server/recovery,
// and src/server/bootstrap/founding_rules.h.
//
// Three machines begin as a cluster with one write and a backup. Their settings are kubeadm's, so a machine without data
// founds a cluster alone. The other machines are spare ones. After each step the members meet until nothing changes.
//
// Thread-compatible.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "server/recovery/failover_record.h"

namespace kvd::stories {

inline constexpr int kMostMachines = 5;
using MachineSet = unsigned;  // one bit for each machine

enum class Origin : uint8_t { kFirstCluster, kEmpty, kRecovery, kCopy };

// The disk of a machine, or a backup. The records are shared, and live as long as the program.
struct Data {
  uint64_t history = 0;  // 0: there are no data
  uint64_t cluster_id = 0;
  int64_t revision = 0;
  const server::Succession* succession = nullptr;
  const server::FailoverRecord* record = nullptr;
  uint8_t voters = 0;
  uint8_t joins = 0;  // orders the sets of voters of one history
  // Only the checks read the rest.
  uint16_t writes = 0;  // one bit for each write of the story
  Origin origin = Origin::kFirstCluster;
  uint8_t number = 0;         // of the history, in the order of the story
  uint8_t source_number = 0;  // of the history that a copy was made from
  // These data come from a cluster that was founded empty, or from a restore on a machine that
  // shows no tie to the cluster of the backup.
  bool began_apart = false;

  friend bool operator==(const Data&, const Data&) = default;
  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const Data& data) {
    return Hash::combine(std::move(hash), data.history, data.cluster_id, data.revision, data.succession,
                         data.record, data.voters, data.joins, data.writes, data.source_number);
  }
};

struct Machine {
  Data data;
  bool runs = false;
  bool holds = false;
  bool is_cut_off = false;  // with the others that are

  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const Machine& one) {
    return Hash::combine(std::move(hash), one.data, one.runs, one.holds, one.is_cut_off);
  }
};

struct Step {
  enum Kind : uint8_t {
    kWrite,
    kBackUp,
    kStop,
    kBoot,
    kBootSide,  // all machines with the history of this one
    kCut,       // also undoes that
    kWipe,
    // These first stop the member. The first four start it again.
    kRecover,
    kRecoverWithWrongClock,
    kCopy,
    kFailOver,  // also takes a recovery back
    kPrepareRecovery,
    kPrepareFailover,
    kJoin,  // the side of `other`
    kHeal,
    kPowerFailure,
  };
  Kind kind = kHeal;
  uint8_t machine = 0;
  uint8_t other = 0;

  bool StopsMember() const { return kind >= kWipe && kind <= kPrepareFailover; }
  // A story has at most one of these.
  bool IsRare() const {
    return kind == kRecoverWithWrongClock || kind == kPrepareRecovery || kind == kPrepareFailover;
  }
  std::string ToString() const;
};

// A member has stopped for another one.
struct Defeat {
  int loser = 0;
  int winner = 0;
};

class World {
 public:
  // `has_old_rules`: members behave as those of kvd 0.6. They are never on probation once they have served, tell neither
  // their revision nor their voters, do not listen before they found a cluster, and take a copy for a recovery.
  World(int machines, bool has_old_rules);

  // Leaves out steps that differ only by the name of a machine to which nothing has happened yet.
  std::vector<Step> PossibleSteps() const;
  // Returns false if the step is refused. The members have not met yet.
  bool Take(Step step);
  // One exchange of notices between all members. Returns whether anything has changed.
  bool Meet(std::vector<Defeat>& defeats);

  int size() const { return size_; }
  const Machine& operator[](int machine) const { return machines_[machine]; }
  bool Serves(int machine) const;
  bool Reach(int a, int b) const;
  // Whether `caller` sends its notices to the address of `called`.
  bool Calls(int caller, int called) const;
  kvdpb::Standing StandingOf(int machine) const;
  // The number of the last recovery that has served.
  int last_recovery() const { return last_recovery_; }

  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const World& world) {
    return Hash::combine(std::move(hash), world.machines_, world.backup_, world.writes_, world.histories_,
                         world.last_recovery_, world.had_rare_step_);
  }

 private:
  MachineSet SideOf(int machine) const;
  bool HasLeader(int machine) const;
  bool IsOnProbation(int machine, bool holds) const;
  int64_t Now() const;
  bool FindsQuorum(int machine, uint64_t cluster_id, MachineSet addresses) const;
  void Replicate();
  bool Boot(int machine);
  bool Found(int machine);
  void TakeOver(int machine);
  bool Restore(int machine, Step::Kind kind);
  bool FailOver(int machine);

  std::array<Machine, kMostMachines> machines_;
  Data backup_;
  uint8_t size_;
  bool has_old_rules_;
  uint8_t writes_ = 0;
  uint8_t histories_ = 1;
  uint8_t last_recovery_ = 0;
  bool had_rare_step_ = false;
  uint8_t touched_ = 0;  // a MachineSet
};

}  // namespace kvd::stories
