// The hub's state of one watch. It is small, because there may be a hundred thousand watches, most of them
// idle.
#pragma once

#include <cstdint>

namespace kvd::server {

struct Stream;
struct WatcherGroup;

// Used on the hub's watch executor only.
struct Watcher {
  enum class State : uint8_t {
    kSynced,   // has all its events up to the hub's revision, and gets new ones when they are published
    kNew,      // starts at an old revision, and waits for WatchHub::Options::await_commits
    kBehind,   // waits in the hub's queue for a read of history
    kReading,  // takes part in the present read of history
    kBlocked,  // is behind, and its stream is full
    kLarge,    // is behind, and waits for a read of its next revision alone: the previous records are large
  };
  enum Flag : uint8_t {
    kNoPut = 1,
    kNoDelete = 2,
    kPrevKv = 4,
    kProgressNotify = 8,
    kFragment = 16,
    kSentSinceTick = 32,  // has got events since the last tick of the progress timer
    kStartsLater = 64,    // started after the revision that was current then: see Stream::later_starts
  };
  static constexpr uint32_t kNoSlot = UINT32_MAX;

  bool has(Flag f) const { return (flags & f) != 0; }
  // The watch's filters let this kind of event pass.
  bool wants(bool is_delete) const { return !has(is_delete ? kNoDelete : kNoPut); }

  Stream* stream = nullptr;
  int64_t id = 0;
  // Events below this revision are not sent: they are before the start of the watch, or were sent already.
  int64_t next_revision = 0;
  // Progress responses below this revision are not sent, because the watch starts after it.
  int64_t progress_from = 0;
  // A client that loses its stream continues after this revision: that of its last event or progress response.
  int64_t told = 0;
  uint64_t serial = 0;  // numbers all watchers of the hub
  WatcherGroup* group = nullptr;
  Watcher* next_in_group = nullptr;
  Watcher* prev_in_group = nullptr;
  uint32_t slot = kNoSlot;  // its place in DueEvents, if it is due events
  State state = State::kSynced;
  uint8_t flags = 0;
};

}  // namespace kvd::server
