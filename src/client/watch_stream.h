// A watch that continues at another member when its stream is lost.
//
// Threads: for the client's loop. Events never run within a function of this class, and may destroy it.
// Ownership: borrows the connection.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "client/activity.h"
#include "client/connection.h"
#include "kvd/keys.h"
#include "kvd/watch.h"

namespace etcdserverpb {
class WatchResponse;
}

namespace kvd::embed {

class WatchStream {
 public:
  struct Events {
    // OK: a member has the watch. Otherwise why it was lost; the watch goes on.
    std::function<void(const Status& link)> on_link;
    // Also all reports of progress. `bytes`: about their size in memory.
    std::function<void(Changes changes, size_t bytes)> on_changes;
    std::function<void(const Status& why)> on_end;
    // The WatchResponse of the next on_changes or on_end. It must not destroy the watch.
    std::function<void(const std::string& message)> on_message = [](const std::string&) {};
  };

  // `needs_leader`: see StreamRequest.
  WatchStream(Connection& connection, KeyRange keys, const WatchOptions& options, bool needs_leader,
              Events events);

  // The cluster has had this revision. The watch ends with kOutOfRange if it finds the cluster below it.
  void NoteRevision(int64_t revision) { highest_ = std::max(highest_, revision); }
  void SetPaused(bool paused);
  // While this is set, the member is asked again and again: it ignores the request of a watch that is behind.
  void WantProgress(bool wanted);
  // False for a report of progress that the program has not asked for. Any such report ends WantProgress.
  bool IsWanted(const Changes& changes) {
    return !changes.events.empty() || std::exchange(wants_progress_, false) || options_.progress;
  }

 private:
  void Open();
  void AskForProgress();
  void CheckHistory();
  void OnMessage(const std::string& message);
  void OnCancelled(const etcdserverpb::WatchResponse& response);
  void OnLost(const Status& why);
  void Fail(const Status& why);

  Connection& connection_;
  const KeyRange keys_;
  const WatchOptions options_;
  const bool needs_leader_;
  const Events events_;
  int64_t next_revision_;  // where the watch goes on; 0: not known yet
  int64_t reported_ = 0;   // the highest Changes::revision
  int64_t highest_ = 0;    // see NoteRevision
  uint64_t cluster_id_ = 0;
  bool is_created_ = false;  // at the member of this stream
  bool paused_ = false;
  bool wants_progress_ = false;
  Steps steps_{connection_};
  Steps history_check_{connection_};
  std::unique_ptr<LoginStream> stream_;
};

}  // namespace kvd::embed
