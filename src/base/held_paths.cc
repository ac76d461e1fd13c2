#include "base/held_paths.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <utility>

#include "base/directory_lock.h"
#include "base/io_error.h"
#include "base/strings.h"

namespace kvd::base {
namespace {

std::string HeldKey(const std::string& path) {
  return path.substr(0, path.find_last_not_of('/') + 1);
}

}  // namespace

struct HeldPaths::Inode {
  Inode() = default;
  Inode(const Inode&) = delete;
  Inode& operator=(const Inode&) = delete;
  ~Inode() {
    if (fd >= 0) close(fd);
  }

  absl::Status CheckIsAt(const std::string& path) const {
    if (fd >= 0 && !is_locked) is_locked = LockDirectory(fd);
    struct stat named {};
    const bool found = TEMP_FAILURE_RETRY(stat(path.c_str(), &named)) == 0;
    if (const int error = errno; !found && error != ENOENT && error != ENOTDIR)
      return IoError("stat " + path, error);
    if (found && named.st_dev == identity.st_dev && named.st_ino == identity.st_ino) return absl::OkStatus();
    return absl::FailedPreconditionError(
        StrCat(path, found ? " was replaced" : " was moved or deleted", " while it was in use"));
  }

  struct stat identity {};
  int fd = -1;        // of a directory
  std::string alias;  // the name of `fd` in /proc; empty if there is none
  mutable std::atomic<bool> is_locked{false};
};

absl::Status HeldPaths::Hold(const std::string& path) {
  const auto inode = std::make_shared<Inode>();
  inode->fd = static_cast<int>(TEMP_FAILURE_RETRY(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)));
  const bool found = inode->fd >= 0 ? fstat(inode->fd, &inode->identity) == 0
                                    : errno == ENOTDIR && stat(path.c_str(), &inode->identity) == 0;
  if (const int error = errno; !found) return IoError("open " + path, error);
  // RocksDB takes only paths, so openat is of no use. /proc/self has no descriptors once the first thread has exited.
  const std::string alias = StrCat("/proc/thread-self/fd/", inode->fd);
  if (inode->fd >= 0 && inode->CheckIsAt(alias + "/.").ok()) inode->alias = alias;
  const MutexLock lock(mutex_);
  inodes_.emplace(HeldKey(path), inode);
  return absl::OkStatus();
}

void HeldPaths::Release(const std::string& path) {
  const MutexLock lock(mutex_);
  inodes_.erase(HeldKey(path));
}

HeldPaths::Inodes HeldPaths::All() const {
  const MutexLock lock(mutex_);
  return inodes_;
}

absl::Status HeldPaths::Check() const {
  for (const auto& [path, inode] : All()) {
    // The owner may have released and removed the path meanwhile.
    if (absl::Status there = inode->CheckIsAt(path); !there.ok() && All().contains(path)) return there;
  }
  return absl::OkStatus();
}

absl::StatusOr<ResolvedPath> HeldPaths::Resolve(const std::string& path, FileSystem::Access access) const {
  const bool reads = access == FileSystem::Access::kRead;
  if (absl::Status there = reads ? absl::OkStatus() : Check(); !there.ok()) return there;
  const Inodes inodes = All();
  // A directory sorts before those in it, so the innermost one comes first.
  for (auto held = inodes.rbegin(); held != inodes.rend(); ++held) {
    const auto& [directory, inode] = *held;
    if (inode->fd < 0 || !(path.starts_with(directory + "/") || (reads && path == directory))) continue;
    const absl::Status there = reads ? inode->CheckIsAt(directory) : absl::OkStatus();
    if (inode->alias.empty() && !there.ok()) return there;
    // A read keeps the usual name where it can, for tools such as strace and auditd.
    if (inode->alias.empty() || (reads && there.ok())) break;
    return ResolvedPath{inode->alias + path.substr(directory.size()), inode};
  }
  return ResolvedPath{path, nullptr};
}

std::shared_ptr<const int> HeldPaths::DescriptorOf(const std::string& path) const {
  const MutexLock lock(mutex_);
  const auto held = inodes_.find(HeldKey(path));
  if (held == inodes_.end() || held->second->fd < 0) return nullptr;
  return {held->second, &held->second->fd};
}

}  // namespace kvd::base
