#include "server/recovery/restore/file_owner.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "base/log.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

// The errno, or 0.
int ChangeOwner(const FileOwner& owner, const std::filesystem::path& file) {
  struct stat info {};
  if (lstat(file.c_str(), &info) != 0) return errno;
  if (info.st_uid != geteuid() || (!S_ISDIR(info.st_mode) && info.st_nlink > 1)) return 0;
  return lchown(file.c_str(), owner.user, owner.group) == 0 ? 0 : errno;
}

}  // namespace

std::optional<FileOwner> OtherOwnerOf(const std::string& path) {
  std::error_code ignored;
  std::filesystem::path at = std::filesystem::absolute(path, ignored);
  struct stat info {};
  while (stat(at.c_str(), &info) != 0) {
    if (!at.has_relative_path()) return std::nullopt;
    at = at.parent_path();
  }
  if (info.st_uid == 0 || info.st_uid == geteuid()) return std::nullopt;
  return FileOwner{info.st_uid, info.st_gid};
}

absl::Status GiveTo(const FileOwner& owner, const std::string& path) {
  int failed = 0;
  std::error_code error;
  if (std::filesystem::is_directory(path, error)) {
    for (std::filesystem::recursive_directory_iterator it(path, error), end;
         !error && failed == 0 && it != end; it.increment(error)) {
      failed = ChangeOwner(owner, it->path());
    }
  }
  if (failed == 0) failed = error ? error.value() : ChangeOwner(owner, path);
  if (failed == 0) return absl::OkStatus();
  // EINVAL: this user namespace does not map the owner.
  if (failed != EPERM && failed != EINVAL) {
    return absl::InternalError(
        base::StrCat("cannot change the owner of ", path, ": ", std::generic_category().message(failed)));
  }
  KVD_LOG(kWarn,
          "the new files have another owner than their directory; the member may be unable to use them",
          {"path", path}, {"command", base::StrCat("chown -R ", owner.user, ":", owner.group, " DIRECTORY")});
  return absl::OkStatus();
}

}  // namespace kvd::server
