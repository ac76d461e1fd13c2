#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/check.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/http2_session.h"
#include "net/http2_stream.h"

namespace kvd::net {
namespace {

// How much a MessageSource produces at a time. It should still be in the processor's cache when it is sent.
constexpr size_t kPullMessageBytes = size_t{32} * 1024;

// How much of a client's text is repeated in an answer that refuses it.
constexpr size_t kMaxQuotedBytes = 256;

constexpr uint8_t kNoCopy = NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE;

nghttp2_nv Nv(std::string_view name, std::string_view value, uint8_t flags) {
  return {reinterpret_cast<uint8_t*>(const_cast<char*>(name.data())),
          reinterpret_cast<uint8_t*>(const_cast<char*>(value.data())), name.size(), value.size(), flags};
}

const char* CodeText(StatusCode code) {
  static constexpr std::array<const char*, 17> kTexts = {"0", "1",  "2",  "3",  "4",  "5",  "6",  "7", "8",
                                                         "9", "10", "11", "12", "13", "14", "15", "16"};
  return kTexts[static_cast<size_t>(code)];
}

ssize_t ProvideCallback(nghttp2_session*, int32_t, uint8_t*, size_t length, uint32_t* flags,
                        nghttp2_data_source* source, void*) {
  return static_cast<Http2Stream*>(source->ptr)->Provide(length, flags);
}

nghttp2_data_provider ProviderOf(Http2Stream* stream) {
  nghttp2_data_provider provider{};
  provider.source.ptr = stream;
  provider.read_callback = ProvideCallback;
  return provider;
}

class Http2Sink final : public HttpSink {
 public:
  explicit Http2Sink(Http2Stream* stream) : stream_(stream) {}
  void Head(HttpResponse response, bool whole) override { stream_->HttpHead(std::move(response), whole); }
  void Body(Message part) override { stream_->HttpBody(std::move(part)); }
  void End() override { stream_->HttpEnd(); }
  bool IsMemoryShort() const override { return stream_->IsMemoryShort(); }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return stream_->RefuseLongAnswer(bytes);
  }
  bool HasRoom() const override { return stream_->HasRoom(); }
  void WhenRoom(base::Task task) override { stream_->WhenRoom(std::move(task)); }
  void Expect(size_t bytes) override { stream_->Expect(bytes); }

 private:
  Http2Stream::Ref stream_;
};

}  // namespace

// ---- The response.

void Http2Stream::Enqueue(Message message, bool framed) {
  if (framed) EnqueuePrefix(message.size());
  size_t before = out_.size();
  out_.Append(std::move(message));
  AddQueued(static_cast<ptrdiff_t>(out_.size() - before));
}

void Http2Stream::EnqueuePrefix(uint64_t message_bytes) {
  char prefix[kGrpcPrefixBytes];
  StoreGrpcPrefix(prefix, static_cast<uint32_t>(message_bytes));
  out_.AppendCopy(std::string_view(prefix, sizeof prefix));
  AddQueued(static_cast<ptrdiff_t>(sizeof prefix));
}

// REQUIRES: part.source == nullptr
void Http2Stream::EnqueueMessage(Part& part) {
  const bool wants_prefix = part.size > part.message.size();
  CountSentPart(part.message, wants_prefix);
  Enqueue(std::move(part.message), wants_prefix);
}

void Http2Stream::Enqueue(Part part) {
  if (part.source == nullptr && call_.to_make.empty()) return EnqueueMessage(part);
  if (part.source != nullptr) {
    call_.shared_bytes += part.size;
    session_->AddShared(static_cast<ptrdiff_t>(part.size));
  }
  call_.to_make_bytes += part.size;
  AddQueued(static_cast<ptrdiff_t>(part.size));
  call_.to_make.push_back(std::move(part));
}

// `single`: one message without its prefix. Otherwise any number, each after its prefix.
void Http2Stream::CountSentPart(const Message& part, bool single) {
  const size_t messages = single ? 1 : CountMessages(part);
  CountSent(messages, part.size() - (single ? 0 : messages * kGrpcPrefixBytes));
}

// Moves the next bytes of to_make to out_.
void Http2Stream::PullMessages() {
  Part& part = call_.to_make[call_.made];
  const size_t before = out_.size();
  if (part.source != nullptr) {
    Message next = part.source->Next(kPullMessageBytes);
    CountSentPart(next, false);
    Enqueue(std::move(next), false);
  } else {
    EnqueueMessage(part);
  }
  const size_t made = out_.size() - before;
  KVD_CHECK(made <= part.size && (made > 0 || part.size == 0),
            "a MessageSource produces exactly the announced size");
  AddQueued(-static_cast<ptrdiff_t>(made));  // Enqueue has counted the bytes a second time
  if (part.source != nullptr) {
    call_.shared_bytes -= made;
    session_->AddShared(-static_cast<ptrdiff_t>(made));
  }
  call_.to_make_bytes -= made;
  part.size -= made;
  if (part.size > 0) return;
  part = {};
  if (++call_.made == call_.to_make.size()) {
    call_.to_make = std::vector<Part>();
    call_.made = 0;
  } else if (call_.made > call_.to_make.size() / 2) {
    call_.to_make.erase(call_.to_make.begin(), call_.to_make.begin() + static_cast<ptrdiff_t>(call_.made));
    call_.made = 0;
  }
}

// Tells nghttp2 that there is more to send.
void Http2Stream::Wake() {
  if (call_.deferred) {
    call_.deferred = false;
    nghttp2_session_resume_data(session_->frames(), id_);
  }
  session_->OutputReady();
}

void Http2Stream::SubmitGrpcHead() {
  static const nghttp2_nv kHead[] = {Nv(":status", "200", kNoCopy),
                                     Nv("content-type", "application/grpc", kNoCopy)};
  call_.head_sent = true;
  nghttp2_data_provider provider = ProviderOf(this);
  nghttp2_submit_response(session_->frames(), id_, kHead, std::size(kHead), &provider);
  session_->OutputReady();
}

void Http2Stream::SubmitTrailersOnly(StatusCode code, std::string_view text, const char* http_status) {
  call_.finishing = true;
  call_.status = code;
  call_.head_sent = true;
  std::string message = PercentEncode(text);
  nghttp2_nv head[5] = {Nv(":status", http_status, kNoCopy), Nv("content-type", "application/grpc", kNoCopy),
                        Nv("grpc-status", CodeText(code), kNoCopy)};
  size_t n = 3;
  if (!message.empty()) head[n++] = Nv("grpc-message", message, NGHTTP2_NV_FLAG_NO_COPY_NAME);
  if (code == StatusCode::kUnimplemented) head[n++] = Nv("grpc-accept-encoding", "gzip", kNoCopy);
  nghttp2_submit_response(session_->frames(), id_, head, n, nullptr);
  session_->OutputReady();
}

void Http2Stream::SubmitTrailers() {
  static const nghttp2_nv kOk[] = {Nv("grpc-status", "0", kNoCopy)};
  if (call_.status == StatusCode::kOk && call_.status_text.empty()) {
    nghttp2_submit_trailer(session_->frames(), id_, kOk, std::size(kOk));
    return;
  }
  std::string message = PercentEncode(call_.status_text);
  nghttp2_nv trailers[2] = {Nv("grpc-status", CodeText(call_.status), kNoCopy),
                            Nv("grpc-message", message, NGHTTP2_NV_FLAG_NO_COPY_NAME)};
  nghttp2_submit_trailer(session_->frames(), id_, trailers, message.empty() ? 1 : 2);
}

void Http2Stream::Close(StatusCode code, std::string_view text) {
  if (call_.finishing || session_ == nullptr) return;
  if (!call_.head_sent) {
    SubmitTrailersOnly(code, text, "200");
    return;
  }
  call_.finishing = true;
  call_.status = code;
  call_.status_text = text;
  Wake();
}

void Http2Stream::ResetStream(uint32_t error) {
  nghttp2_submit_rst_stream(session_->frames(), NGHTTP2_FLAG_NONE, id_, error);
  session_->OutputReady();
}

// Resets the stream, so the queued data is not sent.
void Http2Stream::CutShort(uint32_t error) {
  call_.finishing = true;
  ResetStream(error);
}

ssize_t Http2Stream::Provide(size_t length, uint32_t* flags) {
  while (!call_.to_make.empty() && out_.size() < length) PullMessages();
  size_t n = std::min(length, out_.size());
  if (n == 0 && !call_.finishing) {
    call_.deferred = true;
    return NGHTTP2_ERR_DEFERRED;
  }
  if (n > 0) *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
  if (call_.finishing && n == out_.size() && call_.to_make.empty()) {
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (call_.mode != Mode::kHttp) {
      *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
      SubmitTrailers();
    }
  }
  return static_cast<ssize_t>(n);
}

void Http2Stream::MoveOut(OutBuffer& out, size_t length) {
  out_.MoveTo(out, length);
  AddQueued(-static_cast<ptrdiff_t>(length));
  if (call_.mode == Mode::kHttp) {
    if (call_.http != nullptr) call_.http->Sent(length, *thread_);
    return;
  }
  if (call_.mode == Mode::kUnary && call_.parts == nullptr) return;
  size_t left = call_.queued.fetch_sub(length, std::memory_order_acq_rel) - length;
  if (left < session_->options().stream_low_bytes && call_.above_high_mark.load(std::memory_order_acquire)) {
    call_.above_high_mark.store(false, std::memory_order_release);
    call_.writable_callback_due = true;
    session_->Defer(this);
  }
}

// ---- Writing from any thread: streams, and responses in parts.

void Http2Stream::WritePart(Message part) {
  const size_t size = part.size();
  Write({std::move(part), nullptr, size});
}

void Http2Stream::Write(Part part) {
  if (cancelled()) return;
  {
    base::MutexLock lock(inbox_mutex_);
    if (inbox_.finish) return;
    // First the mark, then the message: MoveOut tests the mark when the message has been sent.
    if (call_.queued.fetch_add(part.size, std::memory_order_acq_rel) + part.size >= high_bytes_) {
      call_.above_high_mark.store(true, std::memory_order_release);
    }
    inbox_.parts.push_back(std::move(part));
  }
  Schedule();
}

void Http2Stream::Finish(StatusCode code, std::string message) {
  {
    base::MutexLock lock(inbox_mutex_);
    if (inbox_.finish) return;
    inbox_.finish = true;
    inbox_.code = code;
    inbox_.text = std::move(message);
  }
  Schedule();
}

void Http2Stream::BreakOff() {
  Finish(StatusCode::kInternal, "");
}

void Http2Stream::PauseReading() {
  call_.paused.store(true);
}

void Http2Stream::ResumeReading() {
  if (call_.paused.exchange(false)) Schedule();
}

void Http2Stream::TakeInbox() {
  bool finish;
  StatusCode code;
  std::string text;
  std::vector<Part> parts;
  {
    base::MutexLock lock(inbox_mutex_);
    parts.swap(inbox_.parts);
    finish = inbox_.finish;
    code = inbox_.code;
    text = inbox_.text;
  }
  if (session_ == nullptr || call_.finishing) return;
  for (Part& part : parts) Enqueue(std::move(part));
  if (!parts.empty()) {
    if (call_.head_sent) {
      Wake();
    } else {
      SubmitGrpcHead();
    }
  }
  if (finish) Close(code, text);
}

void Http2Stream::TakeParts() {
  std::vector<Part> parts;
  bool broken_off;
  {
    base::MutexLock lock(inbox_mutex_);
    parts.swap(inbox_.parts);
    broken_off = inbox_.finish;
  }
  if (session_ == nullptr || call_.finishing) return;
  bool too_long = false;
  for (Part& part : parts) {
    too_long = part.size > call_.parts_left;
    if (too_long) break;
    call_.parts_left -= part.size;
    Enqueue(std::move(part.message), false);
  }
  if (too_long || (broken_off && call_.parts_left > 0)) {
    KVD_LOG(kError, "the parts of a response do not have the announced size; the call was reset",
            {"method", headers_.path()}, {"missing-bytes", call_.parts_left});
    call_.status = StatusCode::kInternal;
    CutShort(NGHTTP2_INTERNAL_ERROR);
    MarkCancelled();
    return;
  }
  call_.finishing = call_.parts_left == 0;
  if (parts.empty()) return;
  if (call_.head_sent) {
    Wake();
  } else {
    SubmitGrpcHead();
  }
}

// ---- Plain HTTP.

void Http2Stream::StartHttp() {
  call_.received = session_->last_received();
  call_.mode = Mode::kHttp;
  const Connection& connection = session_->connection();
  if (connection.listen().http && connection.config().methods.Find(headers_.path()) == nullptr) {
    if (!HasMemory(/*bidi=*/false)) {
      memory_->Refuse(base::MemoryBudget::Refusal::kCall);
      return RefuseHttp(503);
    }
    SetUnfinished(true);
    return;
  }
  HttpResponse response;
  response.status = 415;
  response.headers.emplace_back("content-type", "text/plain; charset=utf-8");
  const std::string_view type = headers_.content_type().substr(0, kMaxQuotedBytes);
  response.body = Message(base::StrCat("invalid gRPC request content-type \"", type, "\"\n"));
  HttpHead(std::move(response), true);
  DropRequest();
}

void Http2Stream::DispatchHttpRequest() {
  if (call_.finishing) return;
  HttpRequest request;
  request.method = headers_.method();
  SetTarget(request, headers_.path());
  request.host = headers_.authority();
  headers_.ForEach([&request](std::string_view name, std::string_view value) {
    request.headers.emplace_back(name, value);
  });
  if (request.host.empty()) request.host = std::string(request.Header("host"));
  request.body = std::move(body_);
  request.peer = *call_.peer;
  request.received = call_.received;
  request.secure = session_->connection().secure();
  call_.http = std::make_shared<HttpCallShared>();
  DispatchHttp(session_->connection().config().router, *thread_, std::move(request), call_.http,
               std::make_unique<Http2Sink>(this));
  if (session_ != nullptr) session_->LimitTurnTime();
}

void Http2Stream::RefuseHttp(int status) {
  call_.mode = Mode::kRefused;
  HttpResponse response;
  response.status = status;
  HttpHead(std::move(response), true);
  DropRequest();
}

void Http2Stream::HttpHead(HttpResponse response, bool whole) {
  if (session_ == nullptr || call_.head_sent) return;
  std::string status = std::to_string(response.status);
  std::string length = std::to_string(response.body.size());
  std::vector<nghttp2_nv> head{Nv(":status", status, NGHTTP2_NV_FLAG_NO_COPY_NAME)};
  for (auto& [name, value] : response.headers) {
    absl::AsciiStrToLower(&name);
    head.push_back(Nv(name, value, NGHTTP2_NV_FLAG_NONE));
  }
  bool bodyless = response.status == 204 || response.status == 304;
  if (whole && !bodyless) head.push_back(Nv("content-length", length, NGHTTP2_NV_FLAG_NO_COPY_NAME));
  call_.head_sent = true;
  call_.finishing = whole;
  if (bodyless || headers_.method() == "HEAD" || (whole && response.body.size() == 0)) {
    call_.finishing = true;
    nghttp2_submit_response(session_->frames(), id_, head.data(), head.size(), nullptr);
  } else {
    Enqueue(std::move(response.body), false);
    nghttp2_data_provider provider = ProviderOf(this);
    nghttp2_submit_response(session_->frames(), id_, head.data(), head.size(), &provider);
  }
  session_->OutputReady();
}

void Http2Stream::HttpBody(Message part) {
  if (session_ == nullptr || call_.finishing || part.size() == 0) return;
  Enqueue(std::move(part), false);
  Wake();
}

void Http2Stream::HttpEnd() {
  if (session_ == nullptr || call_.finishing) return;
  call_.finishing = true;
  Wake();
}

}  // namespace kvd::net
