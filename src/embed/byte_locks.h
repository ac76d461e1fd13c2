// Locks on the bytes of a file, with which the processes of a shared store tell each other their options. A lock belongs
// to the open file, and the kernel releases it when its process is killed. No function waits.
//
// Thread-safety: thread-safe.
#pragma once

#include <fcntl.h>

#include <cstdint>
#include <optional>

#include "embed/descriptor.h"

namespace kvd::embed {

struct ByteRange {
  int64_t first = 0;
  int64_t length = 1;  // 0: all bytes from `first` on
};

// `type` is F_RDLCK, F_WRLCK or F_UNLCK.
inline struct flock LockRequest(int type, ByteRange bytes) {
  struct flock request {};
  request.l_type = static_cast<decltype(request.l_type)>(type);
  request.l_whence = SEEK_SET;
  request.l_start = bytes.first;
  request.l_len = bytes.length;
  return request;
}

// False: see errno.
inline bool LockBytes(const Descriptor& file, int type, ByteRange bytes) {
  struct flock request = LockRequest(type, bytes);
  return fcntl(file.fd, F_OFD_SETLK, &request) == 0;
}

// One of the locks of others that would refuse this one.
inline std::optional<ByteRange> ConflictingLock(const Descriptor& file, int type, ByteRange bytes) {
  struct flock request = LockRequest(type, bytes);
  if (fcntl(file.fd, F_OFD_GETLK, &request) != 0 || request.l_type == F_UNLCK) return std::nullopt;
  return ByteRange{request.l_start, request.l_len};
}

inline bool WouldConflict(const Descriptor& file, int type, ByteRange bytes) {
  return ConflictingLock(file, type, bytes).has_value();
}

}  // namespace kvd::embed
