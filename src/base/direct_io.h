// A second interface of a base::File whose writes can bypass the page cache (O_DIRECT). File::Sync is still needed:
// it flushes the cache of the disk, and the metadata of the file.
//
// Thread-safety: thread-compatible. Ownership: the interface is a part of the file object, and is destroyed with it.
#pragma once

#include <cstddef>

namespace kvd::base {

// Direct I/O needs offsets, sizes and addresses that are multiples of this number of bytes.
inline constexpr size_t kDirectAlignment = 4096;

class DirectIo {
 public:
  virtual ~DirectIo() = default;
  // Returns whether direct I/O is on afterwards. It stays off on a file system that is not known to support it well.
  // While it is on, File::ReadAt must not be called, and File::WriteAt takes one aligned piece.
  virtual bool SetDirect(bool on) = 0;
};

}  // namespace kvd::base
