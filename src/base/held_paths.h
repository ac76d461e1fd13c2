// The directories and lock files that a store has in use (decision 47). A lock follows its directory when that is
// renamed, but a path does not. So each change of a file first checks that the held paths still name the same
// inodes, and then goes through a descriptor of the directory.
//
// Thread-safety: thread-safe; the calls block on the disk. Errors: as FileSystem::CheckHeld.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "base/mutex.h"

namespace kvd::base {

class HeldPaths {
 public:
  // These four functions implement Hold, Release, CheckHeld and Resolve of FileSystem.
  absl::Status Hold(const std::string& path);
  void Release(const std::string& path);
  absl::Status Check() const;
  absl::StatusOr<ResolvedPath> Resolve(const std::string& path, FileSystem::Access access) const;

  // The descriptor of a held directory, which stays open while the pointer lives. Null for other paths.
  std::shared_ptr<const int> DescriptorOf(const std::string& path) const;

 private:
  struct Inode;
  using Inodes = std::map<std::string, std::shared_ptr<const Inode>>;  // by their path without a last slash

  // A copy, so that no thread waits for the disk with the mutex.
  Inodes All() const;

  mutable Mutex mutex_;
  Inodes inodes_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::base
