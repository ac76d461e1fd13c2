// Tells whether `exit` may have destroyed static objects of RocksDB. RocksDB makes them when it opens its
// first database, so they go before any global of the program that holds a member. Also keeps the library's threads from
// opening a database while `exit` runs, and ends them before `exit` destroys the libraries.
//
// Thread-safety: thread-safe.
#pragma once

#include <functional>

namespace kvd::embed {

// Call it after a database has been opened. Further calls do nothing.
void WatchForExit();
bool IsProcessExiting();

// While such an object exists, `exit` waits up to 30 seconds before it destroys static objects. It belongs to the
// thread that has made it.
class ExitDelay {
 public:
  ExitDelay();
  ~ExitDelay();
  ExitDelay(const ExitDelay&) = delete;
  ExitDelay& operator=(const ExitDelay&) = delete;

  // `exit` had begun before, and does not wait.
  bool is_too_late() const { return is_too_late_; }

 private:
  bool is_too_late_ = false;
};

// While such an object exists, `exit` runs `halt` after the destructors of the program's globals, and before those of the
// libraries that libkvd uses. `halt` runs on a thread of its own, for which `exit` waits up to 2 seconds.
class HaltAtExit {
 public:
  explicit HaltAtExit(std::function<void()> halt);
  ~HaltAtExit();
  HaltAtExit(const HaltAtExit&) = delete;
  HaltAtExit& operator=(const HaltAtExit&) = delete;
};

}  // namespace kvd::embed
