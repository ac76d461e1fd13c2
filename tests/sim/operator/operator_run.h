// Runs one seed with an operator: `kvd-sim --operator`.
//
// One, three or five machines found a cluster. The operator then takes a few random steps (steps.h), while
// clients read and write, processes crash and the network fails. After each step the faults end, and the
// operator follows the advice of the members until the cluster is whole (caretaker.h). The start, the bootstrap,
// the node, the archiver and the restores are the code of kvd and kvutl. Messages go by address, so members of
// different epochs can reach each other.
//
// The checks, by the name that a failure prints:
//
//   one cluster       members of one epoch serve the same data at one revision
//   two histories     no Raft message or snapshot passes between two epochs
//   revision returns  a revision that a client has seen never has other data later
//   lost write        a linearizable read has each write that its epoch has acknowledged or begun with
//   second cluster    an epoch begins only where the operator has chosen a founding, a restore or a forced cluster
//   restore           a restore builds the data that clients saw at that revision
//   old ID            under state `auto`, a wiped member gets a new ID
//   stays out         with a cluster file, a removed member keeps its data, and records its removal
//   refused start     a refused start leaves the data directory as it was, unless it cancels a recovery
//   successor         exactly one recovered member serves, with a higher term, and the members that it lists stop
//   false alarm       only a member that the step has damaged, removed or left in a minority exits
//   no advice         such a member serves again or exits, if its data name a majority of the serving members
//   difference        a member whose database differs stops serving within 10 seconds
//   liveness          in the end all members serve the epoch that the operator wants
//
// No protocol survives the following, so the operator avoids it or the checks allow it:
//
//   - A disk that is rolled back may hold one of only two copies of a write, or a vote that decides a term. So the
//     operator first waits until all other members have applied a later write.
//   - A member cannot refuse the empty disk of a member that it has never seen run. So a step begins only when
//     each member knows that all have started. Under state `auto` an initial member may be wiped as soon as all have a log.
//   - A majority that is wiped under state `new` can found a new cluster, which repeats revisions. Under state
//     `auto` it must not. The operator never wipes or rolls back all disks.
//   - A forced cluster lacks the writes that its member had not applied, and repeats their revisions.
//   - A backup file does not show the revisions of earlier restores. If there was one since the file was saved,
//     the operator passes the --bump-revision that kvutl names. A restore from the archive gets no such help, but
//     the operator uses it only if the last restored cluster has written to the archive.
//   - On an empty disk, only the clock leads a recovery beyond the revisions and terms of an earlier one. So with a wrong
//     clock, the operator takes an empty disk only for the first recovery.
//   - Until a difference is noticed, the member with the wrong database serves it. As a leader it would also put it
//     into the archive, or into the snapshot for a member that lags. So this step has no other faults, and spares the
//     writer of the archive. The fenced member gets `kvctl member repair`.
//
// Thread-compatible.
#pragma once

#include <cstdint>

#include "run.h"

namespace kvd::sim {

// Ignores RunOptions::until. read_replicas.h has the steps and checks that `with_read_replicas` adds.
RunResult RunWithOperator(uint64_t seed, bool with_read_replicas, const RunOptions& options);

}  // namespace kvd::sim
