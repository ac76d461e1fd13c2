// A value that is made from files, and made again when one of them has changed. For the source files of net/tls.
//
// Thread-safety: thread-safe. Ownership: a value lives as long as a caller holds it.
#pragma once

#include <sys/stat.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "base/log.h"
#include "base/mutex.h"

namespace kvd::net::tls_internal {

template <typename T>
class WatchedFiles {
 public:
  using Value = std::shared_ptr<const T>;

  // Empty paths are ignored. A directory changes when a file is added or removed.
  WatchedFiles(std::vector<std::string> paths, std::function<absl::StatusOr<T>()> load)
      : paths_(std::move(paths)), load_(std::move(load)) {}

  // Errors: those of `load`, until it has succeeded once. Later ones are logged, and the previous value is returned.
  absl::StatusOr<Value> Get() {
    base::MutexLock lock(mutex_);
    std::vector<Stamp> stamps = Look();
    const bool changed = stamps != stamps_;
    // A failure may pass without a change, for example a lack of file descriptors.
    if (!changed && !failed_ && value_ != nullptr) return value_;
    stamps_ = std::move(stamps);
    absl::StatusOr<T> loaded = load_();
    failed_ = !loaded.ok();
    if (loaded.ok()) {
      value_ = std::make_shared<const T>(*std::move(loaded));
      ++version_;
    } else if (value_ == nullptr) {
      return loaded.status();
    } else if (changed) {
      KVD_LOG(kWarn, "changed TLS files cannot be used; those read before stay in force",
              {"error", loaded.status()});
    }
    return value_;
  }

  // Whether the files can be used as they are now.
  bool Loads() {
    Get().IgnoreError();
    base::MutexLock lock(mutex_);
    return !failed_;
  }

  // How many values there have been. Does not wait for a read.
  uint64_t version() const { return version_; }

 private:
  using Stamp = std::array<int64_t, 7>;

  std::vector<Stamp> Look() const {
    std::vector<Stamp> stamps;
    for (const std::string& path : paths_) {
      struct stat file {};
      if (path.empty() || ::stat(path.c_str(), &file) != 0) file = {};
      stamps.push_back({static_cast<int64_t>(file.st_dev), static_cast<int64_t>(file.st_ino), file.st_size,
                        file.st_mtim.tv_sec, file.st_mtim.tv_nsec, file.st_ctim.tv_sec,
                        file.st_ctim.tv_nsec});
    }
    return stamps;
  }

  const std::vector<std::string> paths_;
  const std::function<absl::StatusOr<T>()> load_;
  std::atomic<uint64_t> version_{0};
  base::Mutex mutex_;
  std::vector<Stamp> stamps_ ABSL_GUARDED_BY(mutex_);  // at the latest attempt
  bool failed_ ABSL_GUARDED_BY(mutex_) = false;
  Value value_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::net::tls_internal
