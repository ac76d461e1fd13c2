// The file of a Unix domain socket on which this process listens.
//
// Thread-safety: thread-compatible. Errors: none; a file that cannot be removed stays for the next listener.
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <string>
#include <system_error>

namespace kvd::net {

class SocketFile {
 public:
  SocketFile() = default;  // no file
  // REQUIRES: the socket has just been bound.
  explicit SocketFile(const std::string& path) {
    std::error_code no_directory;  // a program with libkvd may change its working directory before Remove
    if (stat(path.c_str(), &bound_) == 0) path_ = std::filesystem::absolute(path, no_directory).string();
  }

  // Leaves another process's socket alone, which is at the path if the directory was replaced. To be called before the
  // socket is closed, because its inode number can be used again afterwards.
  void Remove() const {
    struct stat named {};
    if (stat(path_.c_str(), &named) == 0 && named.st_dev == bound_.st_dev && named.st_ino == bound_.st_ino)
      unlink(path_.c_str());
  }

 private:
  std::string path_;
  struct stat bound_ {};
};

}  // namespace kvd::net
