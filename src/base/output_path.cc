#include "base/output_path.h"

#include <sys/stat.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "base/io_error.h"

namespace kvd::base {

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

}  // namespace kvd::base
