#include "operator/tally.h"

#include <sys/mman.h>

#include <iomanip>
#include <iostream>
#include <new>

#include "base/check.h"

namespace kvd::sim {

std::string_view NameOf(Occurrence what) {
  switch (what) {
    case Occurrence::kWipe:
      return "step: wipe a minority";
    case Occurrence::kWipeMajority:
      return "step: wipe a majority";
    case Occurrence::kWipeInitialMember:
      return "step: wipe a member during the founding";
    case Occurrence::kRollBack:
      return "step: roll a disk back within its history";
    case Occurrence::kRollBackFar:
      return "step: roll a disk back to an earlier history";
    case Occurrence::kRestoreMinority:
      return "step: restore a minority";
    case Occurrence::kRestoreMajority:
      return "step: restore a majority";
    case Occurrence::kRestoreAll:
      return "step: restore all members";
    case Occurrence::kRestoreAgain:
      return "step: restore the same backup again";
    case Occurrence::kRecoverOne:
      return "step: recover one machine";
    case Occurrence::kRecoverSeveral:
      return "step: recover several machines";
    case Occurrence::kRecoverOnEmptyDisk:
      return "step: recover on an empty disk";
    case Occurrence::kRecoverBesideQuorum:
      return "step: recover beside a quorum";
    case Occurrence::kFailover:
      return "step: fail over";
    case Occurrence::kForce:
      return "step: force a new cluster";
    case Occurrence::kForceBesideLeader:
      return "outcome: a forced start is refused, because the others have a leader";
    case Occurrence::kForceGivenUp:
      return "step: give up a forced cluster after a refused start";
    case Occurrence::kLeave:
      return "step: remove a member";
    case Occurrence::kMoveOne:
      return "step: change one address";
    case Occurrence::kMoveAll:
      return "step: change all addresses";
    case Occurrence::kFailStart:
      return "step: fail a start halfway";
    case Occurrence::kDiffer:
      return "step: a database silently differs";
    case Occurrence::kRecover:
      return "step: kvctl member recover";
    case Occurrence::kCrash:
      return "fault: crash";
    case Occurrence::kCut:
      return "fault: link cut";
    case Occurrence::kFounded:
      return "outcome: founded with state new";
    case Occurrence::kFoundedAuto:
      return "outcome: founded with state auto";
    case Occurrence::kJoined:
      return "outcome: joined with state existing";
    case Occurrence::kJoinedAuto:
      return "outcome: joined with state auto";
    case Occurrence::kFromFile:
      return "outcome: restored from a file";
    case Occurrence::kFromFileWithBump:
      return "outcome: restored from a file with --bump-revision";
    case Occurrence::kFromArchive:
      return "outcome: restored from the archive";
    case Occurrence::kArchiveRefused:
      return "outcome: the archive cannot restore the point";
    case Occurrence::kStartBarred:
      return "outcome: a start is refused, because another side serves";
    case Occurrence::kStartRefused:
      return "outcome: start refused";
    case Occurrence::kStartInterrupted:
      return "outcome: power loss during a start";
    case Occurrence::kAdviceAtStart:
      return "outcome: a start names kvctl member recover";
    case Occurrence::kAdviceLater:
      return "outcome: a running member names kvctl member recover";
    case Occurrence::kRemoved:
      return "outcome: a removed member exits";
    case Occurrence::kStaysOut:
      return "outcome: a removed member with a cluster file keeps its data";
    case Occurrence::kSilent:
      return "outcome: a member that knows too few of the others waits";
    case Occurrence::kAccepted:
      return "outcome: a member serves again without recovery";
    case Occurrence::kRevisionRepeated:
      return "outcome: a forced or newly founded cluster repeats a revision";
    case Occurrence::kSnapshot:
      return "outcome: snapshot sent";
    case Occurrence::kCount:
      break;
  }
  return "";
}

Tally& Tally::Shared() {
  static Tally* const shared = [] {
    void* memory = mmap(nullptr, sizeof(Tally), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    KVD_CHECK(memory != MAP_FAILED, "shared memory for the tally");
    return new (memory) Tally();
  }();
  return *shared;
}

bool Tally::Print() const {
  size_t never = 0;
  for (size_t i = 0; i < counts_.size(); ++i) {
    const uint64_t count = counts_[i].load(std::memory_order_relaxed);
    if (count == 0) ++never;
    std::cout << std::setw(12) << count << "  " << NameOf(static_cast<Occurrence>(i))
              << (count == 0 ? "   NEVER OCCURRED\n" : "\n");
  }
  std::cout << never << " of " << counts_.size() << " never occurred" << std::endl;
  return never == 0;
}

}  // namespace kvd::sim
