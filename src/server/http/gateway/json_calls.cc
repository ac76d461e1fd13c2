#include "server/http/gateway/json_calls.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "base/strings.h"
#include "net/call_observer.h"
#include "net/grpc_call.h"
#include "net/grpc_wire.h"
#include "net/io_threads.h"
#include "server/http/gateway/arriving_messages.h"
#include "server/http/gateway/json_body.h"

namespace kvd::server {
namespace {

// As of gRPC calls.
constexpr uint64_t kMaxResponseBytes = INT32_MAX;
// The encoded WatchRequest{progress_request: {}}.
constexpr std::string_view kProgressRequest("\x1a\x00", 2);

// The functions of net::CallContext for both kinds of calls. Call is net::UnaryCall::State or net::StreamCall.
template <typename Call>
class JsonCall : public Call {
 public:
  std::string_view method() const override { return method_.name; }
  // The client sends metadata as headers with a prefix. Its token may also come as Authorization.
  std::optional<std::string_view> metadata(std::string_view key) const override {
    constexpr std::string_view kMetadataPrefix = "grpc-metadata-";
    if (!token_.empty() && key == "authorization") return token_;
    for (const auto& [name, value] : http_->request().headers) {
      const std::string_view header = name;
      const bool is_token = key == "authorization" && header == key;
      if (!is_token && !(header.starts_with(kMetadataPrefix) && header.substr(kMetadataPrefix.size()) == key))
        continue;
      if (std::all_of(value.begin(), value.end(), [](char c) { return c >= ' ' && c <= '~'; })) return value;
    }
    return std::nullopt;
  }
  base::Nanos deadline() const override { return deadline_; }
  std::string_view peer() const override { return http_->request().peer; }
  bool cancelled() const override { return late_.load(std::memory_order_relaxed) || http_->cancelled(); }
  base::Executor& executor() const override { return http_->executor(); }
  bool PauseForMemory() override { return body_->PauseForMemory(); }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return http_->RefuseLongAnswer(bytes);
  }
  std::string* note() const override { return &note_; }

 protected:
  ~JsonCall() = default;  // NOLINT(modernize-use-override): not virtual in every base class
  JsonCall(const JsonCallSetup& setup, JsonBody::Form form)
      : http_(setup.http),
        methods_(*setup.methods),
        method_(*setup.method),
        deadline_(setup.deadline),
        token_(setup.token),
        body_(JsonBody::New(setup.http, *setup.response, form)) {}

  // Answers DEADLINE_EXCEEDED when the deadline passes, and then runs `cancel`, unless this call is destroyed
  // before.
  template <typename Self>
  void WatchDeadline(std::weak_ptr<Self> weak, void (Self::*cancel)()) {
    if (deadline_ == base::Nanos::max()) return;
    const base::Nanos left = deadline_ - executor().clock().Monotonic();
    timer_ = executor().PostAfter(left, [weak = std::move(weak), cancel] {
      const std::shared_ptr<Self> self = weak.lock();
      if (self == nullptr) return;
      self->body_->Finish(net::StatusCode::kDeadlineExceeded, "context deadline exceeded");
      self->late_ = true;
      ((*self).*cancel)();
    });
  }
  void StopTimer() {
    if (timer_ != 0) executor().Cancel(std::exchange(timer_, 0));
  }
  // The next two count the call. They are for its I/O thread.
  void CountStart(size_t messages, size_t bytes) const {
    net::MethodStats::Cell& stats = method_.stats->Of(net::IoThreads::CurrentNumber());
    stats.started.Add();
    stats.received_messages.Add(messages);
    stats.received_bytes.Add(bytes);
  }
  // The call has ended. `request`: see net::FinishedCall.
  void Report(std::string_view request, net::StatusCode code) const {
    const base::Nanos duration = executor().clock().Monotonic() - http_->request().received;
    net::MethodStats::Cell& stats = method_.stats->Of(net::IoThreads::CurrentNumber());
    stats.Send(sent_messages_, sent_bytes_);
    stats.Finish(code, duration);
    if (methods_.HasListeners()) {
      methods_.ReportEnd({method_, *this, request, code, duration, sent_bytes_.load()});
    }
  }
  // Any thread.
  void CountSent(size_t messages, size_t bytes) {
    sent_messages_ += messages;
    sent_bytes_ += bytes;
  }

  const std::shared_ptr<net::HttpCall> http_;
  const net::MethodTable& methods_;
  const net::GrpcMethod& method_;
  const base::Nanos deadline_;
  const std::string token_;
  const std::shared_ptr<JsonBody> body_;
  std::atomic<bool> late_{false};  // the deadline has passed

 private:
  base::Executor::TimerId timer_ = 0;
  mutable std::string note_;  // for the observer
  std::atomic<size_t> sent_messages_{0};
  std::atomic<size_t> sent_bytes_{0};
};

class JsonUnaryCall final : public JsonCall<net::UnaryCall::State>,
                            public std::enable_shared_from_this<JsonUnaryCall> {
 public:
  JsonUnaryCall(const JsonCallSetup& setup, std::string request)
      : JsonCall(setup, JsonBody::Form::kMessage), request_(std::move(request)) {}

  void Start() {
    self_ = shared_from_this();
    Begin();
    WatchDeadline(weak_from_this(), &JsonUnaryCall::Cancel);
    CountStart(1, request_.size());
    method_.unary(net::UnaryCall(this));
  }
  void Refuse(net::StatusCode code, std::string message) {
    Begin();
    body_->Finish(code, std::move(message));
  }

  std::string_view request() const override { return request_; }
  void OnCancelled(base::Task task) override { on_cancelled_ = std::move(task); }

  void Answer(net::StatusCode code, std::string error, net::Message reply) override {
    Claim();
    if (code != net::StatusCode::kOk) return body_->Finish(code, std::move(error));
    if (!Fits(reply.size())) return;
    CountSent(1, reply.size());
    body_->AddMessage(std::move(reply));
    body_->Finish(code, "");
  }
  void AnswerInParts(uint64_t size, std::shared_ptr<net::WriteEvents> events) override {
    Claim();
    if (Fits(size)) {
      body_->AddLength(size);
      CountSent(1, size);
    }
    parts_left_ = size;
    body_->SetEvents(std::move(events));
  }
  void WritePart(net::Message part) override {
    const size_t size = part.size();
    if (size > parts_left_) return BreakOff();
    parts_left_ -= size;
    body_->Add(std::move(part));
    if (parts_left_ == 0) body_->Finish(net::StatusCode::kOk, "");
  }
  // The text ends where it is, so the client notices that it is not complete.
  void BreakOff() override { body_->Finish(net::StatusCode::kInternal, "the response is incomplete"); }
  size_t queued_bytes() const override { return body_->queued_bytes(); }

  bool AskForRoom() override { return http_->AskForRoom(); }
  void WhenRoom(size_t bytes, base::Task task) override { http_->WhenRoom(bytes, std::move(task)); }
  void Expect(size_t bytes) override { body_->Expect(bytes); }

  void AddHandle() override { handles_.fetch_add(1, std::memory_order_relaxed); }
  void DropHandle() override {
    if (handles_.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
    const std::shared_ptr<JsonUnaryCall> last = std::exchange(self_, nullptr);
    if (!claimed_) Answer(net::StatusCode::kUnavailable, "the server dropped the call", {});
  }

 private:
  void Begin() {
    body_->Start([self = shared_from_this()](net::StatusCode code) { self->End(code); });
  }
  void Claim() { KVD_CHECK(!claimed_.exchange(true), "a call is answered once"); }
  bool Fits(uint64_t size) {
    if (size <= kMaxResponseBytes) return true;
    body_->Finish(net::StatusCode::kResourceExhausted,
                  base::StrCat("grpc: trying to send message larger than max (", size, " vs. ",
                               kMaxResponseBytes, ")"));
    return false;
  }
  void Cancel() {
    base::Task task = std::exchange(on_cancelled_, nullptr);
    if (task && !claimed_) task();
  }
  // The response is complete, or the client has left.
  void End(net::StatusCode code) {
    Report(request_, code);
    StopTimer();
    if (cancelled()) Cancel();
    on_cancelled_ = nullptr;
  }

  const std::string request_;
  std::atomic<uint32_t> handles_{1};
  std::shared_ptr<JsonUnaryCall> self_;  // while there are handles
  std::atomic<bool> claimed_{false};     // the handler has answered
  uint64_t parts_left_ = 0;              // bytes of an answer in parts
  base::Task on_cancelled_;              // for the I/O thread
};

// A stream of answers, one on each line. JsonBody keeps it alive until the end.
class JsonStreamCall final : public JsonCall<net::StreamCall>,
                             public net::WriteEvents,
                             public std::enable_shared_from_this<JsonStreamCall> {
 public:
  JsonStreamCall(const JsonCallSetup& setup, std::vector<std::string> requests,
                 std::shared_ptr<ArrivingMessages> arriving)
      : JsonCall(setup, JsonBody::Form::kLines),
        requests_(std::make_move_iterator(requests.begin()), std::make_move_iterator(requests.end())),
        arriving_(std::move(arriving)),
        progress_interval_(setup.progress_interval) {}

  void Start() {
    size_t request_bytes = 0;
    for (const std::string& request : requests_) request_bytes += request.size();
    body_->Start([self = shared_from_this()](net::StatusCode code) { self->Report(self->request_, code); });
    body_->SetEvents(shared_from_this());
    WatchDeadline(weak_from_this(), &JsonStreamCall::Cancel);
    CountStart(requests_.size(), request_bytes);
    if (method_.kind == net::GrpcMethod::Kind::kBidi) {
      handler_ = method_.bidi(shared_from_this());
      Deliver();
      if (progress_interval_.count() > 0) AskForProgressLater();
    } else {
      request_ = std::move(requests_.front());
      handler_ = method_.server_stream(request_, shared_from_this());
    }
  }

  void Write(net::Message message) override {
    CountSent(1, message.size());
    body_->AddMessage(std::move(message));
  }
  void WriteFramed(net::Message messages) override {
    const size_t count = net::CountMessages(messages);
    CountSent(count, messages.size() - count * net::kGrpcPrefixBytes);
    body_->Add(std::move(messages));
  }
  void WriteFrom(size_t size, std::unique_ptr<net::MessageSource> source) override {
    CountSent(1, size);  // the number of messages is not known yet
    body_->AddFrom(size, std::move(source));
  }
  void Finish(net::StatusCode code, std::string message) override { body_->Finish(code, std::move(message)); }
  size_t queued_bytes() const override { return body_->queued_bytes(); }
  void Reserve(size_t bytes, base::Task task) override {
    http_->WhenRoom(bytes, [body = body_, bytes, go_on = std::move(task)]() mutable {
      body->Expect(bytes);
      go_on();
    });
  }
  void PauseReading() override { paused_ = true; }
  void ResumeReading() override {
    if (!paused_.exchange(false)) return;
    executor().Post([self = shared_from_this()] { self->Deliver(); });
  }

 private:
  void OnWritable() override {
    if (handler_ != nullptr) handler_->OnWritable();
  }
  void OnClosed() override {
    StopTimer();
    if (const std::shared_ptr<net::StreamHandler> handler = std::move(handler_)) handler->OnClosed();
  }
  void Cancel() {}  // the end of the response calls OnClosed

  void Deliver() {
    if (delivering_) return;  // called by a handler that resumes at once
    delivering_ = true;
    while (handler_ != nullptr && !paused_ && !requests_.empty()) {
      const std::string request = std::move(requests_.front());
      requests_.pop_front();
      handler_->OnMessage(request);
    }
    delivering_ = false;
    if (handler_ == nullptr || paused_) return;
    if (arriving_ == nullptr) {
      if (!std::exchange(half_closed_, true)) handler_->OnHalfClose();
    } else if (!std::exchange(reading_, true)) {
      arriving_->Read(
          [self = shared_from_this()](ArrivingMessages::Next next) { self->OnNext(std::move(next)); });
    }
  }

  void AskForProgressLater() {
    executor().PostAfter(progress_interval_, [weak = weak_from_this()] {
      const std::shared_ptr<JsonStreamCall> self = weak.lock();
      if (self == nullptr || self->handler_ == nullptr) return;
      if (self->requests_.empty()) self->requests_.emplace_back(kProgressRequest);
      self->Deliver();
      self->AskForProgressLater();
    });
  }

  void OnNext(ArrivingMessages::Next next) {
    if (!next.ok()) {
      return Finish(static_cast<net::StatusCode>(next.status().code()), std::string(next.status().message()));
    }
    reading_ = false;
    if (std::optional<std::string>& message = *next) {
      method_.stats->Of(net::IoThreads::CurrentNumber()).Receive(message->size());
      requests_.push_back(*std::move(message));
    } else {
      arriving_ = nullptr;
    }
    Deliver();
  }

  // For the I/O thread.
  std::deque<std::string> requests_;
  std::shared_ptr<ArrivingMessages> arriving_;  // null if no more requests follow
  const base::Nanos progress_interval_;
  std::string request_;                          // of a method that takes only one
  std::shared_ptr<net::StreamHandler> handler_;  // null after OnClosed
  bool delivering_ = false;
  bool reading_ = false;  // from arriving_
  bool half_closed_ = false;

  std::atomic<bool> paused_{false};
};

}  // namespace

void StartJsonUnaryCall(const JsonCallSetup& setup, std::string request) {
  std::make_shared<JsonUnaryCall>(setup, std::move(request))->Start();
}

void StartJsonStreamCall(const JsonCallSetup& setup, std::vector<std::string> requests) {
  std::make_shared<JsonStreamCall>(setup, std::move(requests), nullptr)->Start();
}

void StartJsonStreamCall(const JsonCallSetup& setup, std::shared_ptr<ArrivingMessages> requests) {
  std::make_shared<JsonStreamCall>(setup, std::vector<std::string>(), std::move(requests))->Start();
}

void RefuseJsonCall(const JsonCallSetup& setup, net::StatusCode code, std::string message) {
  std::make_shared<JsonUnaryCall>(setup, "")->Refuse(code, std::move(message));
}

}  // namespace kvd::server
