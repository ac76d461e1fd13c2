// Writes to the end of the last segment, with direct I/O where it can (docs/decisions/0039-direct-log-writes.md).
//
// A direct write has whole blocks: the earlier bytes of its first block, the new bytes, and zeros. The page cache
// writes the same blocks, so the disk has the same content either way.
//
// A block is *prepared* once it has been written. A sync of prepared blocks changes no metadata of the file system. The
// writer prepares blocks with zeros, which is what they read as before, and never one that a Write has touched.
//
// Thread-safety: thread-compatible. Ownership: the writer owns the file. Offsets and sizes are in bytes.
// Errors: base/file_system.h lists the status codes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "base/direct_io.h"
#include "base/file_system.h"

namespace kvd::wal {

class SegmentWriter {
 public:
  // Longer writes use the page cache, which bounds the memory of this object.
  static constexpr size_t kMostDirectBytes = size_t{1} << 20;
  static constexpr size_t kMostZeroBytes = size_t{512} << 10;

  explicit SegmentWriter(std::unique_ptr<base::File> file);

  // If the data reach a block that is not prepared, the same write prepares up to `zero_bytes` after them.
  // REQUIRES: nothing that is needed lies after `offset`. After an error, the call may be repeated.
  absl::Status Write(uint64_t offset, std::string_view data, bool may_be_direct, size_t zero_bytes = 0);
  // Prepares the blocks within `zero_bytes` after `offset`. True if it has written any, which need a Sync then.
  // Later writes report the errors. REQUIRES: nothing that is needed lies after `offset`.
  bool Prepare(uint64_t offset, size_t zero_bytes);
  // Whether Prepare would find a block to write.
  bool CanPrepare(uint64_t offset, size_t zero_bytes) const {
    return !ZerosAfter(offset, zero_bytes).empty();
  }
  // Starts to write the cached blocks before `end`, if a megabyte of them has gathered. Sync reports the errors.
  void WriteBack(uint64_t end);
  // Whether the last Write has waited for the disk. Sync is needed all the same.
  bool was_direct() const { return was_direct_; }
  absl::Status Sync() { return file_->Sync(); }
  absl::Status Truncate(uint64_t size);
  uint64_t allocated() const { return allocated_; }
  // After a failure, writes extend the file and report their own errors.
  void TryAllocate(uint64_t size) {
    if (size > allocated_ && file_->Preallocate(size).ok()) allocated_ = size;
  }

 private:
  struct alignas(base::kDirectAlignment) Block {
    char bytes[base::kDirectAlignment];
  };

  bool SetDirect(bool on) { return direct_io_ != nullptr && direct_io_->SetDirect(on); }
  // Makes blocks_ begin with the bytes of the file between the last block boundary and `offset`.
  bool LoadHead(uint64_t offset);
  absl::Status WriteBlocks(uint64_t offset, std::string_view data, std::string_view zeros);
  // The zeros for whole, allocated blocks within `bytes` after `offset` that are not prepared.
  std::string_view ZerosAfter(uint64_t offset, size_t bytes) const;

  const std::unique_ptr<base::File> file_;
  base::DirectIo* const direct_io_;  // file_, or null
  uint64_t allocated_;              // direct writes stay within it, so that their zeros never extend the file
  const bool overwrites_in_place_;  // otherwise prepared blocks would gain nothing
  uint64_t prepared_ = 0;           // the end of the last block that a write was tried for
  uint64_t written_back_ = 0;
  std::vector<Block> blocks_{1};
  std::optional<uint64_t> head_end_;  // the offset for which LoadHead has nothing to do
  bool was_direct_ = false;
};

}  // namespace kvd::wal
