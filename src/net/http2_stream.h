// One HTTP/2 stream: a unary gRPC call, a streaming gRPC call, or a plain HTTP request. It reads the request,
// and calls the handler. What the handler writes goes through a ResponseInbox to the Http2Response.
//
// Thread-safety: the functions that implement UnaryCall::State, StreamCall and HttpCall may be called from
// any thread; they pass their work to the I/O thread. Everything else runs on the I/O thread.
// Ownership: reference-counted. The session holds a reference while the stream is open; the handles of the
// call and work that is queued on the I/O thread hold others. Each I/O thread keeps unused objects in a pool.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/memory_budget.h"
#include "net/body_stream.h"
#include "net/grpc_call.h"
#include "net/grpc_wire.h"
#include "net/http2_response.h"
#include "net/http_responder.h"
#include "net/io_thread.h"
#include "net/method_table.h"
#include "net/out_buffer.h"
#include "net/request_headers.h"
#include "net/router.h"
#include "net/timer_wheel.h"

namespace kvd::net {

class Http2Session;

class Http2Stream final : public UnaryCall::State, private WorkNode, private WheelTimer {
 public:
  class Ref {
   public:
    Ref() = default;
    explicit Ref(Http2Stream* stream) : stream_(stream) {
      if (stream_ != nullptr) stream_->AddRef();
    }
    Ref(Ref&& other) noexcept : stream_(std::exchange(other.stream_, nullptr)) {}
    Ref(const Ref& other) : Ref(other.stream_) {}
    Ref& operator=(Ref other) noexcept {
      std::swap(stream_, other.stream_);
      return *this;
    }
    ~Ref() {
      if (stream_ != nullptr) stream_->Unref();
    }
    Http2Stream* operator->() const { return stream_; }
    Http2Stream* get() const { return stream_; }

   private:
    Http2Stream* stream_ = nullptr;
  };

  // The result has one reference, which belongs to the session.
  static Http2Stream* New(Http2Session& session, int32_t id);

  // Events of the request, from nghttp2's callbacks. OnHeader returns false if the headers are too large.
  bool OnHeader(std::string_view name, std::string_view value);
  bool names_a_request() const { return !headers_.method().empty() && !headers_.path().empty(); }
  void OnRequest();  // The headers are complete. REQUIRES: names_a_request()
  void OnData(std::string_view data);
  void OnRequestEnd();
  // The session has removed the stream. It releases its reference after RunCallbacks.
  void OnClosed();
  // Runs the handler's callbacks that Http2Session::Defer has postponed.
  void RunCallbacks();

  // As in Http2Response.
  ssize_t Provide(size_t length, uint32_t* flags);
  void MoveOut(OutBuffer& out, size_t length);

  int32_t id() const { return id_; }

  // Continues what Await has postponed.
  void OnRoom();
  // Ends an incomplete request whose time limit has passed.
  void EndIfLate(base::Nanos now);

  // UnaryCall::State and CallContext.
  std::string_view method() const override { return headers_.path(); }
  std::optional<std::string_view> metadata(std::string_view key) const override { return headers_.Find(key); }
  base::Nanos deadline() const override { return call_.deadline; }
  std::string_view peer() const override { return *call_.peer; }
  std::string_view certificate_name() const override {
    return call_.certificate_name == nullptr ? std::string_view() : *call_.certificate_name;
  }
  bool cancelled() const override { return call_.cancelled.load(std::memory_order_relaxed); }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return memory_->RefuseAnswer(bytes, call_.has_room.load(std::memory_order_relaxed));
  }
  base::Executor& executor() const override { return *thread_; }
  std::string* note() const override { return &note_; }
  std::string_view request() const override { return assembler_.message(); }
  void OnCancelled(base::Task task) override;
  void Answer(StatusCode code, std::string error, Message reply) override;
  void AnswerInParts(uint64_t size, std::shared_ptr<WriteEvents> events) override;
  void WritePart(Message part) override;
  void BreakOff() override;
  size_t queued_bytes() const override { return call_.inbox.queued_bytes(); }
  bool PauseForMemory() override { return call_.inbox.PauseForMemory(*memory_); }
  bool AskForRoom() override;
  void WhenRoom(size_t bytes, base::Task task) override;
  void Expect(size_t bytes) override {
    call_.expected_bytes = bytes;
    response_.Expect(bytes);
  }
  void AddHandle() override { call_.handles.fetch_add(1, std::memory_order_relaxed); }
  void DropHandle() override;

  // StreamCall.
  void Write(ResponsePart part);
  void Finish(StatusCode code, std::string message);
  void Reserve(size_t bytes, base::Task task);
  void PauseReading();
  void ResumeReading();

  // HttpSink.
  size_t WriterShare() const { return memory_->WriterShare(); }
  void HttpHead(HttpResponse response, bool whole) {
    response_.HttpHead(std::move(response), whole, headers_.method() == "HEAD");
  }
  void HttpBody(Message part) { response_.HttpBody(std::move(part)); }
  void HttpEnd() { response_.HttpEnd(); }

 private:
  friend class Http2Session;
  friend struct Http2Callbacks;
  enum class Mode { kNone, kUnary, kServerStream, kBidi, kHttp, kRefused };

  explicit Http2Stream(IoThread& thread) : thread_(&thread) {}
  ~Http2Stream() override = default;
  void AddRef() { refs_.fetch_add(1, std::memory_order_relaxed); }
  void Unref() {
    if (refs_.fetch_sub(1, std::memory_order_acq_rel) == 1) Recycle();
  }
  void Recycle();
  // Prepares the stream for its next call. Returns the bytes of the buffers that it keeps.
  size_t Reset();
  // The strings that keep their memory in a pooled stream.
  std::array<std::string*, 3> Buffers() { return {&body_, &held_, &note_}; }

  void Run(bool stopped) override;  // runs Process for another thread
  void OnTimer() override;          // the deadline has passed
  void Schedule();
  void Process();
  void TakeInbox();
  void TakeParts();
  void PublishAnswer();
  void ApplyAnswer();

  void DropRequest();
  bool Admit(CallKind kind);
  void StartGrpc();
  bool PassesFilter();  // if not, the stream is reset
  void StartHttp();
  void TakeData(std::string_view data);
  void FeedGrpc(std::string_view data);
  void DeliverHeld();
  void OnMessage();
  void Await(size_t bytes, base::Task task);
  void AwaitBeginning();
  void BeginCall();
  void DeliverEnd();
  void StreamHttpBody();
  void DispatchHttpRequest();
  void RefuseHttp(int status);
  void SetUnfinished(bool unfinished);
  void GiveUp(StatusCode code, std::string_view text);
  void Consume(size_t bytes);
  bool CountInput();
  bool LimitInput();

  WriteEvents* events() const;  // callbacks for the writer of the response, or null
  void MarkCancelled();
  void BeginStats();    // the call reaches its handler now
  void Report() const;  // that the call has ended

  std::atomic<uint32_t> refs_{1};
  IoThread* const thread_;
  // Set by New for each call.
  Http2Session* session_ = nullptr;  // null once the stream is closed
  int32_t id_ = 0;
  size_t high_bytes_ = 0;  // FrontDoorOptions::stream_high_bytes
  base::MemoryBudget* memory_ = nullptr;
  // The session's list of open streams.
  Http2Stream* previous_ = nullptr;
  Http2Stream* next_ = nullptr;

  // Buffers that a pooled stream keeps for its next call. Reset empties them.
  RequestHeaders headers_;
  MessageAssembler assembler_;
  std::string body_;          // of a plain HTTP request
  std::string held_;          // data that arrived while the handler had paused reading
  mutable std::string note_;  // for the CallObserver
  Http2Response response_;

  // Everything else that belongs to one call. Reset replaces it as a whole, so a new field needs no line
  // there.
  struct Call {
    std::atomic<uint32_t> handles{0};  // see UnaryCall::State::AddHandle
    Mode mode = Mode::kNone;
    const GrpcMethod* grpc = nullptr;
    MethodStats::Cell* stats = nullptr;  // null: the call has not reached a handler
    std::shared_ptr<const std::string> peer;
    std::shared_ptr<const std::string> certificate_name;  // null: none

    // The request.
    base::Nanos received{0};  // when its headers arrived
    base::Nanos deadline = base::Nanos::max();
    bool request_ended = false;
    bool end_delivered = false;
    bool got_message = false;
    bool bidi = false;
    // A request or message has begun and is not complete: since when, and Http2Session::received_bytes at that time.
    bool unfinished = false;
    base::Nanos unfinished_since{0};
    uint64_t unfinished_offset = 0;
    CallKind kind = CallKind::kShort;
    size_t input_bytes = 0;     // that the session counts for this stream (AddInput)
    size_t arrived_bytes = 0;   // the same for AddArrived
    size_t expected_bytes = 0;  // see Expect
    std::unique_ptr<EndedCall> ended;

    // The handler.
    std::shared_ptr<StreamHandler> handler;
    base::Task on_cancelled;
    std::shared_ptr<HttpCallShared> http;
    std::shared_ptr<BodyStream> body_stream;  // instead of body_
    size_t streamed_bytes = 0;                // for which the client's window is not renewed yet
    std::atomic<bool> cancelled{false};
    std::atomic<bool> paused{false};
    std::atomic<bool> has_room{false};   // AskForRoom or WhenRoom has let it go on
    std::optional<SizeClass> waits_for;  // the session will call OnRoom
    base::Task when_room;                // what OnRoom runs; null: BeginCall, or for kStream OnMemory
    bool feeding = false;                // FeedGrpc is running, further up the stack
    bool closed_callback_due = false;
    bool writable_callback_due = false;

    // The answer to a unary call. The answering thread writes it, then sets answer_ready.
    std::atomic<bool> answer_claimed{false};
    std::atomic<bool> answer_ready{false};
    StatusCode answer_code = StatusCode::kOk;
    std::string answer_error;
    Message answer;
    std::shared_ptr<WriteEvents> answer_events;  // set if the response comes in parts, instead of `answer`
    uint64_t answer_size = 0;                    // of all parts
    // The I/O thread's copy, once it has taken the answer over.
    bool answer_applied = false;
    std::shared_ptr<WriteEvents> parts;

    std::atomic<bool> scheduled{false};  // Run is queued on the I/O thread
    ResponseInbox inbox;
  };
  Call call_;
};

}  // namespace kvd::net
