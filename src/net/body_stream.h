// The body of a request that its handler reads while it arrives: a sequence of messages, which may never end.
//
// The client is read only a little ahead of the handler. What the handler leaves when it waits for more is an incomplete
// message. It has the limits of a whole request: its size and its time. The session ends it if it does not fit into the member's memory.
//
// Thread: the I/O thread of the connection. Ownership: the session and the handler share it.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "base/clock.h"
#include "base/executor.h"

namespace kvd::net {

struct FrontDoorOptions;

class BodyStream final : public std::enable_shared_from_this<BodyStream> {
 public:
  // `on_room` is called when the handler waits for more. The arguments must be valid until Detach.
  BodyStream(base::Executor& thread, const FrontDoorOptions& options, std::function<void()> on_room);

  // For the handler.

  // What has arrived and is not taken. Valid until the handler returns or calls WhenMore.
  std::string_view bytes() const { return std::string_view(buffer_).substr(taken_); }
  void Take(size_t count);
  // Set once no more bytes follow. OK if the client has ended the body. Otherwise kInvalidArgument for a malformed
  // body, kResourceExhausted or kDeadlineExceeded for a message beyond the limits, kCancelled if the call has ended.
  const std::optional<absl::Status>& end() const { return end_; }
  // Posts `task` when there are more bytes, or the end has come. One task can wait.
  void WhenMore(base::Task task);

  // For the session.

  bool has_room() const { return waiting_ != nullptr || buffer_.size() < kAheadBytes; }
  size_t held_bytes() const { return buffer_.size(); }
  // These two do nothing after the end. An error drops the bytes.
  void Append(std::string_view more);
  void End(absl::Status why);
  // The response is complete, or the client has left.
  void Detach();

 private:
  static constexpr size_t kAheadBytes = size_t{64} * 1024;

  void LimitIncompleteMessage();
  void Wake();

  base::Executor& thread_;
  const FrontDoorOptions& options_;
  std::function<void()> on_room_;
  std::string buffer_;
  size_t taken_ = 0;  // of buffer_
  std::optional<absl::Status> end_;
  base::Task waiting_;
  std::optional<base::Nanos> incomplete_since_;
  base::Executor::TimerId timer_ = 0;
};

}  // namespace kvd::net
