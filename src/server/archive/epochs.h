// Tells whether one cluster epoch in an archive has replaced another one, or has run beside it.
//
// A cluster ID follows from URLs and a token. So a trial restore, or a second copy of a deployment, can write
// timelines with the ID of the real cluster to its target. Timelines of different epochs that were written
// at the same time are rivals. Only the operator knows which of them is the real one, unless a recovery
// has superseded the other.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/archive/catalogue.h"

namespace kvd::server::archive {

// Timelines without a recorded epoch are rivals if their times overlap by more than a few seconds.
bool AreRivals(const Timeline& a, const Timeline& b);

// The timelines of the epoch of `timeline`, and those of the epochs that have run beside it, in the
// order of `all`. Empty if there is no such epoch. REQUIRES: `all` has `timeline`.
std::vector<const Timeline*> ChoicesBeside(const Timeline& timeline, const std::vector<const Timeline*>& all);

// Whether old machines began this timeline before the recovered member could shut them down.
bool BeganAfterItsSuccessor(const Timeline& timeline, const std::vector<const Timeline*>& all);

// The timelines that this epoch has superseded, and that were still written when it had begun.
std::vector<const Timeline*> WrittenAfterTheirSuccessor(uint64_t epoch,
                                                        const std::vector<const Timeline*>& all);

// Whether the cluster of this timeline goes on from a restore of the state with this revision.
bool WasRestoredFrom(const Timeline& timeline, int64_t revision);

// Whether timelines with several cluster IDs belong to one cluster. A restore with other peer URLs changes
// the ID. The IDs belong together if they were never written at the same time, and a restore has raised the
// revision of the last one beyond the others. REQUIRES: `all` is in order.
bool AreOfOneCluster(const std::vector<const Timeline*>& all);

// The timeline of an earlier epoch that has the highest revision, if that is beyond all of the epoch of `timeline`.
// A restore raises the revision, so the cluster may have lost its data and begun empty. Null if there is none.
// REQUIRES: `all` is in order, and has `timeline`.
const Timeline* PredecessorWithMore(const Timeline& timeline, const std::vector<const Timeline*>& all);

// For the operator, in one line: "--timeline A (history …, from … to …, revisions … to …) or …".
std::string DescribeChoices(const std::vector<const Timeline*>& choices);

// The epoch's ID as it is shown; "unknown" for 0.
std::string ShownEpoch(uint64_t epoch);

}  // namespace kvd::server::archive
