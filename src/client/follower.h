// Reads a range, and watches it from the revision of that read. It reads again when the watch cannot go on:
// after a compaction, and when the cluster has been replaced by one with another history.
//
// Threads: for the client's loop. Events never run within a function of this class, and may destroy it.
// Ownership: borrows the connection.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "client/activity.h"
#include "client/watch_stream.h"
#include "kvd/keys.h"
#include "kvd/watch.h"

namespace etcdserverpb {
class RangeResponse;
}

namespace kvd::embed {

class Follower {
 public:
  struct Events {
    // All keys, which replace all that were reported before.
    std::function<void(Page all)> on_state;
    std::function<void(Changes changes)> on_changes;  // also reports of progress
    std::function<void(const Status& why)> on_end;
    // OK: the follower is up to date, or catches up. Otherwise why it does not.
    std::function<void(const Status& link)> on_link = [](const Status&) {};
  };

  Follower(Connection& connection, KeyRange keys, Events events);

  // As those of WatchStream.
  void SetPaused(bool paused);
  void WantProgress(bool wanted);

 private:
  void Load();
  void ReadPage(const KeyRange& rest);
  void OnPage(const KeyRange& rest, Result<etcdserverpb::RangeResponse> response);
  void StartWatch();
  void Reload(const Status& why);

  Connection& connection_;
  const KeyRange keys_;
  const Events events_;
  Page loading_;
  int64_t revision_ = 0;  // of what has been reported
  bool paused_ = false;
  bool wants_progress_ = false;
  Steps steps_{connection_};
  std::unique_ptr<WatchStream> watch_;  // null while loading
};

}  // namespace kvd::embed
