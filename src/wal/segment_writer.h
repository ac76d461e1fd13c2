// Writes to the end of the last segment, with direct I/O where it can (docs/decisions/0039-direct-log-writes.md).
//
// A direct write has whole blocks: the earlier bytes of its first block, the new bytes, and zeros. The page cache
// writes the same blocks, so the disk has the same content either way.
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

  explicit SegmentWriter(std::unique_ptr<base::File> file);

  // REQUIRES: nothing that is needed lies after `offset`. After an error, the call may be repeated.
  absl::Status Write(uint64_t offset, std::string_view data, bool may_be_direct);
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
  absl::Status WriteBlocks(uint64_t offset, std::string_view data);

  const std::unique_ptr<base::File> file_;
  base::DirectIo* const direct_io_;  // file_, or null
  uint64_t allocated_;  // direct writes stay within it, so that their zeros never extend the file
  std::vector<Block> blocks_{1};
  std::optional<uint64_t> head_end_;  // the offset for which LoadHead has nothing to do
  bool was_direct_ = false;
};

}  // namespace kvd::wal
