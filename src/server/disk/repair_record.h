// The two small files that self-repair keeps outside the database (decision 29):
//
//   <data-dir>/member/repair   how often the database was replaced, and whose copy it is
//   <data-dir>/member/peers    the members of the cluster, as in a response to GET /members
//
// Both are written atomically. A file that is missing or damaged reads as empty.
//
// Thread-safety: functions of their arguments. Errors: those of the file system.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/disk/disk_options.h"
#include "server/membership/member_entry.h"
#include "server/membership/peers_file.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::server {

// Has lines of "key value"; unknown keys are skipped.
struct RepairRecord {
  uint64_t repairs = 0;      // completed in this data directory
  uint64_t repaired_at = 0;  // the last of them, in Unix seconds
  uint64_t copied_from = 0;  // the member that sent the last snapshot
  uint64_t copied_at = 0;    // the index of that snapshot
};

RepairRecord ReadRepairRecord(base::FileSystem& fs, const DiskOptions& options);
absl::Status WriteRepairRecord(base::FileSystem& fs, const DiskOptions& options, const RepairRecord& record);

// The members for advice to the operator: those of the file, unless `stored` has more that have started. After a
// crash the database lacks the changes that only the log held.
std::vector<Member> PeersOrStored(base::FileSystem& fs, const std::string& member_dir,
                                  const std::vector<Member>& stored);

}  // namespace kvd::server
