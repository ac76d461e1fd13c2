// For code that is about to start a library which throws or aborts without a free file descriptor, as the event loops
// of Boost.Asio and gRPC do. It reserves nothing, so another thread can still take the descriptors.
//
// Thread-safety: thread-safe.
#pragma once

#include <sys/eventfd.h>
#include <unistd.h>

#include <cerrno>
#include <string_view>

#include "absl/status/status.h"
#include "base/io_error.h"

namespace kvd::base {

// Errors: kResourceExhausted; its text begins with `what`.
inline absl::Status CheckFreeDescriptors(int count, std::string_view what) {
  if (count == 0) return absl::OkStatus();
  const int fd = eventfd(0, EFD_CLOEXEC);
  if (fd < 0) return IoError(what, errno);
  absl::Status others = CheckFreeDescriptors(count - 1, what);
  close(fd);
  return others;
}

}  // namespace kvd::base
