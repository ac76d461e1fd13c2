// Lets the leases of a sole member expire while it is stopped. The file has the term, the ID and deadline of each lease, and
// a CRC-32C. Each leader appends an entry before it renews a lease, so the file holds while the log ends in that term.
//
// Thread-safety: functions of their arguments; they block. Errors: without a valid file, leases get their recorded time.
#pragma once

#include "base/file_system.h"
#include "server/lease/lessor.h"

namespace kvd::server {

void WriteLeaseEnds(base::FileSystem& fs, const std::string& member_dir, uint64_t term,
                    const Lessor::Ends& ends);
Lessor::Ends ReadLeaseEnds(base::FileSystem& fs, const std::string& member_dir, uint64_t last_term);

}  // namespace kvd::server
