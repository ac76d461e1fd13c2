// Renames the data that a member must no longer start from, and finds data that any release has renamed. The
// data stay on their volumes, and never replace data that were renamed earlier. old_data.h has the renames of
// a restore, and shell_commands.h has the commands for an operator.
//
//   reason    "member" becomes                                the files of a --wal-dir move to
//   kBroken   member.broken*, or DATA-DIR.broken*/member      log.broken*, or WAL-DIR.broken*
//   kRemoved  member.removed*                                 log.removed*, or WAL-DIR.removed
//   kRestore  before-restore-N/member                         before-restore-N
//   kSalvage  before-salvage/member
//
// Thread-safety: functions of their arguments. They block. `wal_dir`: empty if the log is in "member". The member must be
// stopped for a move. Errors: those of the file system.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "base/file_system.h"

namespace kvd::server {

namespace file_name {
inline constexpr std::string_view kBrokenSuffix = ".broken";
inline constexpr std::string_view kRemovedMember = "member.removed";
inline constexpr std::string_view kBeforeSalvage = "before-salvage";
}  // namespace file_name

enum class RenameReason { kBroken, kRemoved, kRestore, kSalvage };

// Why an entry of a data directory got this name. Nothing if it is not the name of renamed data.
std::optional<RenameReason> ReasonOfName(std::string_view name);

// The paths of all renamed data, except for kRestore. A log and its member may have different numbers.
std::vector<std::string> RenamedMembers(base::FileSystem& fs, const std::string& data_dir);
std::vector<std::string> RenamedMembers(base::FileSystem& fs, const std::string& data_dir,
                                        RenameReason reason);
std::vector<std::string> RenamedLogs(base::FileSystem& fs, const std::string& wal_dir);

// The first name for the files of a --wal-dir. `reason` is kBroken or kRemoved.
std::string RenamedLogIn(const std::string& wal_dir, RenameReason reason);
// `path`, or else the first of `path`.1, `path`.2, ... that does not exist.
std::string FreeName(base::FileSystem& fs, const std::string& path);

// These return the new path, or an empty one if there was nothing to move. `reason` is kBroken or kRemoved. The newest
// data of a removed member always have the name without a number, because its next start reads them.
absl::StatusOr<std::string> RenameMemberData(base::FileSystem& fs, const std::string& data_dir,
                                             RenameReason reason);
// The directory stays, because it is often a mount point. A repetition completes an interrupted move.
absl::StatusOr<std::string> RenameLog(base::FileSystem& fs, const std::string& wal_dir, RenameReason reason);

// For kBroken on the real file system. The directory becomes DIR.broken. A new one with the same owner and
// mode takes its place, and has only a link "member.broken" to the old data. A symbolic link, or a directory
// that is or has a mount point, stays, and only its "member" moves.
struct MovedDirectory {
  std::string from, to;
};
absl::StatusOr<MovedDirectory> RenameDataDirectory(std::string data_dir);
// Whether this path in a data directory is the link "member.broken". The link has no data, and only keeps the
// member from creating a cluster.
bool IsLinkToRenamedData(base::FileSystem& fs, const std::string& path);
// Removes those links once the member has data again. A link that cannot be removed stays.
void RemoveLinksToRenamedData(base::FileSystem& fs, const std::string& data_dir);
// For kSalvage on the real file system. Exchanges "member" for the one in kBeforeSalvage. The caller syncs both directories.
absl::Status ExchangeForSalvaged(const std::string& data_dir);

// Creates a directory for data that `model` is a part of. If root does that, the directory gets the owner of `model`.
absl::Status CreateLike(base::FileSystem& fs, const std::string& dir, const std::string& model);

// Renames "member" and the log of a member that has left its cluster.
absl::Status RenameRemoved(base::FileSystem& fs, const std::string& data_dir, const std::string& wal_dir);
// Before a start: moves the rest of the log if a crash has interrupted RenameRemoved after "member" had left.
absl::Status FinishRenamingRemoved(base::FileSystem& fs, const std::string& data_dir,
                                   const std::string& wal_dir);

}  // namespace kvd::server
