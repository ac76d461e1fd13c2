// What watch, make-mirror, lock, elect and lease keep-alive have in common. Like those of etcdctl, they wait for a
// cluster that is away, however long that takes. A --command-timeout that the user has set limits only the first contact.
// A line on stderr says when a wait begins, and one when it ends.
//
// Thread-safety: thread-safe. Ownership: borrows the session and the flags.
#pragma once

#include <memory>
#include <thread>

#include "base/notification.h"
#include "client/messages.h"
#include "command.h"

namespace kvd::ctl {

class LastingCommand {
 public:
  LastingCommand(Session& session, const FlagSet& flags);
  ~LastingCommand();
  LastingCommand(const LastingCommand&) = delete;
  LastingCommand& operator=(const LastingCommand&) = delete;

  // Records the result of an attempt. True if it has failed, and is to be repeated after a pause that has now passed.
  // False after a signal that CatchStopSignals catches.
  bool Repeats(const Status& attempt);
  // Client::Call for a request that may be repeated.
  Status Call(const Client::Message& request, Client::Message* response);
  // The same for a large response, which may take any time.
  Status Transfer(const Client::Message& request, Client::Message* response);

  // Whether a watch ends if its member has had no leader for --command-timeout. That of `etcdctl watch` does.
  enum class WithoutLeader { kEnd, kWait };
  std::shared_ptr<embed::Messages> Watch(const KeyRange& keys, const WatchOptions& options,
                                         WithoutLeader rule);

 private:
  class Contact;

  void ReportWaits();

  Session& session_;
  Client& client_;
  const std::shared_ptr<Contact> contact_;  // shared with the watches
  base::Notification ended_;
  std::thread reporter_;  // the last member: it uses the others
};

}  // namespace kvd::ctl
