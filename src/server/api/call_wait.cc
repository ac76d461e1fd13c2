#include "server/api/call_wait.h"

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "net/method_table.h"
#include "server/api/call_helpers.h"
#include "server/api/out_of_service.h"
#include "server/gate/gate.h"

namespace kvd::server {
namespace {

using StreamPtr = std::shared_ptr<net::StreamCall>;

constexpr base::Nanos kWaitPoll = std::chrono::milliseconds(20);

enum class NextStep { kBegin, kPoll, kAwaitLogin, kRefuse };

NextStep NextStepOf(Gate& gate, const net::CallContext& call, std::string_view request) {
  switch (gate.phase()) {
    case Gate::Phase::kStarting:
      return NextStep::kPoll;
    case Gate::Phase::kWithoutQuorum:
    case Gate::Phase::kOutOfService:
      return IsServedAlone(gate, call, request) ? NextStep::kBegin : NextStep::kRefuse;
    case Gate::Phase::kServing:
      break;
  }
  if (gate.AwaitsElection() && Gate::AsksForLeader(call)) return NextStep::kPoll;
  return gate.MustAwaitLogin(call) ? NextStep::kAwaitLogin : NextStep::kBegin;
}

void StartUnary(Gate& gate, const net::GrpcMethod& method, net::UnaryCall call) {
  switch (NextStepOf(gate, call.context(), call.request())) {
    case NextStep::kBegin:
      return method.unary(std::move(call));
    case NextStep::kRefuse:
      return Fail(call, gate.Refusal());
    case NextStep::kPoll:
      call.executor().PostAfter(kWaitPoll, [&gate, &method, call] {
        if (!call.cancelled()) StartUnary(gate, method, call);
      });
      return;
    case NextStep::kAwaitLogin:
      gate.LinearizableRead([&method, call](Error error) {
        if (error != Error::kOk) return Fail(call, error);
        call.executor().Post([&method, call] {
          if (!call.cancelled()) method.unary(call);
        });
      });
  }
}

// Takes the place of a stream's handler until that can be made.
class WaitingStream final : public net::StreamHandler, public std::enable_shared_from_this<WaitingStream> {
 public:
  using Begin = std::function<std::shared_ptr<net::StreamHandler>(const StreamPtr&)>;

  WaitingStream(StreamPtr call, Begin begin) : call_(std::move(call)), begin_(std::move(begin)) {}

  void Await(Gate& gate) {
    if (closed_) return;
    switch (NextStepOf(gate, *call_, {})) {
      case NextStep::kBegin:
        return Start(Error::kOk);
      case NextStep::kRefuse:
        return Start(gate.Refusal());
      case NextStep::kPoll:
        call_->executor().PostAfter(kWaitPoll, [&gate, self = shared_from_this()] { self->Await(gate); });
        return;
      case NextStep::kAwaitLogin:
        gate.LinearizableRead([self = shared_from_this()](Error error) {
          self->call_->executor().Post([self, error] { self->Start(error); });
        });
    }
  }
  void OnMessage(std::string_view message) override {
    if (handler_ != nullptr) handler_->OnMessage(message);
  }
  void OnHalfClose() override {
    half_closed_ = true;
    if (handler_ != nullptr) handler_->OnHalfClose();
  }
  void OnWritable() override {
    if (handler_ != nullptr) handler_->OnWritable();
  }
  void OnClosed() override {
    closed_ = true;
    if (handler_ != nullptr) handler_->OnClosed();
    handler_ = nullptr;
  }

 private:
  void Start(Error error) {
    if (closed_) return;
    if (error != Error::kOk) return Finish(*call_, error);
    handler_ = begin_(call_);
    if (handler_ != nullptr && half_closed_) handler_->OnHalfClose();
    call_->ResumeReading();
  }

  const StreamPtr call_;
  const Begin begin_;
  std::shared_ptr<net::StreamHandler> handler_;
  bool half_closed_ = false;
  bool closed_ = false;
};

std::shared_ptr<net::StreamHandler> StartStream(Gate& gate, const StreamPtr& call,
                                                WaitingStream::Begin begin) {
  auto waiting = std::make_shared<WaitingStream>(call, std::move(begin));
  call->PauseReading();
  call->executor().Post([&gate, waiting] { waiting->Await(gate); });
  return waiting;
}

}  // namespace

void AddWithWait(Gate& gate, const net::MethodTable& inner, net::MethodTable& methods) {
  for (const net::GrpcMethod* method : inner.List()) {
    switch (method->kind) {
      case net::GrpcMethod::Kind::kUnary:
        methods.AddUnary(method->name, [&gate, method](net::UnaryCall call) {
          StartUnary(gate, *method, std::move(call));
        });
        break;
      case net::GrpcMethod::Kind::kServerStream:
        methods.AddServerStream(
            method->name, [&gate, method](std::string_view request, const StreamPtr& call) {
              if (NextStepOf(gate, *call, {}) == NextStep::kBegin)
                return method->server_stream(request, call);
              return StartStream(gate, call, [method, request = std::string(request)](const StreamPtr& c) {
                return method->server_stream(request, c);
              });
            });
        break;
      case net::GrpcMethod::Kind::kBidi:
        methods.AddBidi(method->name, [&gate, method](const StreamPtr& call) {
          if (NextStepOf(gate, *call, {}) == NextStep::kBegin) return method->bidi(call);
          return StartStream(gate, call, [method](const StreamPtr& c) { return method->bidi(c); });
        });
        break;
    }
  }
}

}  // namespace kvd::server
