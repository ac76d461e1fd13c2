// Passes on what a member reports about itself: to Member::Start while that waits, and afterwards to the
// program and to the member's own client.
//
// Thread-safety: thread-safe. Ownership: shared by the Member and the callbacks of its server.
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "client/connection.h"
#include "client/waits.h"
#include "client/worker.h"
#include "kvd/status.h"

namespace kvd::embed {

// The error of a start that `limit` has ended before the member has reached `goal`.
Status GaveUpStart(const Limit& limit, const std::string& goal, std::string_view cause);

class MemberEvents {
 public:
  // `on_end` may be null.
  explicit MemberEvents(std::function<void(const Status&)> on_end) : on_end_(std::move(on_end)) {}

  enum class Stage : uint8_t { kStarting, kServes, kWrites, kFails, kEnded };
  void Reach(Stage stage);
  // The member has had an I/O error, and is to be opened again. It reaches kFails.
  void OnFailure(const Status& why);
  Status failure();
  // Goes back from kFails to kStarting.
  void StartAgain();
  // `why` is OK if the member was removed.
  void OnEnd(const Status& why);
  // Fails if the member ends, except that a removal counts as kEnded.
  Status Await(Stage stage, const Limit& limit);
  // The start is over, so `on_end` gets an end from now on. Fails if there has been one.
  Status FinishStart();

  // Once the member has ended, `connection` is closed, so that no watch or mirror waits for it.
  void CloseAtEnd(std::shared_ptr<Connection> connection);
  // Closes that connection with `why`, unless it is closed already, and waits until it is.
  void Disconnect(const Status& why);

 private:
  // REQUIRES: mutex_.
  void CloseIfEnded();

  const std::function<void(const Status&)> on_end_;
  // Closing waits for calls, which may wait for the thread that reports the end.
  const std::shared_ptr<Worker> closer_ = std::make_shared<Worker>("kvd-end");
  std::mutex mutex_;
  std::condition_variable_any settled_;
  Stage stage_ = Stage::kStarting;
  bool has_started_ = false;
  bool was_removed_ = false;
  Status failure_;             // of kFails
  Status cause_;               // of kEnded
  std::optional<Status> end_;  // the error of calls
  std::shared_ptr<Connection> connection_;
};

}  // namespace kvd::embed
