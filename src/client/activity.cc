#include "client/activity.h"

namespace kvd::embed {

void Steps::After(std::chrono::nanoseconds delay, base::Task task) {
  if (timer_ != 0) connection_.loop().Cancel(timer_);
  timer_ = connection_.loop().PostAfter(delay, std::move(task));
}

void Steps::Clear() {
  if (timer_ != 0) connection_.loop().Cancel(std::exchange(timer_, 0));
  stop_.request_stop();
}

std::stop_token Steps::Renew() {
  stop_.request_stop();
  stop_ = std::stop_source();
  return stop_.get_token();
}

void Activity::Launch(Limit limit) {
  Post([this, start = std::move(limit)] {
    if (const Status closed = connection_->closed(); !closed.ok()) return End(closed);
    if (const Status over = start.Check(); !over.ok()) return End(over);
    wait_ =
        connection_->waits().Begin(start, [self = shared_from_this()](const Status& why) { self->End(why); });
    Begin();
  });
}

void Activity::Post(base::Task task) {
  connection_->loop().Post([self = shared_from_this(), run = std::move(task)]() mutable {
    if (!self->has_ended_) run();
  });
}

void Activity::PostEnd(Status why) {
  Post([this, reason = std::move(why)] { End(reason); });
}

void Activity::Settle() {
  const std::shared_ptr<Wait> start =
      std::exchange(wait_, connection_->waits().Begin({}, [self = shared_from_this()](const Status&) {
        self->End(self->connection_->Aborted());
      }));
  start->End();
}

void Activity::End(const Status& why) {
  if (std::exchange(has_ended_, true)) return;
  // The callers of this function go on to use the object.
  connection_->loop().Post([self = shared_from_this()] {});
  if (wait_ != nullptr) wait_->End();
  OnEnd(why);
}

}  // namespace kvd::embed
