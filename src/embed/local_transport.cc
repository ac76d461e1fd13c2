#include "embed/local_transport.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "base/lent_thread.h"
#include "client/call_executor.h"
#include "net/call_observer.h"
#include "net/grpc_call.h"
#include "net/grpc_wire.h"
#include "net/method_table.h"
#include "server/member/member_server.h"

namespace kvd::embed {
namespace {

// Without a copy if the message has one piece.
std::string BytesOf(net::Message message) {
  return message.pieces().empty() ? message.TakeHead() : message.Join();
}

Status CheckLeader(const server::MemberServer& member) {
  const std::string cause = member.ReportNoLeader();
  if (cause.empty()) return {};
  return {Code::kUnavailable, StatusOf(Error::kNoLeader).message() + "; " + cause};
}

// What both kinds of calls tell the services. Call is net::UnaryCall::State or net::StreamCall.
template <typename Call>
class LocalCall : public Call {
 public:
  std::string_view method() const override { return method_.name; }
  std::optional<std::string_view> metadata(std::string_view key) const override {
    if (key == "hasleader" && needs_leader_) return "true";
    return key == "token" && !token_.empty() ? std::optional<std::string_view>(token_) : std::nullopt;
  }
  base::Nanos deadline() const override { return deadline_; }
  std::string_view peer() const override { return "embedded:0"; }
  bool cancelled() const override { return cancelled_.load(std::memory_order_acquire); }
  base::Executor& executor() const override { return executor_; }
  std::string* note() const override { return &note_; }

 protected:
  ~LocalCall() = default;  // NOLINT(modernize-use-override): not virtual in every base class
  LocalCall(const net::GrpcMethod& entry, base::Executor& runner, std::string token, base::Nanos end,
            bool needs_leader)
      : method_(entry),
        executor_(runner),
        token_(std::move(token)),
        deadline_(end),
        needs_leader_(needs_leader) {}

  const net::GrpcMethod& method_;
  base::Executor& executor_;
  const std::string token_;
  const base::Nanos deadline_;
  const bool needs_leader_;
  std::atomic<bool> cancelled_{false};
  mutable std::string note_;  // for the observer
};

class LocalUnaryCall final : public LocalCall<net::UnaryCall::State>,
                             public std::enable_shared_from_this<LocalUnaryCall> {
 public:
  LocalUnaryCall(const server::MemberServer& member, const net::GrpcMethod& entry,
                 std::shared_ptr<CallExecutor> runner, base::Nanos begun, Request&& given, Reply&& reply)
      : LocalCall(
            entry, *runner, std::move(given.token),
            given.limit.deadline == Time::max() ? base::Nanos::max() : begun + (given.limit.deadline - Now()),
            /*needs_leader=*/false),
        member_(member),
        methods_(member.methods()),
        runner_(std::move(runner)),
        begun_(begun),
        request_(std::move(given)),
        reply_(std::move(reply)) {}

  // `lends`: the member may write on the thread of this executor.
  void Start(Waits& waits, base::Executor& lends) {
    self_ = shared_from_this();
    const base::LentThread lent(&lends);
    runner_->Begin([this] { method_.unary(net::UnaryCall(this)); });
    const std::lock_guard lock(mutex_);
    if (reply_ == nullptr) return;
    wait_ =
        waits.Begin(request_.limit, [self = shared_from_this()](const Status& why) { self->Cancel(why); });
  }

  std::string_view request() const override { return *request_.message; }
  void OnCancelled(base::Task task) override {
    on_cancelled_ = std::move(task);
    has_on_cancelled_ = true;
  }
  void Answer(net::StatusCode code, std::string error, net::Message response) override {
    claimed_ = true;
    End({static_cast<Code>(code), std::move(error)}, BytesOf(std::move(response)));
  }
  void AnswerInParts(uint64_t size, std::shared_ptr<net::WriteEvents> events) override {
    claimed_ = true;
    parts_left_ = size;
    parts_.reserve(size);
    executor_.Post([self = shared_from_this(), writer = std::move(events)]() mutable {
      self->writer_ = std::move(writer);
      if (self->cancelled() || self->parts_ended_) self->CloseWriter();
    });
    if (size == 0) EndParts({});
  }
  void WritePart(net::Message part) override {
    parts_left_ -= std::min<uint64_t>(parts_left_, part.size());
    parts_ += part.head();
    for (const net::Piece& piece : part.pieces()) parts_ += piece.view();
    if (parts_left_ == 0) EndParts({});
  }
  void BreakOff() override { EndParts({Code::kInternal, "the response is incomplete"}); }
  size_t queued_bytes() const override { return 0; }
  bool AskForRoom() override { return true; }
  void WhenRoom(size_t, base::Task task) override { executor_.Post(std::move(task)); }
  void Expect(size_t) override {}
  void AddHandle() override { handles_.fetch_add(1, std::memory_order_relaxed); }
  void DropHandle() override {
    if (handles_.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
    const std::shared_ptr<LocalUnaryCall> last = std::exchange(self_, nullptr);
    if (!claimed_) End({Code::kUnavailable, "the member dropped the call"}, "");
  }

 private:
  void Cancel(const Status& why) {
    cancelled_.store(true, std::memory_order_release);
    executor_.Post([self = shared_from_this()] {
      if (base::Task task = std::exchange(self->on_cancelled_, nullptr); task && !self->claimed_) task();
      self->CloseWriter();
    });
    End(why, "");
  }
  void End(Status status, std::string response) {
    Reply reply;
    std::shared_ptr<Wait> wait;
    {
      const std::lock_guard lock(mutex_);
      reply = std::exchange(reply_, nullptr);
      wait.swap(wait_);
    }
    if (reply == nullptr) return;
    if (wait != nullptr) wait->End();
    // The handler's task for a cancellation refers to this call.
    if (has_on_cancelled_) executor_.Post([self = shared_from_this()] { self->on_cancelled_ = nullptr; });
    if (methods_.HasListeners()) {
      methods_.ReportEnd({method_, *this, request(), static_cast<net::StatusCode>(status.code()),
                          executor_.clock().Monotonic() - begun_, response.size()});
    }
    reply(WithAdviceOnSpace(WithCause(AfterSending(request_.method, std::move(status)))),
          std::move(response));
  }
  Status WithCause(Status status) const {
    if (status.ok() || (status.code() != Code::kDeadlineExceeded && ErrorOf(status) != Error::kTimeout))
      return status;
    Status led = CheckLeader(member_);
    if (!led.ok() && request_.method.kind == Method::Kind::kRepeatable) return led;
    const std::string cause = led.ok() ? member_.CauseOfDelay() : led.message();
    if (cause.empty()) return status;
    return {status.code(), status.message() + "; " + cause, status.outcome_unknown()};
  }
  void EndParts(Status status) {
    parts_ended_ = true;
    End(std::move(status), std::exchange(parts_, {}));
    executor_.Post([self = shared_from_this()] { self->CloseWriter(); });
  }
  void CloseWriter() {
    if (const auto writer = std::exchange(writer_, nullptr)) writer->OnClosed();
  }

  const server::MemberServer& member_;
  const net::MethodTable& methods_;
  const std::shared_ptr<CallExecutor> runner_;
  const base::Nanos begun_;
  const Request request_;
  std::atomic<uint32_t> handles_{1};
  std::shared_ptr<LocalUnaryCall> self_;  // while there are handles
  std::atomic<bool> claimed_{false};      // the handler has answered
  std::atomic<bool> has_on_cancelled_{false};
  std::atomic<bool> parts_ended_{false};
  // Of an answer in parts, for its writer's thread.
  std::string parts_;
  uint64_t parts_left_ = 0;
  // For the executor.
  base::Task on_cancelled_;
  std::shared_ptr<net::WriteEvents> writer_;

  std::mutex mutex_;
  Reply reply_;  // null once the call has ended
  std::shared_ptr<Wait> wait_;
};

// The member's side of a stream.
class LocalStream final : public LocalCall<net::StreamCall>,
                          public std::enable_shared_from_this<LocalStream> {
 public:
  LocalStream(const net::GrpcMethod& entry, base::Executor& loop, const StreamRequest& request,
              StreamEvents events)
      : LocalCall(entry, loop, request.token, base::Nanos::max(), request.needs_leader),
        events_(std::make_shared<const StreamEvents>(std::move(events))) {}

  // These five are for the loop.
  void Start(std::string first) {
    if (cancelled()) return;
    if (method_.bidi == nullptr) {
      handler_ = method_.server_stream(first, shared_from_this());
      return;
    }
    handler_ = method_.bidi(shared_from_this());
    Send(std::move(first));
  }
  void Send(std::string message) {
    requests_.push_back(std::move(message));
    Later(&LocalStream::DeliverRequests);
  }
  void SetPaused(bool paused) {
    reader_paused_ = paused;
    if (!paused) Later(&LocalStream::DeliverResponses);
  }
  void Cancel() {
    events_ = nullptr;
    cancelled_.store(true, std::memory_order_release);
    Later(&LocalStream::Close);
  }
  void Break(const Status& why) {
    const std::shared_ptr<const StreamEvents> events = events_;
    Cancel();
    if (events != nullptr) events->on_end(why);
  }

  void Write(net::Message message) override {
    const std::lock_guard lock(mutex_);
    if (end_ || cancelled()) return;
    bytes_ += message.size();
    is_full_ = is_full_ || bytes_ >= kHighBytes;
    responses_.push_back(BytesOf(std::move(message)));
    if (responses_.size() == 1) Later(&LocalStream::DeliverResponses);
  }
  void WriteFramed(net::Message messages) override {
    for (std::string& message : net::SplitMessages(messages.Join())) Write(std::move(message));
  }
  void WriteFrom(size_t size, std::unique_ptr<net::MessageSource> source) override {
    while (size > 0) {
      net::Message next = source->Next(kLowBytes);
      size -= std::min(size, next.size());
      WriteFramed(std::move(next));
    }
  }
  void Finish(net::StatusCode code, std::string message) override {
    const std::lock_guard lock(mutex_);
    if (!end_) end_.emplace(static_cast<Code>(code), std::move(message));
    Later(&LocalStream::Close);
    Later(&LocalStream::DeliverResponses);
  }
  size_t queued_bytes() const override { return bytes_; }
  void PauseReading() override { member_paused_ = true; }
  void ResumeReading() override {
    member_paused_ = false;
    Later(&LocalStream::DeliverRequests);
  }

 private:
  // As of a connection (net/front_door.h).
  static constexpr size_t kHighBytes = size_t{1} << 20;
  static constexpr size_t kLowBytes = size_t{256} << 10;

  void Later(void (LocalStream::*step)()) {
    executor_.Post([self = shared_from_this(), step] { (self.get()->*step)(); });
  }
  void DeliverRequests() {
    while (handler_ != nullptr && !member_paused_ && !requests_.empty()) {
      const std::string request = std::move(requests_.front());
      requests_.pop_front();
      handler_->OnMessage(request);
    }
  }
  // One message a task, so that a busy stream does not hold up timers.
  void DeliverResponses() {
    const std::shared_ptr<const StreamEvents> events = events_;
    if (events == nullptr || reader_paused_) return;
    std::unique_lock lock(mutex_);
    if (responses_.empty()) {
      const std::optional<Status> end = end_;
      lock.unlock();
      if (!end) return;
      events_ = nullptr;
      return events->on_end(*end);
    }
    std::string message = std::move(responses_.front());
    responses_.pop_front();
    bytes_ -= message.size();
    const bool is_writable = bytes_ < kLowBytes && std::exchange(is_full_, false);
    if (!responses_.empty() || end_) Later(&LocalStream::DeliverResponses);
    lock.unlock();
    if (is_writable && handler_ != nullptr) handler_->OnWritable();
    events->on_message(std::move(message));
  }
  void Close() {
    if (const auto handler = std::exchange(handler_, nullptr)) handler->OnClosed();
  }

  std::mutex mutex_;
  std::deque<std::string> responses_;
  std::atomic<size_t> bytes_{0};  // of responses_
  bool is_full_ = false;
  std::optional<Status> end_;

  std::atomic<bool> member_paused_{false};
  // For the loop.
  std::shared_ptr<const StreamEvents> events_;  // null after the end
  bool reader_paused_ = false;
  std::deque<std::string> requests_;
  std::shared_ptr<net::StreamHandler> handler_;  // null before and after its time
};

class LocalStreamHandle final : public Stream {
 public:
  LocalStreamHandle(std::shared_ptr<LocalStream> stream, Waits& streams)
      : stream_(std::move(stream)), wait_(streams.Begin({}, std::bind_front(&LocalStream::Break, stream_))) {}
  ~LocalStreamHandle() override {
    wait_->End();
    stream_->Cancel();
  }
  void Write(std::string message) override { stream_->Send(std::move(message)); }
  void SetPaused(bool paused) override { stream_->SetPaused(paused); }

 private:
  const std::shared_ptr<LocalStream> stream_;
  const std::shared_ptr<Wait> wait_;
};

const net::GrpcMethod& EntryOf(const net::MethodTable& methods, const char* name) {
  const net::GrpcMethod* entry = methods.Find(name);
  KVD_CHECK(entry != nullptr, "the member has all services");
  return *entry;
}

}  // namespace

Status WithAdviceOnSpace(Status status) {
  if (status.code() != Code::kResourceExhausted || ErrorOf(status) != Error::kNoSpace) return status;
  return {status.code(),
          status.message() + "; deleted keys take disk space until their old revisions are compacted",
          status.outcome_unknown()};
}

void LocalTransport::Unary(Request request, Reply reply) {
  std::shared_lock lock(mutex_);
  if (Status refused = refusal_.ok() ? request.limit.Check() : refusal_; !refused.ok()) {
    lock.unlock();
    return reply(std::move(refused), "");
  }
  const net::GrpcMethod& entry = EntryOf(member_.methods(), request.method.name);
  auto runner = std::make_shared<CallExecutor>(loop_);
  base::Executor* lends = &writer_;
  if (BlockingWrite::TakeThread(syncs_)) lends = runner.get();
  std::make_shared<LocalUnaryCall>(member_, entry, std::move(runner), loop_.clock().Monotonic(),
                                   std::move(request), std::move(reply))
      ->Start(calls_, *lends);
}

std::unique_ptr<Stream> LocalTransport::Open(StreamRequest request, StreamEvents events) {
  auto stream = std::make_shared<LocalStream>(EntryOf(member_.methods(), request.method), loop_, request,
                                              std::move(events));
  loop_.Post(
      [stream, first = std::move(request.first_message)]() mutable { stream->Start(std::move(first)); });
  return std::make_unique<LocalStreamHandle>(std::move(stream), streams_);
}

Status LocalTransport::Reachability(const std::string& /*endpoint*/) {
  const std::shared_lock lock(mutex_);
  return refusal_.ok() ? CheckLeader(member_) : Status();
}

void LocalTransport::Refuse(const Status& why) {
  const std::lock_guard lock(mutex_);
  refusal_ = why;
  loop_.Post([this, why] { calls_.Close(why); });
}

void LocalTransport::End(const Status& why) {
  Refuse(why);
  loop_.Post([this, why] { streams_.Close(why); });
  // As in Connection::Close, the member learns of that in the next two rounds.
  for (int round = 0; round < 3; ++round) loop_.Await();
  loop_.Stop();
  FinishWrites();
}

}  // namespace kvd::embed
