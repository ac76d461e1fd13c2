// Notices that another program lists or reads the directories of a member's log and database.
//
// A copy (`cp -r`, tar, rsync) lists a directory, and then opens its files. `du`, `find` and `ls` only list it. The system
// does not tell who has opened a file, so the member marks what it opens itself. An opening that it does not mark counts
// as a copy, which costs disk space and suspends direct log writes. Files named *.tmp never count.
//
// Thread-safety: thread-safe.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/mutex.h"

namespace kvd::base {

class CopyWatch {
 public:
  // Each number grows when another program opens a directory, or a file in one.
  struct Openings {
    uint64_t directories = 0;
    uint64_t files = 0;
  };
  // While it exists, openings of files with the name in `path` are the member's own. An empty path stands for the
  // directories. `watch` may be null.
  class Own {
   public:
    Own(CopyWatch* watch, std::string_view path);
    ~Own();
    Own(const Own&) = delete;
    Own& operator=(const Own&) = delete;

   private:
    CopyWatch* const watch_;
    const std::string name_;
  };

  // `copy_time`: how long a copy may go on after it has opened a file.
  explicit CopyWatch(Nanos copy_time) : copy_time_(copy_time) {}
  ~CopyWatch();
  CopyWatch(const CopyWatch&) = delete;
  CopyWatch& operator=(const CopyWatch&) = delete;

  // Returns a number for Unwatch. If the system cannot watch the directory, logs that and returns -1.
  int Watch(const std::string& directory);
  void Unwatch(int number);

  Openings openings();
  Nanos copy_time() const { return copy_time_; }

 private:
  void ReadEvents() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Nanos copy_time_;
  Mutex mutex_;
  int inotify_ ABSL_GUARDED_BY(mutex_) = -1;
  std::multiset<std::string, std::less<>> own_ ABSL_GUARDED_BY(mutex_);
  Openings openings_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::base
