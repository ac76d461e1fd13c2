// Tells a takeover of a shared store from a start after the store was closed. Only in the second case has nobody tried to
// renew a lease or to resume a watch meanwhile.
//
// Each process holds a read lock on the file shared/open. The serving process makes that file one byte long. A process
// that finds no lock is the first one, and empties the file. The kernel releases the lock of a process that is killed.
//
// Thread-safety: thread-compatible. Ownership: owns the file.
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <memory>
#include <tuple>
#include <utility>

#include "absl/status/status.h"
#include "client/connection.h"
#include "client/waits.h"
#include "embed/byte_locks.h"

namespace kvd::embed {

class SharedPresence {
 public:
  // Call it first. Errors: those of `limit` and of the file system.
  Status Enter(std::unique_ptr<Descriptor> file, const Limit& limit) {
    file_ = std::move(file);
    if (LockBytes(*file_, F_WRLCK, {}) && ftruncate(file_->fd, 0) != 0) return Failure();
    while (!LockBytes(*file_, F_RDLCK, {})) {
      if (errno != EAGAIN && errno != EACCES) return Failure();
      if (Status over = limit.Pause(std::chrono::milliseconds(1)); !over.ok()) return over;
    }
    return {};
  }
  // This process serves the store. The byte is a hole, which needs no disk space.
  void NoteServing() const { std::ignore = ftruncate(file_->fd, 1); }
  // Whether some process has had the store open at all times since it was last served.
  bool HasStayedOpen() const {
    struct stat facts {};
    return fstat(file_->fd, &facts) == 0 && facts.st_size > 0;
  }

 private:
  static Status Failure() { return FromAbsl(absl::ErrnoToStatus(errno, "cannot lock shared/open")); }

  std::unique_ptr<Descriptor> file_;
};

}  // namespace kvd::embed
