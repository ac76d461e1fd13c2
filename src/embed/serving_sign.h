// Lets the processes of a shared store sleep until the one that serves it stops. That process keeps a FIFO open, and the
// kernel wakes all readers when it closes the FIFO or dies. The sign is only a hint: the lock decides who serves.
// Without a sign, as on a file system without FIFOs, the others poll the lock.
//
// Thread-safety: thread-safe.
#pragma once

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <mutex>
#include <optional>
#include <stop_token>

#include "embed/descriptor.h"

namespace kvd::embed {

class ServingSign {
 public:
  // `directory`: of the shared store's lock. It is borrowed, except by Show(false). Null: the store is not shared.
  explicit ServingSign(const Descriptor* directory) : directory_(directory == nullptr ? -1 : directory->fd) {}

  void Show(bool serves) {
    const std::lock_guard lock(mutex_);
    shown_.reset();
    if (!serves || directory_ < 0) return;
    mkfifoat(directory_, kName, S_IRUSR | S_IWUSR);
    shown_.emplace(Open(O_RDWR));
  }

  // A FIFO in a closed store would fail or block programs that copy it. REQUIRES: this process still has the lock.
  void RemoveName() const { unlinkat(directory_, kName, 0); }

  // Waits while another process shows the sign, for at most 5 seconds. False if none does, and after a stop request.
  bool AwaitEnd(const std::stop_token& stop) const {
    constexpr int kLimitMs = 5000;
    const Descriptor sign(Open(O_RDONLY));
    char byte = 0;
    // Without a writer, the read finds the end of the file.
    if (sign.fd < 0 || read(sign.fd, &byte, 1) >= 0 || errno != EAGAIN) return false;
    const Descriptor stopped(eventfd(0, EFD_CLOEXEC));
    if (stopped.fd < 0) return false;
    const std::stop_callback on_stop(stop, [&stopped] { eventfd_write(stopped.fd, 1); });
    std::array<pollfd, 2> events{{{sign.fd, POLLIN, 0}, {stopped.fd, POLLIN, 0}}};
    return poll(events.data(), events.size(), kLimitMs) >= 0 && !stop.stop_requested();
  }

 private:
  static constexpr const char* kName = "serving";

  int Open(int access) const {
    return openat(directory_, kName, access | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
  }

  const int directory_;
  std::mutex mutex_;
  std::optional<Descriptor> shown_;
};

}  // namespace kvd::embed
