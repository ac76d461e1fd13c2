// The temporary files below <data-dir>/member/snap: snapshots that are being received. A file is removed when its
// last reference goes. No file takes the space that the log and the database need.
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

  // No file is begun that would leave less than `reserve_bytes` free on the disk.
  SnapshotFiles(base::FileSystem& fs, std::string dir, uint64_t reserve_bytes);
  ~SnapshotFiles();

  std::shared_ptr<const Temporary> NewFile();
  // kResourceExhausted if this many more bytes would not leave the reserve free.
  absl::Status CheckRoom(uint64_t bytes) const;

  // Removes the files of an earlier process. Before NewFile is called.
  absl::Status RemoveLeftOver();

 private:
  base::FileSystem& fs_;
  const std::string dir_;
  const uint64_t reserve_bytes_;
  const std::shared_ptr<Owner> owner_;
  std::atomic<uint64_t> next_{1};
};

// The CRC-32C of the whole file.
absl::StatusOr<uint32_t> ChecksumOfFile(base::FileSystem& fs, const std::string& path);

}  // namespace kvd::server
