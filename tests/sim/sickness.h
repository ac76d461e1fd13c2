// One run in which members of a cluster of three or five get sick and stay so: a disk hangs or is full, a database is
// damaged, or has wrong data. Some faults pass: a brief stall, I/O errors, a hang of a slow disk, a moved directory.
// Another member may be down or behind meanwhile. The logs of a majority keep working, unless all members stall or the
// fault passes. Checks, from some seconds after the last fault on:
//
//   quorum        each write at a healthy member succeeds within a second
//   right copies  no database is replaced unless it is damaged, or the operator has named it
//   out of the way  a sick member does not lead, and does not serve unless it can. A healthy one serves. If all stall, all serve
//   successor     a leader that is replaced hands over to a fit voter, if there is one
//   patience      a stall of up to 4 s takes no member out, and no stall fails a write. After a passing fault it serves
//   memory        a member that applies nothing keeps a bounded part of its log in memory
//   lease         a lease that a client renews stays
//   recovery      after the cure all members serve equal data, with every acknowledged write
//
// Thread-compatible.
#pragma once

#include <cstdint>

#include "run.h"

namespace kvd::sim {

RunResult RunWithSickness(uint64_t seed, const RunOptions& options);

}  // namespace kvd::sim
