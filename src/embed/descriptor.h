// Owns a file descriptor.
//
// Thread-safety: immutable.
#pragma once

#include <unistd.h>

namespace kvd::embed {

struct Descriptor {
  explicit Descriptor(int opened) : fd(opened) {}
  ~Descriptor() {
    if (fd >= 0) close(fd);
  }
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;

  const int fd;  // -1: see errno
};

}  // namespace kvd::embed
