// The store at one index as an etcd database file. The file is made while it is read, so it takes no space on
// the disk: each reader goes through the records of the store.
//
// As long as an image exists, compactions leave its records on the disk.
//
// Thread-safety: thread-safe. Make and Read take long, so no thread on which others wait may call them.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "raft/types.h"
#include "server/disk/snapshot_file.h"
#include "server/disk/snapshot_records.h"
#include "storage/image/image_pages.h"
#include "storage/store.h"

namespace kvd::server {

class SnapshotImage {
 public:
  // Reads all records once, to learn the size of the file. Only a checksum needs the large values.
  // Calls `go_on` from time to time.
  // Errors: kFailedPrecondition if the file format cannot hold a record; errors of `go_on`.
  static absl::StatusOr<std::shared_ptr<SnapshotImage>> Make(std::unique_ptr<storage::StoreImage> records,
                                                             GoOn go_on = AlwaysGoOn,
                                                             bool with_checksum = false);

  const raft::SnapshotMeta& meta() const { return meta_; }
  uint64_t size_bytes() const { return size_bytes_; }
  std::optional<uint32_t> crc32c() const { return crc32c_; }  // of the whole file
  // The result of SnapshotMembership (snapshot_membership.h).
  const std::string& membership() const { return membership_; }

  // Releases the store. Readers get kCancelled from now on.
  void Close();

  // Reads the file from its start to its end. Thread-compatible; may outlive the store after Close.
  class Reader {
   public:
    explicit Reader(std::shared_ptr<SnapshotImage> image) : image_(std::move(image)) {}
    // The next `max_bytes` bytes, or what is left of the file. Not to be called again after an error. Errors:
    // kCancelled after Close.
    absl::StatusOr<std::string> Read(size_t max_bytes);

   private:
    absl::Status Fill();

    const std::shared_ptr<SnapshotImage> image_;
    storage::image::ImagePages pages_;
    SnapshotRecords<storage::image::ImagePages> records_{pages_};
    storage::StoreImage::Position position_;  // the last record in `pages_`
    std::string made_;                        // bytes of the file
    size_t taken_ = 0;                        // of `made_`
    uint64_t made_bytes_ = 0;                 // of the file so far
  };

 private:
  explicit SnapshotImage(std::unique_ptr<storage::StoreImage> records) : records_(std::move(records)) {}

  raft::SnapshotMeta meta_;
  uint64_t size_bytes_ = 0;
  std::optional<uint32_t> crc32c_;
  std::string membership_;
  std::string head_;  // the first bytes of the file
  base::Mutex mutex_;
  std::unique_ptr<storage::StoreImage> records_ ABSL_GUARDED_BY(mutex_);  // null after Close
};

}  // namespace kvd::server
