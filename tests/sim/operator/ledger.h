// Records what clients have seen and what the operator has chosen, and checks one against the other.
// operator_run.h states the checks and their exemptions. A violation goes to the verdict.
//
// Each write has a number and a key of its own, so the keys of a store show which writes it has.
//
// Thread-compatible. Borrows the world.
#pragma once

#include <bitset>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "operator/world.h"

namespace kvd::storage {
class Store;
}

namespace kvd::sim {

inline constexpr size_t kMostWrites = 512;
using Writes = std::bitset<kMostWrites>;

// The data of a store at one revision.
struct StoreState {
  int64_t revision = 0;
  size_t checksum = 0;  // of all keys, with their values and revisions
  Writes writes;
};
// `revision` 0: the newest one. Nothing if the store does not have the revision.
std::optional<StoreState> ReadState(storage::Store& store, int64_t revision = 0);

class Ledger {
 public:
  // A decision of the operator that allows one new epoch.
  struct Choice {
    Writes inherited;                  // the epoch must have these
    int64_t repeats_from = INT64_MAX;  // from this revision on it may repeat those of earlier choices
  };

  explicit Ledger(World& world) : world_(world) {}

  // Returns the number of the choice.
  int Choose(const Choice& choice);
  // A member, whose data come from `choice` (-1: it has joined), has this epoch ID.
  void OnEpoch(const std::string& member, uint64_t epoch, int choice);
  // The choice that has begun the epoch; -1 if it is not known yet.
  int ChoiceOf(uint64_t epoch) const;

  // The following functions require that the choice of `epoch` is known.
  void OnAcknowledged(uint64_t epoch, size_t write);
  // What a linearizable read that begins now must return.
  Writes Promised(uint64_t epoch) const { return epochs_.at(epoch).promised; }
  // A member has shown `state` to a client, and had to show the writes `promised`.
  void OnServed(const std::string& member, uint64_t epoch, const StoreState& state, const Writes& promised);

  // A restore has built `state` from a backup of this revision.
  void OnRestored(int64_t revision, const StoreState& state);
  // The highest revision that a client has seen.
  int64_t highest_revision() const { return seen_.empty() ? 0 : seen_.rbegin()->first; }
  // One of the revisions that clients have seen. REQUIRES: there is one.
  int64_t AnyRevision(base::Random& random) const;

 private:
  struct Epoch {
    int choice = 0;
    Writes promised;
  };
  struct Sighting {
    int choice = 0;
    size_t checksum = 0;
    std::string member;
  };

  World& world_;
  std::vector<Choice> choices_;
  std::map<uint64_t, Epoch> epochs_;
  std::map<int64_t, std::vector<Sighting>> seen_;  // by revision; the first one of each epoch
};

}  // namespace kvd::sim
