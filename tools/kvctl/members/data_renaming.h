// Renames the data of a stopped member, so that the member can start without them.
//
// Thread-safety: functions of their arguments. They block on the file system.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/membership/member_entry.h"

namespace kvd::ctl {

// Whether a kvd or an etcd has the database or the log open. `wal_dir`: empty if the log is in `data_dir`.
bool IsInUse(const std::string& data_dir, const std::string& wal_dir);

// Errors: kInvalidArgument if a directory within `data_dir` is a data directory, and `data_dir` is none.
absl::Status CheckIsNoParentOfMembers(const std::string& data_dir);

// As server::RenameDataDirectory, but a directory without a member's files stays as it is. Returns a sentence for the user;
// it is empty if there were no files.
absl::StatusOr<std::string> RenameData(const std::string& data_dir);

// Moves the files in the directory of --wal-dir to its subdirectory `log.broken`. The directory itself is often a
// mount point. Returns a sentence for the user; it is empty if there were no files.
absl::StatusOr<std::string> RenameLog(const std::string& wal_dir);

// These take an empty `data_dir` for one without files.
bool HasMemberData(const std::string& data_dir);
// The ID of the member whose data are in the directory; 0 if that is not known.
uint64_t OwnerOfData(const std::string& data_dir);
// The members of this cluster whose data RenameData has moved, as those data describe them.
std::vector<server::Member> OwnersOfRenamedData(const std::string& data_dir, uint64_t cluster_id);

}  // namespace kvd::ctl
