#include "client/remote_transport.h"

#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <pthread.h>

#include <chrono>
#include <deque>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "base/threads.h"
#include "common/formats/service_phase.h"

namespace kvd::embed {
namespace {

grpc::ByteBuffer ToBuffer(const std::string& bytes) {
  const grpc::Slice slice(bytes);
  return grpc::ByteBuffer(&slice, 1);
}

std::string ToString(const grpc::ByteBuffer& buffer) {
  std::vector<grpc::Slice> slices;
  std::string bytes;
  if (!buffer.Dump(&slices).ok()) return bytes;
  bytes.reserve(buffer.Length());
  for (const grpc::Slice& slice : slices)
    bytes.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
  return bytes;
}

Status ToStatus(const grpc::Status& status) {
  return {static_cast<Code>(status.error_code()), status.error_message()};
}

void AddMetadata(const std::string& token, bool needs_leader, grpc::ClientContext* context) {
  // A member without a leader refuses at once, and the call goes to the next one.
  context->AddMetadata(kFailsOverKey, "true");
  if (needs_leader) context->AddMetadata("hasleader", "true");
  if (!token.empty()) context->AddMetadata("token", token);
}

// Brings the completions of gRPC to the loop.
class Completions {
 public:
  using Step = absl::AnyInvocable<void(bool ok)>;

  explicit Completions(base::Executor& loop) : loop_(loop) {}
  // For the loop. The first call starts the threads of gRPC, which no fork survives.
  grpc::CompletionQueue* queue() {
    if (queue_ == nullptr) {
      queue_ = std::make_unique<grpc::CompletionQueue>();
      thread_ = base::StartThread([this] { Pass(); });
    }
    return queue_.get();
  }
  // The tag for one operation of gRPC.
  static void* Tag(Step step) { return new Step(std::move(step)); }
  // REQUIRES: all calls have been cancelled.
  void Stop() {
    if (queue_ == nullptr) return;
    queue_->Shutdown();
    thread_.join();
  }

 private:
  void Pass() {
    pthread_setname_np(pthread_self(), "kvd-grpc");
    void* tag = nullptr;
    bool ok = false;
    while (queue_->Next(&tag, &ok))
      loop_.Post([step = std::unique_ptr<Step>(static_cast<Step*>(tag)), ok] { (*step)(ok); });
  }

  base::Executor& loop_;
  std::unique_ptr<grpc::CompletionQueue> queue_;
  std::thread thread_;
};

class RemoteCall : public std::enable_shared_from_this<RemoteCall> {
 public:
  RemoteCall(Dialer& dialer, Completions& completions, base::Executor& loop, Request request, Reply reply)
      : dialer_(dialer),
        completions_(completions),
        loop_(loop),
        request_(std::move(request)),
        reply_(std::move(reply)) {}

  void Start(Waits& waits, const Status& refusal) {
    if (Status refused = refusal.ok() ? request_.limit.Check() : refusal; !refused.ok())
      return reply_(std::move(refused), "");
    AbortAt(waits, request_.limit);
    Connect();
  }

 private:
  struct Exchange {
    uint64_t route = 0;
    grpc::ClientContext context;
    std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader;
    grpc::ByteBuffer response;
    grpc::Status status;
  };

  void AbortAt(Waits& waits, const Limit& limit) {
    wait_ = waits.Begin(limit, [this, self = shared_from_this(), &waits](const Status& why) {
      is_overdue_ = request_.limit.is_transfer && sent_ != nullptr && why.code() == Code::kDeadlineExceeded &&
                    !is_overdue_;
      is_overdue_ ? AbortAt(waits, {.stop = request_.limit.stop}) : Abort(why);
    });
  }
  void Connect() {
    if (reply_ != nullptr)
      ticket_ = dialer_.WhenConnected(std::bind_front(&RemoteCall::Send, shared_from_this()));
  }
  void Send(const std::shared_ptr<grpc::Channel>& channel, uint64_t route) {
    sent_ = std::make_unique<Exchange>();
    sent_->route = route;
    if (request_.limit.deadline != Time::max() && !request_.limit.is_transfer)
      sent_->context.set_deadline(channel::GrpcDeadline(request_.limit.deadline - Now()));
    AddMetadata(request_.token, dialer_.requires_leader() && request_.method.kind != Method::Kind::kStale,
                &sent_->context);
    // The connection may just have ended. gRPC knows that such a write has had no effect, but its error does not say so.
    sent_->context.set_wait_for_ready(request_.method.kind == Method::Kind::kWrite &&
                                      request_.endpoint.empty() && dialer_.size() == 1 &&
                                      !request_.limit.is_transfer);
    if (request_.flag != nullptr) sent_->context.AddMetadata(request_.flag, "true");
    sent_->reader = grpc::GenericStub(channel).PrepareUnaryCall(
        &sent_->context, request_.method.name, ToBuffer(*request_.message), completions_.queue());
    sent_->reader->StartCall();
    sent_->reader->Finish(&sent_->response, &sent_->status,
                          Completions::Tag([self = shared_from_this()](bool) { self->OnFinished(); }));
  }
  void OnFinished() {
    const std::unique_ptr<Exchange> done = std::move(sent_);
    if (reply_ == nullptr) return;
    if (done->status.ok()) return End({}, ToString(done->response));
    Status status = ToStatus(done->status);
    if (IsTransient(status)) dialer_.Avoid(done->route);
    if (is_overdue_ || !MayRepeat(request_, status, repeats_, dialer_.size())) return EndAfterSending(status);
    last_ = std::move(status);
    if (++repeats_ % dialer_.size() != 0) return Connect();
    loop_.PostAfter(kRoundPause, std::bind_front(&RemoteCall::Connect, shared_from_this()));
  }

  void Abort(const Status& why) {
    const bool is_late = why.code() == Code::kDeadlineExceeded;
    if (sent_ == nullptr) {
      dialer_.Forget(ticket_);
      const Status cause = last_.ok() || dialer_.has_failed() ? dialer_.Reachability() : last_;
      return End(is_late && !cause.ok() ? cause : why, "");
    }
    if (is_late) dialer_.Avoid(sent_->route);
    sent_->context.TryCancel();
    EndAfterSending(why);
  }

  void EndAfterSending(const Status& why) { End(AfterLastAttempt(request_.method, why, last_), ""); }

  void End(Status status, std::string response) {
    wait_->End();
    std::exchange(reply_, nullptr)(std::move(status), std::move(response));
  }

  Dialer& dialer_;
  Completions& completions_;
  base::Executor& loop_;
  const Request request_;
  Reply reply_;  // null once the call has ended
  std::shared_ptr<Wait> wait_;
  uint64_t ticket_ = 0;
  std::unique_ptr<Exchange> sent_;  // null while the call waits for a connection
  size_t repeats_ = 0;
  bool is_overdue_ = false;  // a transfer has passed its deadline
  Status last_;              // of the attempt before
};

// Has at most one read and one write under way, as gRPC demands.
class RemoteStream : public std::enable_shared_from_this<RemoteStream> {
 public:
  RemoteStream(Dialer& dialer, Completions& completions, StreamRequest request, StreamEvents events)
      : dialer_(dialer),
        completions_(completions),
        request_(std::move(request)),
        events_(std::make_shared<const StreamEvents>(std::move(events))) {}

  void Start() { ticket_ = dialer_.WhenConnected(std::bind_front(&RemoteStream::Open, shared_from_this())); }
  void Write(std::string message) {
    unsent_.push_back(std::move(message));
    WriteNext();
  }
  void SetPaused(bool paused) {
    paused_ = paused;
    ReadNext();
  }
  void AvoidMember() {
    if (route_) dialer_.Avoid(*route_);
  }
  void Cancel() {
    events_ = nullptr;
    dialer_.Forget(ticket_);
    context_.TryCancel();
  }

 private:
  void* Then(void (RemoteStream::*step)(bool)) {
    return Completions::Tag([self = shared_from_this(), step](bool ok) {
      if (self->events_ != nullptr) (self.get()->*step)(ok);
    });
  }
  void Open(const std::shared_ptr<grpc::Channel>& channel, uint64_t route) {
    route_ = route;
    AddMetadata(request_.token, request_.needs_leader || dialer_.requires_leader(), &context_);
    call_ = grpc::GenericStub(channel).PrepareCall(&context_, request_.method, completions_.queue());
    call_->StartCall(Then(&RemoteStream::OnOpen));
  }
  // After a failure the read fails too, and Finish says why.
  void OnOpen(bool ok) {
    can_write_ = ok;
    can_read_ = true;
    Write(request_.first_message);
    ReadNext();
  }
  void WriteNext() {
    if (!can_write_ || is_finishing_ || unsent_.empty()) return;
    can_write_ = false;
    grpc::WriteOptions options;
    if (request_.is_only_message) options.set_last_message();
    call_->Write(ToBuffer(unsent_.front()), options, Then(&RemoteStream::OnWritten));
    unsent_.pop_front();
  }
  void OnWritten(bool ok) {
    can_write_ = ok;
    WriteNext();
  }
  void ReadNext() {
    if (!can_read_ || paused_ || events_ == nullptr) return;
    can_read_ = false;
    call_->Read(&received_, Then(&RemoteStream::OnRead));
  }
  void OnRead(bool ok) {
    if (!ok) {
      is_finishing_ = true;
      return call_->Finish(&status_, Then(&RemoteStream::OnFinished));
    }
    const std::shared_ptr<const StreamEvents> events = events_;
    events->on_message(ToString(received_));
    can_read_ = true;
    ReadNext();
  }
  void OnFinished(bool) {
    const Status end = ToStatus(status_);
    if (IsTransient(end)) AvoidMember();
    std::exchange(events_, nullptr)->on_end(end);
  }

  Dialer& dialer_;
  Completions& completions_;
  const StreamRequest request_;
  std::shared_ptr<const StreamEvents> events_;  // null after the end
  uint64_t ticket_ = 0;
  std::optional<uint64_t> route_;
  grpc::ClientContext context_;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> call_;
  std::deque<std::string> unsent_;
  grpc::ByteBuffer received_;
  grpc::Status status_;
  bool can_write_ = false;
  bool can_read_ = false;
  bool paused_ = false;
  bool is_finishing_ = false;
};

class RemoteStreamHandle final : public Stream {
 public:
  explicit RemoteStreamHandle(std::shared_ptr<RemoteStream> stream) : stream_(std::move(stream)) {}
  ~RemoteStreamHandle() override { stream_->Cancel(); }
  void Write(std::string message) override { stream_->Write(std::move(message)); }
  void SetPaused(bool paused) override { stream_->SetPaused(paused); }
  void AvoidMember() override { stream_->AvoidMember(); }

 private:
  const std::shared_ptr<RemoteStream> stream_;
};

class RemoteTransport final : public Transport {
 public:
  RemoteTransport(RemoteOptions options, base::Executor& loop, Waits& waits)
      : options_(std::move(options)),
        loop_(loop),
        waits_(waits),
        dialer_(options_, options_.endpoints->listed(), loop),
        completions_(loop) {}

  void Unary(Request request, Reply reply) override {
    loop_.Post([this, call = std::move(request), done = std::move(reply)]() mutable {
      Dialer& dialer = DialerOf(call.endpoint);
      std::make_shared<RemoteCall>(dialer, completions_, loop_, std::move(call), std::move(done))
          ->Start(waits_, refusal_);
    });
  }
  std::unique_ptr<Stream> Open(StreamRequest request, StreamEvents events) override {
    Dialer& dialer = DialerOf(request.endpoint);
    auto stream = std::make_shared<RemoteStream>(dialer, completions_, std::move(request), std::move(events));
    stream->Start();
    return std::make_unique<RemoteStreamHandle>(std::move(stream));
  }
  uint64_t route() const override { return dialer_.route(); }
  Status Reachability(const std::string& endpoint) override { return DialerOf(endpoint).Reachability(); }
  void Refuse(const Status& why) override {
    loop_.Post([this, why] { refusal_ = why; });
  }
  void Stop() override {
    dialer_.Stop();
    for (auto& [endpoint, dialer] : single_) dialer.Stop();
    options_.endpoints = nullptr;
    completions_.Stop();
  }

 private:
  Dialer& DialerOf(const std::string& endpoint) {
    if (endpoint.empty()) return dialer_;
    return single_.try_emplace(endpoint, options_, std::vector{endpoint}, loop_).first->second;
  }

  RemoteOptions options_;
  base::Executor& loop_;
  Waits& waits_;
  Dialer dialer_;
  std::map<std::string, Dialer> single_;
  Completions completions_;
  Status refusal_;
};

}  // namespace

std::unique_ptr<Transport> MakeRemoteTransport(const RemoteOptions& options, base::Executor& loop,
                                               Waits& waits) {
  return std::make_unique<RemoteTransport>(options, loop, waits);
}

}  // namespace kvd::embed
