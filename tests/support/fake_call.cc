#include "support/fake_call.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "net/front_door.h"
#include "net/grpc_wire.h"

namespace kvd::support {
namespace {

std::optional<std::string_view> Find(const FakeMetadata& metadata, std::string_view key) {
  const auto it = metadata.find(key);
  if (it == metadata.end()) return std::nullopt;
  return it->second;
}

}  // namespace

std::shared_ptr<FakeUnaryCall> FakeUnaryCall::New(std::string method, std::string request, base::Executor& io,
                                                  FakeMetadata metadata) {
  return std::shared_ptr<FakeUnaryCall>(
      new FakeUnaryCall(std::move(method), std::move(request), io, std::move(metadata)));
}

FakeUnaryCall::FakeUnaryCall(std::string method, std::string request, base::Executor& io,
                             FakeMetadata metadata)
    : method_(std::move(method)), request_(std::move(request)), io_(io), metadata_(std::move(metadata)) {}

void FakeUnaryCall::Start(const net::MethodTable& methods) {
  const net::GrpcMethod* method = methods.Find(method_);
  KVD_CHECK(method != nullptr && method->unary, "the table has no such unary method");
  self_ = shared_from_this();
  handles_ = 1;
  method->unary(net::UnaryCall(this));
}

void FakeUnaryCall::Cancel() {
  if (finished_) return;
  cancelled_ = true;
  if (on_cancelled_) io_.Post(std::exchange(on_cancelled_, nullptr));
  if (events_ != nullptr) io_.Post([events = std::exchange(events_, nullptr)] { events->OnClosed(); });
}

std::optional<std::string_view> FakeUnaryCall::metadata(std::string_view key) const {
  return Find(metadata_, key);
}

void FakeUnaryCall::Answer(net::StatusCode code, std::string error, net::Message reply) {
  KVD_CHECK(!finished_ && announced_ == 0, "a call is answered once");
  code_ = code;
  error_ = std::move(error);
  reply_ = reply.Join();
  Finish();
}

void FakeUnaryCall::AnswerInParts(uint64_t size, std::shared_ptr<net::WriteEvents> events) {
  KVD_CHECK(!finished_ && announced_ == 0, "a call is answered once");
  announced_ = size;
  events_ = std::move(events);
  queued_ = net::kGrpcPrefixBytes;  // sent with the first part
}

void FakeUnaryCall::WritePart(net::Message part) {
  queued_ += part.size();
  above_high_mark_ |= queued_ >= net::FrontDoorOptions().stream_high_bytes;
  reply_ += part.Join();
  TakeMore(0);
}

void FakeUnaryCall::TakeMore(size_t bytes) {
  if (room_) *room_ += bytes;
  const size_t taken = std::min(queued_, room_.value_or(queued_));
  if (room_) *room_ -= taken;
  queued_ -= taken;
  if (events_ == nullptr || cancelled_) return;
  if (queued_ == 0 && reply_.size() >= announced_) {
    Finish();
  } else if (paused_ ? queued_ <= net::kUnpausedBytes
                     : above_high_mark_ && queued_ < net::FrontDoorOptions().stream_low_bytes) {
    above_high_mark_ = paused_ = false;
    io_.Post([events = events_] { events->OnWritable(); });
  }
}

void FakeUnaryCall::BreakOff() {
  broken_off_ = true;
  Finish();
}

void FakeUnaryCall::Finish() {
  finished_ = true;
  on_cancelled_ = nullptr;
  if (events_ != nullptr) io_.Post([events = std::exchange(events_, nullptr)] { events->OnClosed(); });
}

void FakeUnaryCall::DropHandle() {
  if (--handles_ > 0) return;
  const std::shared_ptr<FakeUnaryCall> last = std::exchange(self_, nullptr);
  if (!finished_ && announced_ == 0)
    Answer(net::StatusCode::kUnavailable, "the handler dropped the call", {});
}

std::shared_ptr<FakeStreamCall> FakeStreamCall::New(std::string method, base::Executor& io,
                                                    FakeMetadata metadata) {
  return std::shared_ptr<FakeStreamCall>(new FakeStreamCall(std::move(method), io, std::move(metadata)));
}

FakeStreamCall::FakeStreamCall(std::string method, base::Executor& io, FakeMetadata metadata)
    : method_(std::move(method)), io_(io), metadata_(std::move(metadata)) {}

void FakeStreamCall::Start(const net::MethodTable& methods, std::string_view request) {
  const net::GrpcMethod* method = methods.Find(method_);
  KVD_CHECK(method != nullptr && !method->unary, "the table has no such streaming method");
  handler_ =
      method->bidi ? method->bidi(shared_from_this()) : method->server_stream(request, shared_from_this());
  if (finished_) Close();
}

void FakeStreamCall::Send(std::string message) {
  unread_.push_back(std::move(message));
  io_.Post([self = shared_from_this()] { self->Deliver(); });
}

void FakeStreamCall::HalfClose() {
  half_closing_ = true;
  io_.Post([self = shared_from_this()] { self->Deliver(); });
}

void FakeStreamCall::ResumeReading() {
  paused_ = false;
  io_.Post([self = shared_from_this()] { self->Deliver(); });
}

void FakeStreamCall::Deliver() {
  while (handler_ != nullptr && !paused_ && !unread_.empty()) {
    const std::string message = std::move(unread_.front());
    unread_.pop_front();
    handler_->OnMessage(message);
  }
  if (handler_ != nullptr && unread_.empty() && std::exchange(half_closing_, false)) handler_->OnHalfClose();
}

void FakeStreamCall::Cancel() {
  cancelled_ = true;
  Close();
}

std::optional<std::string_view> FakeStreamCall::metadata(std::string_view key) const {
  return Find(metadata_, key);
}

void FakeStreamCall::Write(net::Message message) {
  if (finished_ || cancelled_) return;
  if (taking_) {
    messages_.push_back(message.Join());
  } else {
    queued_ += message.size();
  }
}

void FakeStreamCall::TakeAgain() {
  taking_ = true;
  const bool was_full = std::exchange(queued_, 0) >= net::FrontDoorOptions().stream_high_bytes;
  if (was_full && handler_ != nullptr) io_.Post([handler = handler_] { handler->OnWritable(); });
}

void FakeStreamCall::WriteFramed(net::Message messages) {
  if (!taking_) return Write(std::move(messages));
  for (std::string& message : net::SplitMessages(messages.Join())) Write(std::move(message));
}

void FakeStreamCall::WriteFrom(size_t size, std::unique_ptr<net::MessageSource> source) {
  if (!taking_ && !finished_ && !cancelled_) {
    queued_ += size;
    return;
  }
  constexpr size_t kWindowBytes = 65536;
  while (size > 0) {
    net::Message next = source->Next(kWindowBytes);
    KVD_CHECK(next.size() > 0 && next.size() <= size, "a source makes as many bytes as were announced");
    size -= next.size();
    WriteFramed(std::move(next));
  }
}

void FakeStreamCall::Finish(net::StatusCode code, std::string message) {
  if (finished_ || cancelled_) return;
  finished_ = true;
  code_ = code;
  error_ = std::move(message);
  Close();
}

void FakeStreamCall::Close() {
  if (handler_ == nullptr) return;
  io_.Post([handler = std::exchange(handler_, nullptr)] { handler->OnClosed(); });
}

}  // namespace kvd::support
