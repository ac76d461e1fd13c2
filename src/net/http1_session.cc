#include "net/http1_session.h"

#include <algorithm>
#include <atomic>
#include <optional>
#include <span>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/strings.h"
#include "net/body_stream.h"
#include "net/http/http_body_reader.h"
#include "net/http/http_wire.h"
#include "net/http/request_head.h"
#include "net/http/request_target.h"
#include "net/http_responder.h"
#include "net/websocket.h"

namespace kvd::net {
namespace {

// What a call takes without its request.
constexpr size_t kCallBytes = 4096;
// The connection reads no more input while this much of the following requests waits. While memory is short, it reads
// nothing ahead.
constexpr size_t kMaxAheadBytes = size_t{64} * 1024;
// The next request is not parsed while this much of earlier responses is unsent.
constexpr size_t kMaxUnsentBytes = size_t{64} * 1024;
// A WebSocket is not read while this much is unsent.
constexpr size_t kMaxUnsentSocketBytes = size_t{1} << 20;

int HttpStatusOfHeadError(const absl::Status& error) {
  if (absl::IsResourceExhausted(error)) return 431;
  if (absl::IsUnimplemented(error)) return 501;
  return absl::IsFailedPrecondition(error) ? 505 : 400;
}

class Http1Session final : public Session, public WheelTimer, private WebSocket::Host {
 public:
  explicit Http1Session(Connection& connection)
      : connection_(connection),
        alive_(std::make_shared<Http1Session*>(this)),
        head_reader_(connection.config().options.max_header_list_bytes) {}
  ~Http1Session() override { *alive_ = nullptr; }

  After Receive(std::string_view data) override {
    if (closing_) return After::kOpen;
    in_.append(data);
    ParseRequests();
    if (parsing_ && body_reader_) ArmRequestTimer();
    return After::kOpen;
  }
  bool ReceiveEnd() override {
    ended_ = true;
    // For a handler that asks, a client that closes its sending side has left: nothing else tells that its
    // socket is closed while there is nothing to send.
    if (call_ != nullptr) return !call_->on_cancelled && websocket_ == nullptr;
    return !pending_.empty() || (turn_over_ && !in_.empty());
  }
  void Produce(OutBuffer& out) override {
    if (when_room_ != nullptr) UseRoom();
    if (pending_.empty()) return;
    const size_t most = connection_.output_bytes();
    const size_t n = std::min(most - std::min(most, out.size()), pending_.size());
    if (n == 0) return;
    pending_.MoveTo(out, n);
    pending_.Shrink();
    if (call_ != nullptr) {
      call_->Sent(n, connection_.thread());
      if (websocket_ != nullptr) websocket_->Continue();
    } else if (!parsing_ && !closing_) {
      // The client is still reading the last response.
      ArmTimer(draining_ ? kLastRequestTime : connection_.config().options.http1_idle_timeout);
      if (!in_.empty()) ParseRequests();
    }
  }
  bool finished() const override { return closing_ && call_ == nullptr && pending_.empty(); }
  bool client_sends_while_reading() const override { return sent_close_frame_; }
  bool congested(bool) const override {
    return in_.size() >= kMaxAheadBytes || (!in_.empty() && connection_.memory().IsShort());
  }
  ConnectionLoad load() const override {
    const size_t line = websocket_ == nullptr ? 0 : websocket_->held_bytes();
    base::MemoryBytes held = AsResponse(std::max(expected_bytes_, pending_.size()));
    held.requests = in_.size() + RequestBytes();
    held.responses += line;
    held.other += pending_.pinned_bytes();
    return {.held = held, .waiting = pending_.size()};
  }
  void BeginTurn() override {
    turn_over_ = false;
    turn_time_ = base::Nanos(0);
    if (when_room_ != nullptr) UseRoom();
    ParseRequests();
  }
  void Drain() override {
    draining_ = true;
    if (websocket_ != nullptr && !call_->on_cancelled) {  // it waits for its first message
      websocket_->Close();
      return OnSocketClosed();
    }
    if (call_ != nullptr || parsing_ || !in_.empty()) return;
    // A client cannot tell whether a request had an effect if the connection ends under it. So a client that is
    // active gets one more response, which says "Connection: close".
    const bool active = begun_ == base::Nanos(0) || connection_.thread().Now() - begun_ < kActiveTime;
    if (active) {
      ArmTimer(kLastRequestTime);
    } else {
      closing_ = true;
    }
  }
  bool busy() const override { return !finished(); }
  void Lost() override {
    Disarm();
    *alive_ = nullptr;
    if (call_ != nullptr) EndCall()->Cancel();
  }

 private:
  class Sink;
  struct Refusal {
    int status = 0;  // 0: none
    std::string why = {};
  };

  // A client whose last request began no longer ago is likely to send another one.
  static constexpr base::Nanos kActiveTime = std::chrono::seconds(2);

  void OnTimer() override {
    if (!draining_ || parsing_ || closing_) return connection_.Close();
    closing_ = true;
    connection_.OutputReady();
  }
  void ForgetRequest();
  void ParseRequests();
  // Both consume bytes from the front of `bytes`.
  Refusal ReadHead(std::string_view* bytes);
  Refusal ReadBody(std::string_view* bytes);
  Refusal MeetExpectation(const HttpHead& head);
  bool StreamsBody();
  void Begin();
  std::shared_ptr<BodyStream> BeginStream();
  void FeedStream();
  void AppendToStream(std::string_view bytes);
  std::shared_ptr<HttpCallShared> EndCall();
  absl::StatusOr<std::shared_ptr<BodyStream>> AcceptWebSocket(const HttpRequest& request,
                                                              std::string_view protocol);
  size_t TakeSocketInput(std::span<char> to) override;
  void OnSocketOutput(std::string bytes) override;
  void OnSocketText(std::string_view text) override { AppendToStream(text); }
  void OnSocketClosed() override;
  void Refuse(const Refusal& refusal);
  void Head(HttpResponse response, bool whole);
  void Body(Message part);
  void EndResponse();
  // The handler has a decoded copy of the request.
  size_t RequestBytes() const {
    const size_t streamed = body_stream_ == nullptr ? 0 : body_stream_->held_bytes();
    return call_bytes_ + 2 * (head_reader_.held_bytes() + body_.size() + streamed);
  }
  // If not, the caller has to end the request.
  bool MayHoldRequest() { return connection_.memory().MayHold(CallKind::kShort, RequestBytes()); }
  size_t UnsentBytes() const { return pending_.size() + connection_.unsent_bytes(); }
  bool HasRoom(size_t bytes) { return connection_.memory().MayRespond(UnsentBytes(), bytes); }
  void WhenRoom(size_t bytes, base::Task task);
  void UseRoom();
  void Expect(size_t bytes) {
    expected_bytes_ = bytes;
    connection_.ChargeMemory();
  }
  void ArmTimer(base::Nanos timeout) {
    connection_.thread().Arm(*this, connection_.thread().Now() + timeout);
  }

  void ArmRequestTimer() {
    connection_.thread().Arm(*this, begun_ + connection_.config().options.TimeFor(body_.size()));
  }

  Connection& connection_;
  const std::shared_ptr<Http1Session*> alive_;  // points to null once this session is destroyed
  std::string in_;
  RequestHeadReader head_reader_;
  std::optional<HttpBodyReader> body_reader_;  // set once the head is complete
  std::string body_;
  bool parsing_ = false;                  // a request has begun and is not complete
  base::Nanos begun_{0};                  // when its first byte arrived
  std::shared_ptr<HttpCallShared> call_;  // the request that is being answered; null: none
  size_t call_bytes_ = 0;                 // that it takes, with its request
  size_t expected_bytes_ = 0;             // see HttpCall::Expect
  base::Task when_room_;                  // see HttpCall::WhenRoom
  size_t room_bytes_ = 0;                 // for which it waits
  // For a call that reads its request while it arrives. The bytes come from the chunks, or from the WebSocket.
  std::shared_ptr<BodyStream> body_stream_;
  std::optional<HttpBodyReader> chunks_;  // unset after the last one
  std::shared_ptr<WebSocket> websocket_;
  bool sent_close_frame_ = false;  // after a complete response
  bool head_only_ = false;
  bool keep_alive_ = true;
  bool http10_ = false;
  bool chunked_ = false;
  bool in_parse_ = false;
  base::Nanos turn_time_{0};  // that requests have taken since the turn began
  bool turn_over_ = false;    // BeginTurn will continue with the next request
  bool draining_ = false;
  bool ended_ = false;
  bool closing_ = false;
  OutBuffer pending_;
};

class Http1Session::Sink final : public HttpSink {
 public:
  explicit Sink(const Http1Session& session)
      : session_(session.alive_),
        call_(session.call_.get()),
        memory_(session.connection_.memory().budget()) {}
  void Head(HttpResponse response, bool whole) override {
    if (*session_ != nullptr) (*session_)->Head(std::move(response), whole);
  }
  void Body(Message part) override {
    if (*session_ != nullptr) (*session_)->Body(std::move(part));
  }
  void End() override {
    if (*session_ != nullptr) (*session_)->EndResponse();
  }
  size_t WriterShare() const override { return memory_.WriterShare(); }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return memory_.RefuseAnswer(bytes, has_room_.load(std::memory_order_relaxed));
  }
  bool AskForRoom() override {
    has_room_ = IsOpen() && (*session_)->HasRoom(base::MemoryBudget::kHugeBytes);
    return has_room_;
  }
  void WhenRoom(size_t bytes, base::Task task) override {
    has_room_ = true;  // when the task runs
    if (IsOpen()) (*session_)->WhenRoom(bytes, std::move(task));
  }
  void Expect(size_t bytes) override {
    if (IsOpen()) (*session_)->Expect(bytes);
  }
  absl::StatusOr<std::shared_ptr<BodyStream>> AcceptWebSocket(const HttpRequest& request,
                                                              std::string_view protocol) override {
    return (*session_)->AcceptWebSocket(request, protocol);
  }

 private:
  // After a deadline the handler may go on, while the session serves the next request.
  bool IsOpen() const { return *session_ != nullptr && (*session_)->call_.get() == call_; }

  std::shared_ptr<Http1Session*> session_;
  const HttpCallShared* const call_;
  base::MemoryBudget& memory_;
  std::atomic<bool> has_room_{false};
};

void Http1Session::WhenRoom(size_t bytes, base::Task task) {
  when_room_ = std::move(task);
  room_bytes_ = bytes;
  UseRoom();
}

void Http1Session::UseRoom() {
  ConnectionMemory& memory = connection_.memory();
  const size_t unsent = UnsentBytes();
  if (!memory.MayContinue(unsent, room_bytes_)) {
    return memory.Await(unsent < ConnectionMemory::kLittleBytes ? room_bytes_ : 0);
  }
  std::exchange(when_room_, nullptr)();
  memory.Settle();
  if (when_room_ == nullptr) memory.Await(0);
}

void Http1Session::ForgetRequest() {
  head_reader_ = RequestHeadReader(connection_.config().options.max_header_list_bytes);
  body_reader_.reset();
  body_.clear();
  parsing_ = false;
}

Http1Session::Refusal Http1Session::ReadHead(std::string_view* bytes) {
  absl::Status read = head_reader_.Read(bytes);
  if (read.ok() && head_reader_.done()) read = CheckHost(head_reader_.head());
  if (!read.ok()) return {HttpStatusOfHeadError(read), std::string(read.message())};
  if (!MayHoldRequest()) {
    connection_.memory().budget().Refuse(base::MemoryBudget::Refusal::kCall);
    return {.status = 503};
  }
  if (!head_reader_.done()) return {};
  const HttpHead& head = head_reader_.head();
  if (!SplitRequestTarget(head.method, head.target)) return {400, "malformed request target"};
  if (head.content_length.value_or(0) > connection_.config().options.max_http_body_bytes) {
    return {.status = 413};
  }
  body_reader_ = BodyOfRequest(head);
  return MeetExpectation(head);
}

Http1Session::Refusal Http1Session::MeetExpectation(const HttpHead& head) {
  const std::string_view expected = head.fields.Get("expect");
  if (expected.empty()) return {};
  if (!HasHttpToken(expected, "100-continue")) return {.status = 417};
  if (!head.http10 && !body_reader_->done()) {
    pending_.AppendCopy("HTTP/1.1 100 Continue\r\n\r\n");
    connection_.OutputReady();
  }
  return {};
}

Http1Session::Refusal Http1Session::ReadBody(std::string_view* bytes) {
  for (;;) {
    absl::StatusOr<std::string_view> piece = body_reader_->Next(bytes);
    if (!piece.ok()) return {400, std::string(piece.status().message())};
    if (piece->empty()) return {};
    if (body_.size() + piece->size() > connection_.config().options.max_http_body_bytes) {
      return {.status = 413};
    }
    body_.append(*piece);
    if (!MayHoldRequest()) {
      connection_.memory().budget().Refuse(base::MemoryBudget::Refusal::kRequest);
      return {.status = 503};
    }
  }
}

void Http1Session::ParseRequests() {
  if (in_parse_) return;  // called by a handler that answered immediately; the outer call continues
  if (turn_over_) return;
  in_parse_ = true;
  size_t used = 0;
  while (call_ == nullptr && !closing_) {
    if (!parsing_) {
      // Empty lines between requests are allowed.
      while (used < in_.size() && (in_[used] == '\r' || in_[used] == '\n')) ++used;
    }
    if (used == in_.size()) break;
    if (!parsing_) {
      if (pending_.size() >= kMaxUnsentBytes) break;  // Produce calls ParseRequests again
      parsing_ = true;
      begun_ = connection_.thread().Now();
      ArmRequestTimer();
      connection_.Established();
    }
    std::string_view rest = std::string_view(in_).substr(used);
    Refusal refused = body_reader_ ? Refusal() : ReadHead(&rest);
    const bool streams = refused.status == 0 && StreamsBody();
    if (refused.status == 0 && body_reader_ && !streams) refused = ReadBody(&rest);
    used = in_.size() - rest.size();
    if (refused.status != 0) {
      Refuse(refused);
      break;
    }
    if (streams || (body_reader_ && body_reader_->done())) {
      const base::Nanos dispatched = connection_.thread().Now();
      Begin();
      turn_time_ += connection_.thread().Now() - dispatched;
      turn_over_ = turn_time_ >= kTurnTime;
      if (!turn_over_) continue;
      connection_.EndTurn();
      break;
    }
    break;  // the rest has not arrived yet
  }
  in_.erase(0, used);
  in_parse_ = false;
  if (body_stream_ != nullptr) FeedStream();
  if (in_.empty() && in_.capacity() > kCallBytes)
    in_.shrink_to_fit();  // the connection may be idle for minutes
}

bool Http1Session::StreamsBody() {
  return body_reader_ && !body_reader_->done() && !body_reader_->announced() &&
         connection_.config().router.StreamsBody(head_reader_.head().target);
}

std::shared_ptr<BodyStream> Http1Session::BeginStream() {
  body_stream_ = std::make_shared<BodyStream>(connection_.thread(), connection_.config().options, [this] {
    ParseRequests();
    connection_.OutputReady();  // and reads on
  });
  return body_stream_;
}

void Http1Session::FeedStream() {
  if (websocket_ != nullptr) return websocket_->Continue();
  std::string_view rest = in_;
  while (chunks_ && body_stream_->has_room()) {
    const absl::StatusOr<std::string_view> piece = chunks_->Next(&rest);
    if (piece.ok()) AppendToStream(*piece);
    if (!piece.ok() || chunks_->done()) {
      body_stream_->End(piece.status());
      keep_alive_ = keep_alive_ && piece.ok();
      chunks_.reset();
    } else if (piece->empty()) {
      break;
    }
  }
  in_.erase(0, in_.size() - rest.size());
}

void Http1Session::AppendToStream(std::string_view bytes) {
  if (bytes.empty() || body_stream_->end()) return;
  body_stream_->Append(bytes);
  if (body_stream_->held_bytes() <= kCallBytes || MayHoldRequest()) return;
  const std::string why = connection_.memory().budget().Refuse(base::MemoryBudget::Refusal::kRequest);
  body_stream_->End(absl::ResourceExhaustedError(why));
}

// The session lets go of the call, which its handler may hold for longer.
std::shared_ptr<HttpCallShared> Http1Session::EndCall() {
  call_->ended = connection_.memory().ChargeEnded(CallKind::kShort, RequestBytes(), expected_bytes_);
  call_bytes_ = expected_bytes_ = 0;
  if (when_room_ != nullptr) {
    // The task may have the last pointer to the call, of which a function is running.
    connection_.thread().Post([dropped = std::exchange(when_room_, nullptr)] {});
    connection_.memory().Await(0);
  }
  if (chunks_ || websocket_ != nullptr) keep_alive_ = false;  // no next request can be found
  chunks_.reset();
  websocket_ = nullptr;
  if (const std::shared_ptr<BodyStream> body = std::move(body_stream_)) body->Detach();
  return std::exchange(call_, nullptr);
}

absl::StatusOr<std::shared_ptr<BodyStream>> Http1Session::AcceptWebSocket(const HttpRequest& request,
                                                                          std::string_view protocol) {
  if (http10_ || chunks_)
    return absl::InvalidArgumentError("a WebSocket needs HTTP/1.1, and a request without a body");
  absl::StatusOr<std::shared_ptr<WebSocket>> socket = WebSocket::Accept(
      connection_.thread(), *this, request, protocol, connection_.config().options.max_http_body_bytes);
  if (!socket.ok()) return socket.status();
  websocket_ = *std::move(socket);
  return BeginStream();
}

// Pings cause output, so a client that does not read is not read either.
size_t Http1Session::TakeSocketInput(std::span<char> to) {
  if (in_.empty() || !body_stream_->has_room() || pending_.size() >= kMaxUnsentSocketBytes) return 0;
  const size_t size = in_.copy(to.data(), to.size());
  in_.erase(0, size);
  connection_.OutputReady();  // and reads on
  return size;
}

void Http1Session::OnSocketOutput(std::string bytes) {
  call_->queued += bytes.size();
  pending_.Append(Message(std::move(bytes)));
  connection_.OutputReady();
}

void Http1Session::OnSocketClosed() {
  closing_ = true;
  in_.clear();
  EndCall()->Cancel();
  connection_.OutputReady();
}

void Http1Session::Begin() {
  Disarm();
  const HttpHead& head = head_reader_.head();
  HttpRequest request;
  request.method = head.method;
  request.target = head.target;
  request.host = head.fields.Get("host");
  for (const auto& [name, value] : head.fields.fields()) {
    request.headers.emplace_back(absl::AsciiStrToLower(name), value);
  }
  call_bytes_ = kCallBytes + RequestBytes();
  request.body = std::move(body_);
  request.peer = *connection_.peer();
  request.received = begun_;
  request.secure = connection_.secure();
  if (const auto& name = connection_.certificate_name()) request.certificate_name = *name;
  keep_alive_ = head.keep_alive;
  http10_ = head.http10;
  head_only_ = request.method == "HEAD";
  chunked_ = false;
  if (StreamsBody()) {
    chunks_ = std::move(body_reader_);
    request.body_stream = BeginStream();
  }
  ForgetRequest();
  call_ = std::make_shared<HttpCallShared>();
  DispatchHttp(connection_.config().router, connection_.thread(), std::move(request), call_,
               std::make_unique<Sink>(*this));
}

// Answers with an error and closes the connection: after malformed input the next request cannot be found.
void Http1Session::Refuse(const Refusal& refusal) {
  Disarm();
  connection_.Established();
  std::string text = base::StrCat(refusal.status, " ", HttpStatusText(refusal.status));
  if (!refusal.why.empty()) base::StrAppend(&text, ": ", refusal.why);
  pending_.AppendCopy(base::StrCat(HttpStatusLine(refusal.status),
                                   "Content-Type: text/plain; charset=utf-8\r\nContent-Length: ", text.size(),
                                   "\r\nConnection: close\r\n\r\n", text));
  closing_ = true;
  in_.clear();
  std::string().swap(body_);
  connection_.OutputReady();
}

void Http1Session::Head(HttpResponse response, bool whole) {
  if (call_ == nullptr) return;
  if (websocket_ != nullptr) {
    Body(std::move(response.body));
    if (whole) EndResponse();
    return;
  }
  keep_alive_ = keep_alive_ && !draining_ && !(ended_ && in_.empty()) && !(whole && chunks_);
  bool bodyless = response.status < 200 || response.status == 204 || response.status == 304;
  std::string head = base::StrCat(http10_ ? "HTTP/1.0 " : "HTTP/1.1 ", response.status, " ",
                                  HttpStatusText(response.status), "\r\n");
  for (const auto& [name, value] : response.headers) base::StrAppend(&head, name, ": ", value, "\r\n");
  if (whole && !bodyless) {
    base::StrAppend(&head, "Content-Length: ", response.body.size(), "\r\n");
  } else if (!whole && !bodyless && !http10_) {
    chunked_ = true;
    head += "Transfer-Encoding: chunked\r\n";
  } else if (!whole) {
    keep_alive_ = false;  // the body ends with the connection
  }
  if (!keep_alive_) {
    head += "Connection: close\r\n";
  } else if (http10_) {
    head += "Connection: keep-alive\r\n";
  }
  head += "\r\n";
  pending_.AppendCopy(head);
  if (bodyless) head_only_ = true;
  if (response.body.size() > 0) Body(std::move(response.body));
  if (whole) EndResponse();
  connection_.OutputReady();
}

void Http1Session::Body(Message part) {
  if (call_ == nullptr || head_only_ || part.size() == 0) return;
  if (websocket_ != nullptr) {
    // The frames count instead of the text. Otherwise the writer of a long line would wait for its beginning to be sent.
    websocket_->Write(part.Join(),
                      std::max(connection_.memory().budget().WriterShare(), base::MemoryBudget::kOwnBytes));
    call_->Sent(part.size(), connection_.thread());
    return connection_.ChargeMemory();
  }
  if (chunked_) pending_.AppendCopy(base::StrCat(absl::Hex(part.size()), "\r\n"));
  pending_.Append(std::move(part));
  if (chunked_) pending_.AppendCopy(std::string_view("\r\n"));
  connection_.ChargeMemory();  // many connections of this thread may respond before this one is flushed
  connection_.OutputReady();
}

void Http1Session::EndResponse() {
  if (call_ == nullptr) return;
  if (chunked_ && !head_only_) pending_.AppendCopy(std::string_view("0\r\n\r\n"));
  if (websocket_ != nullptr) {
    websocket_->Close();
    sent_close_frame_ = true;
  }
  EndCall();
  if (!keep_alive_ || draining_) {
    closing_ = true;
    in_.clear();
  } else {
    ArmTimer(connection_.config().options.http1_idle_timeout);
    ParseRequests();
  }
  connection_.OutputReady();
}

}  // namespace

std::unique_ptr<Session> NewHttp1Session(Connection& connection) {
  return std::make_unique<Http1Session>(connection);
}

}  // namespace kvd::net
