// Counts the steps and outcomes of all runs with an operator, so that a series of runs can report those that
// never occurred.
//
// Thread-safety: thread-safe; several processes share the counters.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace kvd::sim {

enum class Occurrence {
  kWipe,
  kWipeMajority,
  kWipeInitialMember,
  kRollBack,
  kRollBackFar,
  kRestoreMinority,
  kRestoreMajority,
  kRestoreAll,
  kRestoreAgain,
  kFailover,
  kRecoverOne,
  kRecoverSeveral,
  kRecoverOnEmptyDisk,
  kRecoverBesideQuorum,
  kForce,
  kForceGivenUp,
  kForceBesideLeader,
  kLeave,
  kMoveOne,
  kMoveAll,
  kFailStart,
  kDiffer,
  kRecover,
  kCrash,
  kCut,
  kFounded,
  kFoundedAuto,
  kJoined,
  kJoinedAuto,
  kFromFile,
  kFromFileWithBump,
  kFromArchive,
  kArchiveRefused,
  kStartRefused,
  kStartBarred,
  kStartInterrupted,
  kAdviceAtStart,
  kAdviceLater,
  kRemoved,
  kStaysOut,
  kSilent,
  kAccepted,
  kRevisionRepeated,
  kSnapshot,
  kCount,
};
std::string_view NameOf(Occurrence what);

class Tally {
 public:
  // In memory that is shared with all processes forked later. Never destroyed.
  static Tally& Shared();

  void Add(Occurrence what) { counts_[static_cast<size_t>(what)].fetch_add(1, std::memory_order_relaxed); }
  // Prints all counts to stdout. False if one is 0.
  bool Print() const;

 private:
  std::array<std::atomic<uint64_t>, static_cast<size_t>(Occurrence::kCount)> counts_{};
};

}  // namespace kvd::sim
