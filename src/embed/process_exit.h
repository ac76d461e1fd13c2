// Tells whether `exit` may have destroyed static objects of RocksDB. RocksDB makes them when it opens its
// first database, so they go before any global of the program that holds a member. Also keeps the library's threads from
// opening a database while `exit` runs.
//
// Thread-safety: thread-safe.
#pragma once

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

}  // namespace kvd::embed
