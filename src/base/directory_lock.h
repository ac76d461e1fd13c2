// A shared flock on a directory. systemd's cleaner of /tmp and /var/tmp leaves such a directory alone. It would otherwise
// remove the files that a running store has not touched for days.
//
// Thread-safety: thread-safe; the calls block on the disk. Errors: none. A directory that cannot be locked stays without.
#pragma once

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <string>

namespace kvd::base {

// The lock lasts until `fd` is closed. False while another process, such as the cleaner, has an exclusive one.
inline bool LockDirectory(int fd) {
  return flock(fd, LOCK_SH | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

class DirectoryLock {
 public:
  explicit DirectoryLock(const std::string& path)
      : fd_(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {
    if (fd_ >= 0) LockDirectory(fd_);
  }
  ~DirectoryLock() {
    if (fd_ >= 0) close(fd_);
  }
  DirectoryLock(const DirectoryLock&) = delete;
  DirectoryLock& operator=(const DirectoryLock&) = delete;

 private:
  const int fd_;
};

}  // namespace kvd::base
