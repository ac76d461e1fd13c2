// A second interface of a base::File, which controls its use of the page cache. File::Sync is still needed: it flushes
// the cache of the disk, and the metadata of the file. The interface has an effect only on ext4 and XFS, which
// overwrite allocated blocks in place.
//
// Thread-safety: thread-compatible. Ownership: the interface is a part of the file object, and is destroyed with it.
// Errors: as in file_system.h.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/status/status.h"

namespace kvd::base {

// Direct I/O needs offsets, sizes and addresses that are multiples of this number of bytes.
inline constexpr size_t kDirectAlignment = 4096;

class DirectIo {
 public:
  virtual ~DirectIo() = default;
  // Returns whether direct I/O (O_DIRECT) is on afterwards. While it is on, File::ReadAt must not be called, and
  // File::WriteAt takes only aligned pieces.
  virtual bool SetDirect(bool on) = 0;
  // Starts to write the cached bytes before `end` to the disk, so that a later Sync does not fill the disk's queue.
  // `paced`: first waits for those of earlier calls. Their errors are then returned here, and not again by Sync.
  virtual absl::Status WriteBack(uint64_t /*end*/, bool /*paced*/) { return absl::OkStatus(); }
};

}  // namespace kvd::base
