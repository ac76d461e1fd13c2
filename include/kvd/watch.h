// Watches report the changes of keys in their order, each once. A mirror keeps a copy of keys in this
// process. Both go on at another member when their own is lost.
//
// Threads: Watch::Next is for one thread at a time. All other functions may be called from any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "kvd/future.h"
#include "kvd/keys.h"
#include "kvd/status.h"

namespace kvd {

struct Event {
  bool is_delete = false;  // then `kv` has only the key and mod_revision
  KeyValue kv;
};

// The changes of some keys, in their order. It goes on at another member when its own is lost.
class KVD_API Watch {
 public:
  virtual ~Watch() = default;
  // Waits for changes. Errors: kDeadlineExceeded if there are none in time, and the watch goes on;
  // kOutOfRange if the next changes are compacted; kCancelled after Cancel; kAborted after Member::Stop. The
  // watch has ended after every error except kDeadlineExceeded.
  virtual Result<std::vector<Event>> Next(std::chrono::milliseconds timeout = std::chrono::hours(24)) = 0;
  // Ends Next, which another thread may be in.
  virtual void Cancel() = 0;
};

struct Change {
  bool is_delete = false;  // then `kv` has only the key and mod_revision
  KeyValue kv = {};
  // With WatchOptions::previous. Nothing for a new key, and if the old value is compacted.
  std::optional<KeyValue> previous = {};
};

// The changes of one revision are never split.
struct Changes {
  std::vector<Change> events = {};  // empty in a report of progress
  int64_t revision = 0;             // all changes up to this one have been reported
};

struct WatchOptions {
  int64_t from_revision = 0;  // 0: changes from now on. Otherwise those since that revision, with it
  bool previous = false;
  // Also reports progress while nothing changes, as often as the member's --watch-progress-notify-interval
  // says, and after a compaction or when the member stops.
  bool progress = false;
  bool no_puts = false;
  bool no_deletes = false;
};

// A watch with options. Errors of Next: as Feed; kPermissionDenied; kOutOfRange if the next changes are
// compacted, or if the members now have a lower revision or belong to another cluster.
class KVD_API Watcher : public Feed<Changes> {
 public:
  // Asks for one report of progress. It comes when the watch has caught up with its member.
  virtual void RequestProgress() = 0;
};

struct MirrorOptions {
  // Gets all keys first, and then each change, with its previous value. It runs as the callbacks of futures
  // do, after the mirror has changed, and not after the mirror's destructor has returned. If changes were
  // compacted before the mirror saw them, it gets the difference; deletions then have the revision of the new
  // state.
  std::function<void(const Changes& changes)> on_change = nullptr;
};

// A copy of a range. It is always a state that the range has had, at revision(). Reads make no call, so they can miss
// the last write of this process: Reach its revision first.
class KVD_API Mirror {
 public:
  virtual ~Mirror() = default;
  virtual std::optional<KeyValue> Get(std::string_view key) const = 0;
  // The keys with this prefix, and their revision.
  virtual Page List(std::string_view prefix = {}) const = 0;
  virtual int64_t revision() const = 0;
  // OK while the mirror follows a member that has a leader. kUnavailable while it looks for one, and while it
  // pauses because 8 MiB of changes wait for `on_change`. After any other error it changes no more.
  // A member that hangs is noticed within about 15 seconds.
  virtual Status status() const = 0;
  // Waits until revision() is at least `wanted`, for example to read what this program has written.
  Status Reach(int64_t wanted, const CallOptions& options = {}) { return ReachAsync(wanted, options).Get(); }
  virtual Future<Status> ReachAsync(int64_t wanted, const CallOptions& options = {}) = 0;
};

}  // namespace kvd
