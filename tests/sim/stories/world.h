// A small model of machines that are stopped, paused, cut off, wiped, cloned, rolled back, reused and
// recovered, and of members that move. Raft is reduced to "a majority of the voters that reach each other
// serves, and has the newest data". Each decision comes from the product: src/server/recovery, and the checks
// of src/server/bootstrap.
//
// Three machines begin as a cluster with one write and a backup. Their settings are kubeadm's, so a machine without data
// founds a cluster alone. The other machines are spare ones.
//
// A member keeps every status message that could have reached it since its start or the last change of its members.
// A judgement is a step of its own: one member
// judges one of those standings, however old, at any later point of the story.
//
// Thread-compatible.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/recovery/failover_record.h"

namespace kvd::stories {

inline constexpr int kMostMachines = 5;
inline constexpr int kMostEpochs = 16;
using MachineSet = unsigned;  // one bit for each machine
using EpochSet = uint16_t;    // one bit for each Data::number
inline constexpr MachineSet kFirstVoters = 0b111;

inline bool Has(unsigned set, int element) {
  return (set >> element & 1) != 0;
}

enum class Origin : uint8_t { kFirstCluster, kEmpty, kRecovery, kCopy };

// The disk of a machine, or a backup. The records are shared, and live as long as the program.
struct Data {
  uint64_t epoch = 0;  // 0: there are no data
  uint64_t cluster_id = 0;
  int64_t revision = 0;
  const server::Succession* succession = nullptr;
  const server::FailoverRecord* record = nullptr;
  uint8_t voters = 0;
  uint8_t waiting = 0;  // the voters that have never run
  uint8_t joins = 0;    // orders the sets of voters of one epoch
  // Only the checks read the rest.
  uint16_t writes = 0;  // one bit for each write of the story
  Origin origin = Origin::kFirstCluster;
  uint8_t number = 0;     // of the epoch, in the order of the story
  EpochSet knows = 0;     // the epochs of which these data show a trace
  EpochSet recorded = 0;  // those of them that the last recovery or restore has known or begun
  EpochSet line = 0;      // those from which they descend
  EpochSet ancestry = 0;  // those whose claims they may pass on
  uint8_t own = 0;        // the machines that are members, or that a recovery has dropped
  // These data come from a cluster that was founded empty, from a forced copy, or from a restore on a machine that
  // shows no tie to the cluster of the backup.
  bool began_apart = false;
  // They come from a restore on a machine that the backup's cluster had dropped, and that had no data of that cluster.
  bool is_on_retired = false;

  friend bool operator==(const Data&, const Data&) = default;
  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const Data& data) {
    return Hash::combine(std::move(hash), data.epoch, data.cluster_id, data.revision, data.succession,
                         data.record, data.voters, data.waiting, data.joins, data.writes, data.knows,
                         data.ancestry, data.own);
  }
};

// A status message that has reached a member. Notices are shared, as the records are.
struct Notice {
  const kvdpb::Standing* standing = nullptr;
  Data data;  // of its sender
  uint8_t sender = 0;
  bool is_response = false;
  size_t number = 0;  // in the order in which the search has made them
};
using Notices = std::vector<const Notice*>;

struct Machine {
  Data data;
  Data before = {};               // what the disk had until it was last wiped, recovered or replaced
  const Notices* kept = nullptr;  // shared; null if there are none
  std::optional<uint8_t> clone_of = std::nullopt;
  bool runs = false;
  bool is_paused = false;
  bool is_cut_off = false;  // with the others that are

  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const Machine& one) {
    return Hash::combine(std::move(hash), one.data, one.before, one.kept, one.clone_of, one.runs,
                         one.is_paused, one.is_cut_off);
  }
};

// What really has happened to an epoch.
struct Epoch {
  Origin origin = Origin::kFirstCluster;
  uint8_t made_on = 0;
  EpochSet knew = 0;           // the epochs of which its first data showed a trace
  EpochSet has_shut_down = 0;  // to these, with at least one member

  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const Epoch& one) {
    return Hash::combine(std::move(hash), one.origin, one.made_on, one.knew, one.has_shut_down);
  }
};

struct Step {
  enum Kind : uint8_t {
    kWrite,
    kBackUp,
    kRemove,  // the stopped member `other`
    kAdd,     // `member add` of the spare machine `other`, which keeps what it has
    kStop,
    kBoot,
    kBootSide,  // all machines with the epoch of this one
    kCut,       // also undoes that
    kPause,     // likewise
    kWipe,
    // These first stop the member. The first seven start it again.
    kRecover,
    kRecoverWithWrongClock,
    kCopy,
    kFailOver,  // also takes a recovery back
    kForce,
    kForceCopy,
    kForceAsOriginal,  // a clone keeps the address in its data, and gets its own with `member update`
    kPrepareRecovery,
    kPrepareFailover,
    kRollBack,  // to Machine::before
    kClone,     // of the disk of `other`
    kMove,      // the member `other` comes here with its data, after `member update`
    kJoin,      // the side of `other`
    kHeal,
    kPowerFailure,
    // Judgements.
    kBeginService,
    kShutDown,
  };
  Kind kind = kHeal;
  uint8_t machine = 0;
  uint8_t other = 0;
  const Notice* notice = nullptr;  // of kShutDown

  bool IsJudgement() const { return kind >= kBeginService; }
  bool IsRare() const {
    return kind == kRemove || kind == kAdd || kind == kPause || kind == kRecoverWithWrongClock ||
           (kind >= kForce && kind <= kMove);
  }
  std::string ToString() const;
};

class World {
 public:
  // `has_trial`: the third machine has a store of its own, and has never joined the other two.
  explicit World(int machines, bool has_trial = false);

  // Without the judgements. Leaves out steps that differ only by the name of a machine to which nothing has happened yet.
  std::vector<Step> PossibleSteps() const;
  // The judgements that change a member. `only_fresh`: by what each member would hear now.
  std::vector<Step> Judgements(bool only_fresh) const;
  // Returns false if the step is refused.
  bool Take(Step step);
  // Takes fresh judgements until there is none.
  void Settle();
  // Lets the search begin here, with so many rare steps.
  void Begin(int rare_steps) { rare_steps_ = static_cast<uint8_t>(rare_steps); }

  int size() const { return size_; }
  const Machine& operator[](int machine) const { return machines_[machine]; }
  const Epoch& epoch(int number) const { return epochs_[number]; }
  // Whether a majority has gone back in its own epoch, and has used a revision again. No member can notice that.
  bool has_forked() const { return has_forked_; }
  bool Serves(int machine) const;
  bool Responds(int caller, int called) const;
  bool Reach(int a, int b) const;
  // Whether `caller` sends its notices to the address of `called`.
  bool Calls(int caller, int called) const;
  const kvdpb::Standing& StatusMessageOf(int machine) const;
  // The machines whose sides keep this one from an ordinary start.
  MachineSet BarredBy(int machine) const;
  // Whether this machine reaches a member of its own epoch that has a leader.
  bool FindsOwnLeader(int machine) const;
  // Whether the checks of a start let this clone run.
  bool CloneStarts(int machine) const;

  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const World& world) {
    return Hash::combine(std::move(hash), world.machines_, world.backup_, world.epochs_, world.writes_,
                         world.last_epoch_, world.rare_steps_, world.has_forked_);
  }

 private:
  MachineSet SideOf(int machine) const;
  bool HasLeader(int machine) const;
  int64_t Now() const;
  bool FindsQuorum(int machine, uint64_t cluster_id, MachineSet addresses) const;
  Notices FreshNotices(int machine) const;
  bool MustShutDown(int machine, const Notice& notice) const;
  void Replicate();
  void Listen();
  uint8_t AddEpoch(int machine, Origin origin);
  bool Boot(int machine, std::optional<int> advertises = std::nullopt);
  bool Found(int machine);
  void TakeOver(int machine, int advertises);
  bool Restore(int machine, Step::Kind kind);
  bool FailOver(int machine, bool is_forced);
  bool ForceCopy(int machine);
  void Move(int from, int to);
  void ShutDown(int machine, const Notice& notice);
  bool Change(Step step);

  std::array<Machine, kMostMachines> machines_;
  Data backup_;
  std::array<Epoch, kMostEpochs> epochs_;
  std::array<int64_t, kMostEpochs> last_written_{};  // revisions
  bool has_forked_ = false;
  uint8_t size_;
  uint8_t writes_ = 0;
  uint8_t last_epoch_ = 0;
  uint8_t rare_steps_ = 0;  // that are left
  uint8_t touched_ = 0;     // a MachineSet
};

}  // namespace kvd::stories
