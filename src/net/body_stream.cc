#include "net/body_stream.h"

#include <utility>

#include "base/strings.h"
#include "net/front_door.h"

namespace kvd::net {

BodyStream::BodyStream(base::Executor& thread, const FrontDoorOptions& options, std::function<void()> on_room)
    : thread_(thread), options_(options), on_room_(std::move(on_room)) {}

void BodyStream::Take(size_t count) {
  taken_ += count;
  if (count > 0) incomplete_since_.reset();
}

void BodyStream::WhenMore(base::Task task) {
  waiting_ = std::move(task);
  if (end_) return Wake();
  if (taken_ > 0) {
    buffer_.erase(0, std::exchange(taken_, 0));
    buffer_.shrink_to_fit();  // a stream may be idle for days
  }
  if (!buffer_.empty()) LimitIncompleteMessage();
  on_room_();
}

void BodyStream::LimitIncompleteMessage() {
  if (buffer_.size() > options_.max_http_body_bytes) {
    return End(absl::ResourceExhaustedError(
        base::StrCat("a message has more than ", options_.max_http_body_bytes, " bytes")));
  }
  const base::Nanos now = thread_.clock().Monotonic();
  if (!incomplete_since_) incomplete_since_ = now;
  const base::Nanos left = *incomplete_since_ + options_.TimeFor(buffer_.size()) - now;
  timer_ = thread_.PostAfter(left, [weak = weak_from_this()] {
    if (const std::shared_ptr<BodyStream> self = weak.lock())
      self->End(absl::DeadlineExceededError("the request did not arrive in time"));
  });
}

void BodyStream::Append(std::string_view more) {
  if (end_ || more.empty()) return;
  buffer_.append(more);
  Wake();
}

void BodyStream::End(absl::Status why) {
  if (end_) return;
  if (!why.ok()) {
    std::string().swap(buffer_);
    taken_ = 0;
  }
  end_ = std::move(why);
  Wake();
}

void BodyStream::Detach() {
  end_.reset();
  End(absl::CancelledError());
}

void BodyStream::Wake() {
  if (timer_ != 0) thread_.Cancel(std::exchange(timer_, 0));
  if (waiting_ != nullptr) thread_.Post(std::exchange(waiting_, nullptr));
}

}  // namespace kvd::net
