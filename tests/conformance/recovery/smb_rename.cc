// For LD_PRELOAD: as on an SMB share, a directory cannot be renamed while the process has a file in it open.
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <string>
#include <system_error>

extern "C" int rename(const char* from, const char* to) noexcept {
  namespace fs = std::filesystem;
  std::error_code ignored;
  const std::string below = fs::weakly_canonical(from, ignored).string() + "/";
  for (const fs::directory_entry& descriptor : fs::directory_iterator("/proc/self/fd", ignored)) {
    if (fs::read_symlink(descriptor, ignored).string().starts_with(below)) {
      errno = EACCES;
      return -1;
    }
  }
  return static_cast<int>(syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0));
}
