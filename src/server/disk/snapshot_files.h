// The temporary files below <data-dir>/member/snap: snapshots that are being received. A file is removed when its
// last reference goes.
//
// Thread-safety: thread-safe. References may outlive this object; their files then stay until the next start.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::server {

class SnapshotFiles {
  struct Owner;

 public:
  // A name for a new file, which is removed with the last reference.
  class Temporary {
   public:
    Temporary(std::shared_ptr<Owner> owner, std::string path);
    ~Temporary();
    Temporary(const Temporary&) = delete;
    Temporary& operator=(const Temporary&) = delete;
    const std::string& path() const { return path_; }

   private:
    const std::shared_ptr<Owner> owner_;
    const std::string path_;
  };

  SnapshotFiles(base::FileSystem& fs, std::string dir);
  ~SnapshotFiles();

  std::shared_ptr<const Temporary> NewFile();
  // The same for a file or directory elsewhere, which RemoveLeftOver does not find.
  std::shared_ptr<const Temporary> Own(const std::string& path) {
    return std::make_shared<Temporary>(owner_, path);
  }

  // Removes the files of an earlier process. Before NewFile is called.
  absl::Status RemoveLeftOver();

 private:
  base::FileSystem& fs_;
  const std::string dir_;
  const std::shared_ptr<Owner> owner_;
  std::atomic<uint64_t> next_{1};
};

// Of the first bytes of a file.
struct FileSum {
  uint64_t bytes = 0;
  uint32_t crc32c = 0;
  friend bool operator==(const FileSum&, const FileSum&) = default;
};
// Continues `sum` up to the offset `end`, or the end of the file.
absl::StatusOr<FileSum> SumOfFile(base::FileSystem& fs, const std::string& path, FileSum sum = {},
                                  uint64_t end = UINT64_MAX);

}  // namespace kvd::server
