// The responses of a stream as a member has sent them, for a program that prints or stores them.
//
// Threads: the public functions are thread-safe. Ownership: see Activity.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "client/activity.h"
#include "client/mailbox.h"
#include "kvd/watch.h"

namespace kvd::embed {

// For a watch that may wait longer than its patience. Both functions run on the client's loop.
struct Outages {
  // OK when a member has the watch. Otherwise why none has.
  std::function<void(const Status& link)> on_link = [](const Status&) {};
  // Is asked once, when an outage has lasted for the patience. True: the watch waits on, without a limit.
  std::function<bool(const Status& why)> outlasts = [](const Status&) { return false; };
};

class Messages : public Activity {
 public:
  // Both fail when no member has served them for `patience`. A call is repeated only before its first message.
  static std::shared_ptr<Messages> OfCall(const std::shared_ptr<Connection>& shared,
                                          const StreamRequest& request, std::chrono::milliseconds patience,
                                          const Limit& limit);
  // Without the responses that create the watch. See WatchStream.
  static std::shared_ptr<Messages> OfWatch(const std::shared_ptr<Connection>& shared, const KeyRange& keys,
                                           const WatchOptions& options, std::chrono::milliseconds patience,
                                           Outages outages);

  // As Feed::Next. After the last message of a call that has succeeded, there is no value and the status is OK.
  Result<std::string> Next(const CallOptions& options) { return mailbox_->Next(options).Get(); }
  // As in Watcher.
  virtual void RequestProgress() {}

 protected:
  Messages(const std::shared_ptr<Connection>& shared, std::chrono::milliseconds patience)
      : Activity(shared), patience_(patience) {}
  virtual void SetPaused(bool paused) = 0;
  void Push(const std::string& message);

  const std::chrono::milliseconds patience_;
  Steps give_up_{*connection_};
  const std::shared_ptr<Mailbox<std::string>> mailbox_ =
      std::make_shared<Mailbox<std::string>>(*connection_, [this] { Post([this] { SetPaused(false); }); });
};

}  // namespace kvd::embed
