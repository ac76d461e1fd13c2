// The two small files that self-repair keeps outside the database (decision 29):
//
//   <data-dir>/member/repair   whether the database has to be replaced, and how often it has been
//   <data-dir>/member/peers    the members of the cluster, as in a response to GET /members
//
// Both are written atomically. A file that is missing or damaged reads as empty.
//
// Thread-safety: functions of their arguments. Errors: those of the file system.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "base/clock.h"
#include "server/disk/disk_options.h"
#include "server/membership/member.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::server {

// Why a database has to be replaced. A later value is more severe.
enum class RepairCause {
  kNone,
  kDiffers,   // written by 0.3.0 after a vote of digests; starts no repair
  kDamaged,   // a read or write has failed while the member ran; the database may still open
  kUnusable,  // the member cannot start with it
};
std::string_view RepairCauseName(RepairCause cause);

// Has lines of "key value"; unknown keys are skipped.
struct RepairRecord {
  RepairCause cause = RepairCause::kNone;
  std::string database;     // the number of the database to replace; empty if none was active
  int64_t attempts = 0;     // to build a new database, since the member last started
  int64_t found_at = 0;     // when a cause was last found, in Unix seconds
  int64_t recurrences = 0;  // how many causes in a row were found soon after the one before
  int64_t repairs = 0;      // completed in this data directory
  int64_t repaired_at = 0;  // the last of them, in Unix seconds
};

RepairRecord ReadRepairRecord(base::FileSystem& fs, const DiskOptions& options);
absl::Status WriteRepairRecord(base::FileSystem& fs, const DiskOptions& options, const RepairRecord& record);
// Records that the active database has to be replaced. `now` is wall time.
absl::Status RequestRepair(base::FileSystem& fs, const DiskOptions& options, RepairCause cause,
                           base::Nanos now);
// The number in the file ACTIVE, whether or not that database exists. Empty if the file holds none.
std::string ActiveDatabaseNumber(base::FileSystem& fs, const DiskOptions& options);

std::vector<Member> ReadPeers(base::FileSystem& fs, const DiskOptions& options);
// The members for advice to the operator: those of the file, unless `stored` has more that have started. After a
// crash the database lacks the changes that only the log held.
std::vector<Member> PeersOrStored(base::FileSystem& fs, const std::string& member_dir,
                                  const std::vector<Member>& stored);
absl::Status WritePeers(base::FileSystem& fs, const DiskOptions& options, const std::vector<Member>& members);

}  // namespace kvd::server
