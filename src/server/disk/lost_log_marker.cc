#include "server/disk/lost_log_marker.h"

#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/membership/member_files.h"

namespace kvd::server {
namespace {

constexpr std::string_view kLostLogText = "lacks entries that it had acknowledged";

std::string LostLogPath(const std::string& member_dir) {
  return base::JoinPath(member_dir, file_name::kLostLog);
}

}  // namespace

std::string LostLogMessage(uint64_t member, uint64_t leader, uint64_t last_index) {
  return absl::StrCat("the log of this member, ", base::HexId(member), ", ends at index ", last_index,
                      " and ", std::string(kLostLogText), " to the leader ", base::HexId(leader),
                      ": its data directory was rolled back, or its disk has lost writes. It must not "
                      "serve with the other members under this ID");
}

absl::Status WriteLostLogMarker(base::FileSystem& fs, const std::string& member_dir,
                                std::string_view message) {
  return base::WriteFileAtomically(fs, LostLogPath(member_dir), message);
}

absl::StatusOr<std::optional<std::string>> ReadLostLogMarker(base::FileSystem& fs,
                                                             const std::string& member_dir) {
  const absl::StatusOr<bool> exists = fs.Exists(LostLogPath(member_dir));
  if (!exists.ok()) return exists.status();
  if (!*exists) return std::optional<std::string>();
  // The file counts, whatever has happened to its content.
  const std::string message = base::ReadFile(fs, LostLogPath(member_dir)).value_or("");
  return std::optional(message.find(kLostLogText) != std::string::npos
                           ? message
                           : base::StrCat("the log of this member ", kLostLogText));
}

absl::Status RemoveLostLogMarker(base::FileSystem& fs, const std::string& member_dir) {
  const absl::StatusOr<bool> exists = fs.Exists(LostLogPath(member_dir));
  if (!exists.ok() || !*exists) return exists.status();
  const absl::Status removed = fs.Remove(LostLogPath(member_dir));
  return removed.ok() ? fs.SyncDir(member_dir) : removed;
}

}  // namespace kvd::server
