#include "net/http2_stream.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <new>

#include "base/check.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/call_observer.h"
#include "net/http/request_head.h"
#include "net/http2_calls.h"
#include "net/http2_session.h"

namespace kvd::net {
namespace {

constexpr size_t kPooledStreams = 4096;                 // per I/O thread
constexpr size_t kKeptStreamBytes = size_t{16} * 1024;  // a pooled stream keeps buffers up to this size
// When this many streams are in the pool, one whose buffers take more than kSmallStreamBytes is deleted.
// Otherwise a thread would keep hundreds of MB after many long requests at once.
constexpr size_t kPooledLargeStreams = 64;
constexpr size_t kSmallStreamBytes = 8192;

// What a call takes, with headers and a message of up to kShortInputBytes each. So a renewal adds nothing to its stream.
constexpr size_t kStreamBytes = 4096;
constexpr size_t kShortInputBytes = 1024;

// The longest response message. grpc-go's servers have the same limit.
constexpr uint64_t kMaxSendBytes = INT32_MAX;

void Shrink(std::string& s) {
  s.clear();
  if (s.capacity() > kKeptStreamBytes) s.shrink_to_fit();
}

struct Pool {
  std::vector<Http2Stream*> free;
  void (*destroy)(Http2Stream*) = nullptr;
  ~Pool() {
    for (Http2Stream* stream : free) destroy(stream);
  }
};
thread_local Pool pool;

// How much of a client's text is repeated in an answer that refuses it.
constexpr size_t kMaxQuotedBytes = 256;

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

}  // namespace

Http2Stream* Http2Stream::New(Http2Session& session, int32_t id) {
  Http2Stream* stream;
  if (pool.free.empty()) {
    stream = new Http2Stream(session.connection().thread());
  } else {
    stream = pool.free.back();
    pool.free.pop_back();
    stream->refs_.store(1, std::memory_order_relaxed);
  }
  stream->session_ = &session;
  stream->response_.Open(session, id, ProviderOf(stream));
  stream->high_bytes_ = session.options().stream_high_bytes;
  stream->memory_ = &session.memory().budget();
  stream->id_ = id;
  stream->call_.input_bytes = kStreamBytes;
  session.AddInput(CallKind::kShort, kStreamBytes);
  stream->call_.peer = session.connection().peer();
  stream->call_.certificate_name = session.connection().certificate_name();
  return stream;
}

void Http2Stream::Recycle() {
  if (!thread_->IsCurrent() || pool.free.size() >= kPooledStreams) {
    delete this;
    return;
  }
  const size_t kept_bytes = Reset();
  if (pool.free.size() >= kPooledLargeStreams && kept_bytes > kSmallStreamBytes) {
    delete this;
    return;
  }
  pool.destroy = [](Http2Stream* stream) { delete stream; };
  pool.free.push_back(this);
}

size_t Http2Stream::Reset() {
  Disarm();
  call_.~Call();
  ::new (&call_) Call;
  headers_.Clear(kKeptStreamBytes);
  assembler_.Reset(0);
  size_t kept_bytes = headers_.capacity() + assembler_.message().capacity() + response_.Reset();
  for (std::string* buffer : Buffers()) {
    Shrink(*buffer);
    kept_bytes += buffer->capacity();
  }
  return kept_bytes;
}

// ---- The request.

bool Http2Stream::OnHeader(std::string_view name, std::string_view value) {
  headers_.Add(name, value);
  if (headers_.list_bytes() > kShortInputBytes) CountInput();
  return headers_.list_bytes() <= session_->options().max_header_list_bytes;
}

// Reports what the call and its request take to the session. Returns true if that has grown.
bool Http2Stream::CountInput() {
  const auto excess = [](size_t bytes) { return bytes - std::min(bytes, kShortInputBytes); };
  const size_t data = assembler_.message().size() + held_.size() + body_.size() +
                      (call_.body_stream == nullptr ? 0 : call_.body_stream->held_bytes());
  size_t bytes = kStreamBytes + excess(headers_.list_bytes()) + excess(data);
  // The handler of a plain request has a call of its own, and a decoded copy of the request.
  if (call_.mode == Mode::kHttp) bytes *= 2;
  const auto growth = static_cast<ptrdiff_t>(bytes - std::exchange(call_.input_bytes, bytes));
  session_->AddInput(call_.kind, growth);
  return growth > 0;
}

// Ends a request that has grown beyond the connection's share of the memory, and then returns false.
bool Http2Stream::LimitInput() {
  if (!CountInput() || session_->MayHold(call_.kind)) return true;
  const std::string why = memory_->Refuse(base::MemoryBudget::Refusal::kRequest);
  if (call_.body_stream != nullptr) {
    call_.body_stream->End(absl::ResourceExhaustedError(why));
    CountInput();
  } else if (call_.mode == Mode::kHttp) {
    RefuseHttp(503);
  } else {
    GiveUp(StatusCode::kResourceExhausted, why);
    call_.mode = Mode::kRefused;
    DropRequest();
  }
  return false;
}

void Http2Stream::OnRequest() {
  if (IsGrpcContentType(headers_.content_type()) && session_->connection().listen().grpc) {
    StartGrpc();
    if (call_.mode == Mode::kRefused) DropRequest();
  } else {
    StartHttp();
  }
}

// Frees what has arrived of a refused request. The refusal can wait for its client for a long time.
void Http2Stream::DropRequest() {
  if (session_ == nullptr) return;
  session_->OnRefused();
  // The handler of a bidirectional stream may still read its headers, on any thread.
  if (headers_.list_bytes() > kStreamBytes && !call_.bidi) {
    if (call_.grpc == nullptr) {
      headers_.Clear(0);
    } else {
      headers_.KeepPath();
    }
  }
  std::string().swap(body_);
  std::string().swap(held_);
  assembler_.Reset(0);
  assembler_.DropMessage();
  CountInput();
}

// Returns false if there is no memory for the call.
bool Http2Stream::Admit(CallKind kind) {
  if (kind != call_.kind) {
    session_->AddInput(std::exchange(call_.kind, kind), -static_cast<ptrdiff_t>(call_.input_bytes));
    session_->AddInput(kind, static_cast<ptrdiff_t>(call_.input_bytes));
  }
  return session_->MayBegin(kind);
}

void Http2Stream::StartGrpc() {
  call_.received = session_->last_received();
  call_.mode = Mode::kRefused;  // unless all checks below pass
  if (headers_.method() != "POST") {
    response_.SubmitTrailersOnly(StatusCode::kInternal,
                                 base::StrCat("Received a HEADERS frame with :method \"", headers_.method(),
                                              "\" which should be POST"),
                                 "405");
    return;
  }
  const std::string_view given_timeout = headers_.grpc_timeout();
  bool expired = false;
  if (!given_timeout.empty()) {
    std::optional<base::Nanos> timeout = ParseGrpcTimeout(given_timeout);
    if (!timeout.has_value()) {
      response_.SubmitTrailersOnly(StatusCode::kInternal,
                                   base::StrCat("malformed grpc-timeout: \"", given_timeout, "\""), "400");
      return;
    }
    expired = *timeout == base::Nanos(0);
    base::Nanos now = thread_->Now();
    call_.deadline = *timeout > base::Nanos::max() - now ? base::Nanos::max() : now + *timeout;
  }
  call_.grpc = session_->FindMethod(headers_.path());
  if (call_.grpc == nullptr) {
    response_.Close(StatusCode::kUnimplemented,
                    session_->connection().config().methods.UnknownMethod(headers_.path()));
    return;
  }
  const std::string_view encoding = headers_.grpc_encoding();
  if (!encoding.empty() && encoding != "identity" && encoding != "gzip") {
    response_.Close(StatusCode::kUnimplemented,
                    base::StrCat("grpc: Decompressor is not installed for grpc-encoding \"", encoding, "\""));
    return;
  }
  // A proxy passes on a timeout of 0 when it has used up the client's time. The call must not take effect.
  if (expired) {
    response_.Close(StatusCode::kDeadlineExceeded, "context deadline exceeded");
    return;
  }
  if (!Admit(call_.grpc->kind == GrpcMethod::Kind::kBidi ? CallKind::kLasting : CallKind::kShort)) {
    response_.Close(StatusCode::kResourceExhausted, memory_->Refuse(base::MemoryBudget::Refusal::kCall));
    return;
  }
  assembler_.Reset(session_->options().max_receive_message_bytes);
  assembler_.set_gzip(encoding == "gzip");
  if (call_.deadline != base::Nanos::max()) thread_->Arm(*this, call_.deadline);
  switch (call_.grpc->kind) {
    case GrpcMethod::Kind::kUnary:
      call_.mode = Mode::kUnary;
      SetUnfinished(true);
      break;
    case GrpcMethod::Kind::kServerStream:
      call_.mode = Mode::kServerStream;
      response_.CountAsStream();
      SetUnfinished(true);
      break;
    case GrpcMethod::Kind::kBidi:
      if (!PassesFilter()) return;
      call_.mode = Mode::kBidi;
      call_.bidi = true;
      response_.CountAsStream();
      BeginStats();
      call_.handler = call_.grpc->bidi(std::make_shared<GrpcStreamCall>(this));
      break;
  }
}

bool Http2Stream::PassesFilter() {
  const GrpcFilter& filter = session_->connection().config().grpc_filter;
  if (filter == nullptr || filter(*this, assembler_.message())) return true;
  // GOAWAY goes first, so that the client does not repeat the call on this connection.
  session_->Drain();
  Disarm();
  call_.mode = Mode::kRefused;
  response_.CutShort(response_.status(), NGHTTP2_REFUSED_STREAM);
  return false;
}

void Http2Stream::SetUnfinished(bool unfinished) {
  if (unfinished == call_.unfinished) return;
  call_.unfinished = unfinished;
  session_->AddUnfinished(unfinished ? 1 : -1);
  if (!unfinished) return;
  call_.unfinished_since = session_->last_received();
  call_.unfinished_offset = session_->received_bytes();
}

void Http2Stream::EndIfLate(base::Nanos now) {
  if (!call_.unfinished || response_.finishing() || call_.mode == Mode::kRefused) return;
  const FrontDoorOptions& options = session_->options();
  if (now < call_.unfinished_since + options.request_timeout) return;
  // The requests of a client share its link, so the bytes of all of them count.
  if (now < call_.unfinished_since + options.TimeFor(session_->received_bytes() - call_.unfinished_offset))
    return;
  if (call_.mode != Mode::kHttp) {
    GiveUp(StatusCode::kDeadlineExceeded, "the request did not arrive in time");
    return;
  }
  RefuseHttp(408);
}

void Http2Stream::OnData(std::string_view data) {
  TakeData(data);
  // A request that has arrived whole is counted already, and its handler may have it.
  if (session_ != nullptr && (call_.unfinished || call_.kind == CallKind::kLasting || !held_.empty()))
    LimitInput();
}

void Http2Stream::TakeData(std::string_view data) {
  switch (call_.mode) {
    case Mode::kUnary:
    case Mode::kServerStream:
    case Mode::kBidi:
      if (call_.paused.load(std::memory_order_acquire) || !held_.empty()) {
        held_.append(data);
        return;  // without Consume, so the client's window is not renewed
      }
      FeedGrpc(data);
      return;
    case Mode::kHttp:
      if (response_.finishing()) break;  // answered before the request was complete
      if (call_.body_stream != nullptr) {
        call_.streamed_bytes += data.size();
        return call_.body_stream->Append(data);
      }
      body_.append(data);
      if (body_.size() > session_->options().max_http_body_bytes) {
        call_.http = std::make_shared<HttpCallShared>();
        RefuseHttp(413);
      }
      break;
    default:
      break;
  }
  Consume(data.size());
}

void Http2Stream::Consume(size_t bytes) {
  if (session_ != nullptr && !call_.request_ended && bytes > 0) {
    nghttp2_session_consume_stream(session_->frames(), id_, bytes);
    session_->OutputReady();
  }
}

void Http2Stream::FeedGrpc(std::string_view data) {
  size_t size = data.size();
  call_.feeding = true;
  while (!data.empty() && session_ != nullptr && call_.mode != Mode::kRefused) {
    if (call_.got_message && call_.mode != Mode::kBidi) {
      data = {};  // these methods have one request; further data is ignored
      break;
    }
    if (call_.paused.load(std::memory_order_acquire)) break;
    switch (assembler_.Feed(&data)) {
      case MessageAssembler::Next::kNeedMore:
        break;
      case MessageAssembler::Next::kMessage:
        OnMessage();
        break;
      case MessageAssembler::Next::kError:
        response_.Close(assembler_.error_code(), assembler_.error());
        MarkCancelled();
        call_.mode = Mode::kRefused;
        break;
    }
  }
  call_.feeding = false;
  if (call_.mode == Mode::kRefused) data = {};
  held_.append(data);
  // While data is held back, the server is late and not the client.
  if (call_.bidi && session_ != nullptr) SetUnfinished(assembler_.in_message() && held_.empty());
  Consume(size - data.size());
}

void Http2Stream::OnMessage() {
  // After the decompression, which can make a short message long.
  if (!LimitInput()) return;
  call_.got_message = true;
  SetUnfinished(false);
  if (call_.bidi) {
    if (call_.stats != nullptr) call_.stats->Receive(assembler_.message().size());
    if (call_.handler != nullptr) call_.handler->OnMessage(assembler_.message());
    assembler_.DropMessage();
  } else {
    AwaitBeginning();
  }
}

void Http2Stream::BeginStats() {
  call_.stats = &call_.grpc->stats->Of(thread_->number());
  call_.stats->started.Add();
  response_.CountIn(call_.stats);
  if (!call_.bidi) call_.stats->Receive(assembler_.message().size());
}

void Http2Stream::BeginCall() {
  session_->CountCall();
  if (call_.mode != Mode::kHttp && !PassesFilter()) return;
  switch (call_.mode) {
    case Mode::kUnary:
      BeginStats();
      AddRef();
      call_.handles.store(1, std::memory_order_relaxed);
      call_.grpc->unary(UnaryCall(this));
      break;
    case Mode::kServerStream:
      BeginStats();
      call_.handler = call_.grpc->server_stream(assembler_.message(), std::make_shared<GrpcStreamCall>(this));
      break;
    case Mode::kHttp:
      DispatchHttpRequest();
      break;
    default:
      break;
  }
}

bool Http2Stream::AskForRoom() {
  if (session_ == nullptr) return true;
  response_.CountBySize(SizeClass::kSmall);
  const bool has_room = session_->HasTurn() && session_->unsent().HasRoomForAnySize();
  call_.has_room.store(has_room, std::memory_order_relaxed);
  return has_room;
}

void Http2Stream::WhenRoom(size_t bytes, base::Task task) {
  if (session_ == nullptr) return;
  response_.CountBySize(SizeClassOf(bytes));
  call_.has_room.store(true, std::memory_order_relaxed);  // when the task runs
  Await(bytes, std::move(task));
}

void Http2Stream::Reserve(size_t bytes, base::Task task) {
  WhenRoom(bytes, [this, bytes, go_on = std::move(task)]() mutable {
    Expect(bytes);
    go_on();
  });
}

void Http2Stream::AwaitBeginning() {
  call_.arrived_bytes = call_.input_bytes - kStreamBytes;
  session_->AddArrived(static_cast<ptrdiff_t>(call_.arrived_bytes));
  Await(0, nullptr);
}

// `task` null: BeginCall. Its response counts as a small one until the handler says more.
void Http2Stream::Await(size_t bytes, base::Task task) {
  const SizeClass size = task ? response_.size_class() : SizeClass::kSmall;
  if (session_->HasTurn() && session_->unsent().HasRoom(size, bytes)) return task ? task() : BeginCall();
  call_.when_room = std::move(task);
  call_.waits_for = size;
  session_->unsent().Await(size, id_, this, bytes);
  session_->OutputReady();  // which lets the connection wait for memory
}

void Http2Stream::OnRoom() {
  const std::optional<SizeClass> size = std::exchange(call_.waits_for, std::nullopt);
  base::Task task = std::exchange(call_.when_room, nullptr);
  if (!task && size == SizeClass::kStream) return response_.OnMemory();
  if (!response_.finishing()) task ? task() : BeginCall();
}

void Http2Stream::OnRequestEnd() {
  call_.request_ended = true;
  if (call_.body_stream != nullptr) {
    call_.body_stream->End(absl::OkStatus());
  } else if (call_.mode == Mode::kHttp) {
    SetUnfinished(false);
    AwaitBeginning();
  } else if (held_.empty()) {
    DeliverEnd();
  }
}

void Http2Stream::DeliverEnd() {
  if (call_.end_delivered || call_.mode == Mode::kRefused || call_.mode == Mode::kHttp) return;
  call_.end_delivered = true;
  if (assembler_.in_message()) {
    response_.Close(StatusCode::kInternal, "unexpected EOF");
    MarkCancelled();
  } else if (call_.mode == Mode::kBidi) {
    if (call_.handler != nullptr) call_.handler->OnHalfClose();
  } else if (!call_.got_message) {
    response_.Close(StatusCode::kInternal, "EOF");  // the stream ended without a message
  }
}

void Http2Stream::DeliverHeld() {
  if (call_.feeding || session_ == nullptr || call_.paused.load(std::memory_order_acquire)) return;
  std::string data;
  data.swap(held_);
  if (!data.empty()) FeedGrpc(data);
  if (!data.empty() && session_ != nullptr) CountInput();
  if (held_.empty() && call_.request_ended && session_ != nullptr) DeliverEnd();
}

void Http2Stream::MarkCancelled() {
  call_.cancelled.store(true, std::memory_order_relaxed);
  if (call_.on_cancelled) {
    base::Task task = std::move(call_.on_cancelled);
    call_.on_cancelled = nullptr;
    task();
  }
}

void Http2Stream::OnTimer() {
  if (session_ == nullptr || response_.finishing()) return;
  GiveUp(StatusCode::kDeadlineExceeded, "context deadline exceeded");
}

// Ends the call with an error, for example because its deadline has passed.
void Http2Stream::GiveUp(StatusCode code, std::string_view text) {
  Ref self(this);
  if (!response_.has_unsent_data()) {
    response_.Close(code, text);
  } else {
    // The client is not reading the queued data, so a status after it would not arrive either.
    response_.CutShort(code, NGHTTP2_CANCEL);
  }
  // This comes last: the handler's reaction must not replace the status.
  MarkCancelled();
}

void Http2Stream::OnClosed() {
  Disarm();
  bool complete = response_.finishing() && !response_.has_unsent_data();
  if (!complete) call_.cancelled.store(true, std::memory_order_relaxed);
  if (call_.grpc != nullptr) Report();
  response_.Detach();
  if (const std::shared_ptr<BodyStream> body = std::move(call_.body_stream)) body->Detach();
  session_->AddInput(call_.kind, -static_cast<ptrdiff_t>(call_.input_bytes));
  session_->AddArrived(-static_cast<ptrdiff_t>(call_.arrived_bytes));
  // A handler that has responded to a unary call lets go of it at once.
  if ((call_.mode != Mode::kUnary || cancelled()) && refs_.load(std::memory_order_relaxed) > 1) {
    call_.ended = session_->memory().ChargeEnded(call_.kind, call_.input_bytes, call_.expected_bytes);
  }
  SetUnfinished(false);
  if (call_.waits_for) session_->unsent().StopWaiting(*call_.waits_for, id_);
  const bool callbacks = cancelled() || call_.on_cancelled || call_.when_room || events() != nullptr;
  if (callbacks) {
    call_.closed_callback_due = true;
    session_->Defer(this);
  }
  session_ = nullptr;
}

void Http2Stream::Report() const {
  const MethodTable& methods = session_->connection().config().methods;
  const StatusCode code = response_.finishing() ? response_.status() : StatusCode::kCancelled;
  const base::Nanos duration = session_->Now() - call_.received;
  if (call_.stats != nullptr) call_.stats->Finish(code, duration);
  const bool is_slow = methods.IsSlow(duration) && call_.mode == Mode::kUnary;
  if (!is_slow && !methods.HasListeners()) return;
  const bool has_request = call_.got_message && !call_.bidi;
  const FinishedCall ended{.method = *call_.grpc,
                           .context = *this,
                           .request = has_request ? assembler_.message() : std::string_view(),
                           .code = code,
                           .duration = duration,
                           .response_bytes = response_.sent_bytes()};
  if (is_slow) methods.ReportSlow(ended);
  methods.ReportEnd(ended);
}

WriteEvents* Http2Stream::events() const {
  return call_.handler != nullptr ? call_.handler.get() : call_.parts.get();
}

void Http2Stream::RunCallbacks() {
  if (call_.writable_callback_due) {
    call_.writable_callback_due = false;
    if (events() != nullptr && session_ != nullptr && !response_.finishing()) events()->OnWritable();
  }
  if (call_.closed_callback_due) {
    call_.closed_callback_due = false;
    if (cancelled()) {
      MarkCancelled();
      if (call_.http != nullptr) call_.http->Cancel();
    }
    call_.on_cancelled = nullptr;
    call_.when_room = nullptr;
    std::shared_ptr<WriteEvents> handler = std::move(call_.handler);
    if (handler == nullptr) handler = std::move(call_.parts);
    if (handler != nullptr) handler->OnClosed();
  }
}

// ---- Unary calls.

void Http2Stream::OnCancelled(base::Task task) {
  call_.on_cancelled = std::move(task);
}

void Http2Stream::DropHandle() {
  if (call_.handles.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
  if (!call_.answer_claimed.load(std::memory_order_acquire)) {
    Answer(StatusCode::kUnavailable, "the server dropped the call", Message());
  }
  Unref();
}

void Http2Stream::Answer(StatusCode code, std::string error, Message reply) {
  KVD_CHECK(!call_.answer_claimed.exchange(true, std::memory_order_acq_rel), "a call is answered once");
  call_.answer_code = code;
  call_.answer_error = std::move(error);
  call_.answer = std::move(reply);
  PublishAnswer();
}

void Http2Stream::AnswerInParts(uint64_t size, std::shared_ptr<WriteEvents> events) {
  KVD_CHECK(!call_.answer_claimed.exchange(true, std::memory_order_acq_rel), "a call is answered once");
  call_.answer_code = StatusCode::kOk;
  call_.answer_events = std::move(events);
  call_.answer_size = size;
  call_.inbox.CountQueued(kGrpcPrefixBytes);  // sent together with the first part
  PublishAnswer();
}

void Http2Stream::PublishAnswer() {
  call_.answer_ready.store(true, std::memory_order_release);
  Schedule();
}

// Calls Process on the I/O thread: immediately if this is the I/O thread, otherwise through its queue.
void Http2Stream::Schedule() {
  if (thread_->IsCurrent()) {
    Process();
    return;
  }
  if (call_.scheduled.exchange(true, std::memory_order_acq_rel)) return;
  AddRef();
  thread_->Push(this);
}

void Http2Stream::Run(bool stopped) {
  call_.scheduled.exchange(false, std::memory_order_acq_rel);
  if (!stopped) Process();
  Unref();
}

void Http2Stream::Process() {
  if (call_.mode == Mode::kUnary) {
    if (!call_.answer_ready.load(std::memory_order_acquire)) return;
    if (!std::exchange(call_.answer_applied, true)) ApplyAnswer();
    if (call_.parts != nullptr) TakeParts();
  } else {
    TakeInbox();
    DeliverHeld();
  }
}

void Http2Stream::ApplyAnswer() {
  call_.parts = std::move(call_.answer_events);
  if (session_ == nullptr) {
    if (std::shared_ptr<WriteEvents> late = std::move(call_.parts)) late->OnClosed();
    return;
  }
  if (response_.finishing()) return;
  Disarm();
  call_.on_cancelled = nullptr;
  if (call_.answer_code != StatusCode::kOk) {
    response_.Close(call_.answer_code, call_.answer_error);
    return;
  }
  uint64_t size = call_.parts != nullptr ? call_.answer_size : call_.answer.size();
  if (size > kMaxSendBytes) {
    response_.Close(
        StatusCode::kResourceExhausted,
        base::StrCat("grpc: trying to send message larger than max (", size, " vs. ", kMaxSendBytes, ")"));
    return;
  }
  if (call_.parts != nullptr) return response_.BeginMessage(size);
  response_.Reply(std::move(call_.answer));
}

// ---- Streams, and responses in parts.

void Http2Stream::WritePart(Message part) {
  const size_t size = part.size();
  Write({std::move(part), nullptr, size});
}

void Http2Stream::Write(ResponsePart part) {
  if (!cancelled() && call_.inbox.Add(std::move(part), high_bytes_)) Schedule();
}

void Http2Stream::Finish(StatusCode code, std::string message) {
  if (call_.inbox.Finish(code, std::move(message))) Schedule();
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
  ResponseInbox::Contents taken = call_.inbox.Take();
  if (session_ == nullptr || response_.finishing()) return;
  for (ResponsePart& part : taken.parts) response_.Add(std::move(part));
  if (!taken.parts.empty()) response_.Flush();
  if (taken.finish) response_.Close(taken.code, taken.text);
}

void Http2Stream::TakeParts() {
  ResponseInbox::Contents taken = call_.inbox.Take();
  if (session_ == nullptr || response_.finishing()) return;
  const bool fit = std::all_of(taken.parts.begin(), taken.parts.end(), [this](ResponsePart& part) {
    return response_.AddToMessage(std::move(part.message));
  });
  if (!fit || (taken.finish && response_.missing_bytes() > 0)) {
    KVD_LOG(kError, "the parts of a response do not have the announced size; the call was reset",
            {"method", headers_.path()}, {"missing-bytes", response_.missing_bytes()});
    response_.CutShort(StatusCode::kInternal, NGHTTP2_INTERNAL_ERROR);
    MarkCancelled();
  } else if (!taken.parts.empty()) {
    response_.Flush();
  }
}

ssize_t Http2Stream::Provide(size_t length, uint32_t* flags) {
  const ssize_t result = response_.Provide(length, flags);
  if (result != NGHTTP2_ERR_DEFERRED || call_.waits_for) return result;
  if (const size_t bytes = response_.lacked_bytes(); bytes > 0) {
    call_.waits_for = SizeClass::kStream;
    session_->unsent().Await(SizeClass::kStream, id_, this, bytes);
  }
  return result;
}

void Http2Stream::MoveOut(OutBuffer& out, size_t length) {
  response_.MoveOut(out, length);
  if (call_.mode == Mode::kHttp) {
    if (call_.http != nullptr) call_.http->Sent(length, *thread_);
    return;
  }
  if (call_.mode == Mode::kUnary && call_.parts == nullptr) return;
  if (!call_.inbox.Sent(length, session_->options().stream_low_bytes)) return;
  call_.writable_callback_due = true;
  session_->Defer(this);
}

// ---- Plain HTTP.

void Http2Stream::StartHttp() {
  call_.received = session_->last_received();
  call_.mode = Mode::kHttp;
  const Connection& connection = session_->connection();
  const bool streams =
      connection.config().router.StreamsBody(headers_.path()) && !headers_.Find("content-length");
  CountInput();
  if (!Admit(streams ? CallKind::kLasting : CallKind::kShort)) {
    memory_->Refuse(base::MemoryBudget::Refusal::kCall);
    return RefuseHttp(503);
  }
  if (connection.listen().http && connection.config().methods.Find(headers_.path()) == nullptr) {
    SetUnfinished(!streams);
    if (HasHttpToken(headers_.Find("expect").value_or(""), "100-continue")) response_.HttpContinue();
    if (streams) StreamHttpBody();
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

void Http2Stream::StreamHttpBody() {
  response_.CountAsStream();
  call_.body_stream = std::make_shared<BodyStream>(*thread_, session_->options(), [this] {
    CountInput();
    Consume(std::exchange(call_.streamed_bytes, 0));
  });
  DispatchHttpRequest();
}

void Http2Stream::DispatchHttpRequest() {
  if (response_.finishing()) return;
  HttpRequest request;
  request.method = headers_.method();
  request.target = headers_.path();
  request.host = headers_.authority();
  headers_.ForEach([&request](std::string_view name, std::string_view value) {
    request.headers.emplace_back(name, value);
  });
  if (request.host.empty()) request.host = std::string(request.Header("host"));
  request.body = std::move(body_);
  request.body_stream = call_.body_stream;
  request.peer = *call_.peer;
  request.certificate_name = certificate_name();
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

}  // namespace kvd::net
