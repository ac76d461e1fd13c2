#include "embed/member_transport.h"

#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "client/endpoints.h"

namespace kvd::embed {
namespace {

constexpr std::chrono::milliseconds kAttachPoll{25};

// Ends at once. Its owner opens another one after a pause.
class RefusedStream final : public Stream {
 public:
  RefusedStream(base::Executor& loop, StreamEvents events, Status why)
      : events_(std::make_shared<const StreamEvents>(std::move(events))) {
    loop.Post([weak = std::weak_ptr(events_), end = std::move(why)] {
      if (const auto alive = weak.lock()) alive->on_end(end);
    });
  }
  void Write(std::string /*message*/) override {}
  void SetPaused(bool /*paused*/) override {}

 private:
  const std::shared_ptr<const StreamEvents> events_;
};

}  // namespace

void MemberTransport::Attach(const server::MemberServer& member, bool syncs) {
  const std::lock_guard lock(mutex_);
  if (!refuses_) current_ = &locals_.emplace_back(member, syncs, loop_);
  has_obstacle_ = false;  // obstacle_ stays for the calls that have waited
}

void MemberTransport::Detach(const Status& why) {
  SetObstacle(why);
  UseSocket(false);
  if (!locals_.empty()) locals_.back().End(why);
}

void MemberTransport::SetObstacle(const Status& why) {
  const std::lock_guard lock(mutex_);
  obstacle_ = why;
  has_obstacle_ = !why.ok();
}

Status MemberTransport::obstacle() {
  const std::lock_guard lock(mutex_);
  return obstacle_;
}

Status MemberTransport::WhyCallsWait() {
  const Status why = obstacle();
  return why.ok() ? Status(Code::kUnavailable, "the member does not run") : why;
}

void MemberTransport::Unary(Request request, Reply reply) {
  Transport* const current = current_;
  if (current == nullptr) return Postpone(std::move(request), std::move(reply), WhyCallsWait());
  if (current != remote_.get() && !has_obstacle_) {
    if (request.method.kind == Method::Kind::kWrite) {
      if (Status led = current->Reachability(""); !led.ok())
        return Postpone(std::move(request), std::move(reply), std::move(led));
    }
    return current->Unary(std::move(request), std::move(reply));
  }
  current->Unary(
      std::move(request), [this, done = std::move(reply)](Status status, std::string response) mutable {
        const bool is_refused =
            status.message().starts_with(kUnreachable) || ErrorOf(status) == Error::kOutOfService;
        if (const Status why = is_refused ? obstacle() : Status(); !why.ok())
          status = {status.code(), status.message() + "; " + why.message(), status.outcome_unknown()};
        done(WithAdviceOnSpace(std::move(status)), std::move(response));
      });
}

void MemberTransport::Postpone(Request request, Reply reply, Status cause) {
  const auto held = std::make_shared<Reply>(std::move(reply));
  const std::shared_ptr<Wait> wait =
      waits_.Begin(request.limit, [held, late = std::move(cause)](const Status& why) {
        (*held)(why.code() == Code::kDeadlineExceeded ? late : why, "");
      });
  loop_.PostAfter(kAttachPoll, [this, held, wait, again = std::move(request)]() mutable {
    if (wait->End()) Unary(std::move(again), std::move(*held));
  });
}

std::unique_ptr<Stream> MemberTransport::Open(StreamRequest request, StreamEvents events) {
  if (Transport* const current = current_) return current->Open(std::move(request), std::move(events));
  return std::make_unique<RefusedStream>(loop_, std::move(events), WhyCallsWait());
}

Status MemberTransport::Reachability(const std::string& endpoint) {
  Transport* const current = current_;
  return current != nullptr ? current->Reachability(endpoint) : WhyCallsWait();
}

void MemberTransport::Refuse(const Status& why) {
  LocalTransport* local = nullptr;
  {
    const std::lock_guard lock(mutex_);
    refuses_ = true;
    if (!locals_.empty()) local = &locals_.back();
  }
  if (local != nullptr) local->Refuse(why);
  if (remote_ != nullptr) remote_->Refuse(why);
}

}  // namespace kvd::embed
