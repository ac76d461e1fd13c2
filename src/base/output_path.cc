#include "base/output_path.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "base/io_error.h"

namespace kvd::base {
namespace {

// Anybody could have made this file in order to get the next one. The kernel's fs.protected_regular has the same rule.
bool IsPlantedFile(const std::string& path, const struct stat& file) {
  struct stat directory {};
  const std::filesystem::path parent = std::filesystem::path(path).parent_path() / ".";
  return stat(parent.c_str(), &directory) != 0 ||
         ((directory.st_mode & S_ISVTX) != 0 && (directory.st_mode & S_IWOTH) != 0 &&
          file.st_uid != directory.st_uid && file.st_uid != geteuid());
}

// Changes only what differs, because some file systems refuse each change.
bool CopyAccess(const std::string& old, const struct stat& wanted, int fd) {
  struct stat has {};
  if (fstat(fd, &has) != 0) return false;
  // After `chown USER`, the files have a group that this user cannot give. It matters only if it has rights of its own.
  const bool group_matters = (wanted.st_mode & S_IRWXG) >> 3 != (wanted.st_mode & S_IRWXO);
  if ((has.st_uid != wanted.st_uid || has.st_gid != wanted.st_gid) &&
      fchown(fd, wanted.st_uid, wanted.st_gid) != 0 && (has.st_uid != wanted.st_uid || group_matters))
    return false;
  constexpr char kAcl[] = "system.posix_acl_access";
  std::string acl(XATTR_SIZE_MAX, '\0');
  if (const ssize_t size = getxattr(old.c_str(), kAcl, acl.data(), acl.size()); size > 0)
    return fsetxattr(fd, kAcl, acl.data(), static_cast<size_t>(size), 0) == 0;  // also sets the mode
  return (has.st_mode & ACCESSPERMS) == (wanted.st_mode & ACCESSPERMS) ||
         fchmod(fd, wanted.st_mode & ACCESSPERMS) == 0;
}

}  // namespace

absl::StatusOr<std::string> FileToReplace(const std::string& path) {
  if (path.empty()) return absl::InvalidArgumentError("the name of the file is empty");
  // The kernel refuses a loop here, and another user's link in a directory like /tmp.
  struct stat facts {};
  const bool exists = stat(path.c_str(), &facts) == 0;
  if (const int error = errno; !exists && error != ENOENT) return IoError("open " + path, error);
  // /dev/fd can lead to a file without a name.
  if (exists && (!S_ISREG(facts.st_mode) || facts.st_nlink == 0))
    return absl::InvalidArgumentError(path + " is not a regular file, and is not replaced");
  constexpr int kMostLinks = 40;
  std::filesystem::path file = path;
  for (int links = 0; links <= kMostLinks; ++links) {
    std::error_code no_link;
    const std::filesystem::path target = std::filesystem::read_symlink(file, no_link);
    if (no_link) return file.string();
    file = file.parent_path() / target;
  }
  return IoError("open " + path, ELOOP);
}

absl::Status CopyOwnerAndMode(const std::string& old, const std::string& next) {
  struct stat wanted {};
  if (stat(old.c_str(), &wanted) != 0 || IsPlantedFile(old, wanted)) return absl::OkStatus();
  const int fd = open(next.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
  const int error = fd >= 0 && CopyAccess(old, wanted, fd) ? 0 : errno;
  if (fd >= 0) close(fd);
  return error == 0 ? absl::OkStatus() : IoError("keep the owner and mode of " + old, error);
}

}  // namespace kvd::base
