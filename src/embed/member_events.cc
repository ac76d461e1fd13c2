#include "embed/member_events.h"

#include "base/strings.h"

namespace kvd::embed {

Status GaveUpStart(const Limit& limit, const std::string& goal, std::string_view cause) {
  if (limit.stop.stop_requested()) return {Code::kCancelled, "the start was cancelled"};
  return {Code::kDeadlineExceeded, base::StrCat("the member has not ", goal, " within start_timeout",
                                                cause.empty() ? "" : ": ", cause)};
}

void MemberEvents::Reach(Stage stage) {
  const std::lock_guard lock(mutex_);
  stage_ = std::max(stage_, stage);
  settled_.notify_all();
}

void MemberEvents::OnFailure(const Status& why) {
  {
    const std::lock_guard lock(mutex_);
    failure_ = why;
  }
  Reach(Stage::kFails);
}

Status MemberEvents::failure() {
  const std::lock_guard lock(mutex_);
  return failure_;
}

void MemberEvents::StartAgain() {
  const std::lock_guard lock(mutex_);
  if (stage_ == Stage::kFails) stage_ = Stage::kStarting;
}

void MemberEvents::OnEnd(const Status& why) {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stage_, Stage::kEnded) == Stage::kEnded) return;
    was_removed_ = why.ok();
    cause_ = why.ok() ? Status(Code::kFailedPrecondition, "the member was removed") : why;
    settled_.notify_all();
    end_.emplace(Code::kUnavailable, "the member has ended: " + cause_.message());
    CloseIfEnded();
    if (!has_started_) return;
  }
  if (on_end_) on_end_(why);
}

Status MemberEvents::Await(Stage stage, const Limit& limit) {
  std::unique_lock lock(mutex_);
  if (!settled_.wait_until(lock, limit.stop, limit.deadline, [&] { return stage_ >= stage; }))
    return limit.Check();
  return stage == Stage::kEnded && was_removed_ ? Status() : cause_;
}

Status MemberEvents::FinishStart() {
  const std::lock_guard lock(mutex_);
  has_started_ = true;
  return cause_;
}

void MemberEvents::CloseAtEnd(std::shared_ptr<Connection> connection) {
  const std::lock_guard lock(mutex_);
  connection_ = std::move(connection);
  CloseIfEnded();
}

void MemberEvents::Disconnect(const Status& why) {
  std::shared_ptr<Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    connection.swap(connection_);
    if (std::exchange(stage_, Stage::kEnded) != Stage::kEnded) cause_ = why;
    settled_.notify_all();
  }
  closer_->Close();
  if (connection != nullptr) connection->Close(why);
}

void MemberEvents::CloseIfEnded() {
  if (end_ && connection_ != nullptr)
    closer_->Run([connection = connection_, why = *end_] { connection->Close(why); });
}

}  // namespace kvd::embed
