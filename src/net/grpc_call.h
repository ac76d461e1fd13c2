// The interface between the code that receives gRPC calls and the handlers that answer them.
//
// A unary method gets a UnaryCall and answers it once. A streaming method gets a StreamCall to write to, and
// returns a StreamHandler that receives the client's messages. The front door implements both for calls from
// the network; a gateway or a test can implement UnaryCall::State and StreamCall itself.
//
// Threads: the front door runs handlers and callbacks on the I/O thread of the connection; they must not
// block. The functions of UnaryCall and StreamCall may be called from any thread, unless their comment says
// otherwise. Messages that one thread writes arrive in the order of the calls.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "base/clock.h"
#include "base/executor.h"
#include "net/message.h"
#include "net/status_code.h"

namespace kvd::net {

// The address in CallContext::peer(), without the port.
inline std::string_view HostOfPeer(std::string_view peer) {
  return peer.substr(0, peer.rfind(':'));
}

// The writer of a response does not pause for memory while no more than this is queued (UnaryCall::PauseForMemory).
inline constexpr size_t kUnpausedBytes = 1024;

// The facts about a call that unary and streaming calls share. Strings are valid as long as the call object.
class CallContext {
 public:
  // "/package.Service/Method"
  virtual std::string_view method() const = 0;
  // The first value of a key of the request's metadata; nullopt if the client did not send the key. `key` is
  // in lower case. Values of keys that end in "-bin" are returned in base64, as they were sent.
  virtual std::optional<std::string_view> metadata(std::string_view key) const = 0;
  // On SystemClock's monotonic clock; Nanos::max() if the client set no deadline. When the deadline passes,
  // the front door answers DEADLINE_EXCEEDED and cancels the call.
  virtual base::Nanos deadline() const = 0;
  // The client's "address:port".
  virtual std::string_view peer() const = 0;
  // The common name of the certificate that the client has proved to own; empty if there is none. Calls that a
  // gateway makes for its clients have none.
  virtual std::string_view certificate_name() const { return {}; }
  // True once an answer can no longer reach the client: the client reset the call, the deadline passed, or
  // the connection was lost.
  virtual bool cancelled() const = 0;
  // Runs tasks on the I/O thread of the connection.
  virtual base::Executor& executor() const = 0;
  // To be asked before a response of more than base::MemoryBudget::kOwnBytes. If there is not so much memory, returns
  // the text with which the handler ends the call, with RESOURCE_EXHAUSTED. After AskForRoom or WhenRoom has let the
  // call go on, it refuses only a response that is too large to wait. Any thread.
  virtual std::optional<std::string> RefuseLongAnswer(size_t) const { return std::nullopt; }
  // What a CallObserver keeps with the call (net/call_observer.h). Null if the implementation has no room for
  // it.
  virtual std::string* note() const { return nullptr; }

 protected:
  ~CallContext() = default;
};

// Callbacks for the writer of a long response, on the connection's I/O thread. The front door keeps the
// object alive until it has called OnClosed.
class WriteEvents {
 public:
  virtual ~WriteEvents() = default;
  // The writer may continue: queued_bytes() had reached FrontDoorOptions::stream_high_bytes and has fallen
  // below stream_low_bytes, or the pause for memory is over.
  virtual void OnWritable() {}
  // The call has ended: it was finished, cancelled or reset, or the connection was lost. Called exactly once;
  // no other callback follows.
  virtual void OnClosed() = 0;
};

// Produces the messages of a stream at the time when they are sent, so that a slow client does not need
// memory for all of them. Next is called on the connection's I/O thread. A source that was never used may be
// destroyed on another thread.
class MessageSource {
 public:
  virtual ~MessageSource() = default;
  // The next messages, each after its length prefix (StoreGrpcPrefix). At least one message, and about
  // `max_bytes` in all.
  virtual Message Next(size_t max_bytes) = 0;
  // How many bytes Next copies for its first message, about. While memory is short, the stream waits for them.
  virtual size_t CopiedBytes() const { return 0; }
};

// A handle to a call with one request and one response. It is cheap to move; copies refer to the same call.
// If the last handle is destroyed before the call was answered, the client gets UNAVAILABLE.
class UnaryCall {
 public:
  // The implementation behind the handles. The functions are described at UnaryCall's functions of the same
  // name, with these differences: Answer serves Reply (code kOk, empty `error`) and Fail (empty `reply`);
  // AnswerInParts serves ReplyInParts.
  class State : public CallContext {
   public:
    virtual std::string_view request() const = 0;
    virtual void OnCancelled(base::Task task) = 0;
    virtual void Answer(StatusCode code, std::string error, Message reply) = 0;
    virtual void AnswerInParts(uint64_t size, std::shared_ptr<WriteEvents> events) = 0;
    virtual void WritePart(Message part) = 0;
    virtual void BreakOff() = 0;
    virtual size_t queued_bytes() const = 0;
    virtual bool PauseForMemory() { return false; }
    virtual bool AskForRoom() = 0;
    virtual void WhenRoom(size_t bytes, base::Task task) = 0;
    virtual void Expect(size_t bytes) = 0;
    // The state counts its handles. A new state counts one, for the UnaryCall that is made from its pointer.
    // When DropHandle removes the last one, the state answers UNAVAILABLE if there was no answer, and may
    // destroy itself.
    virtual void AddHandle() = 0;
    virtual void DropHandle() = 0;

   protected:
    ~State() = default;
  };

  // Takes over the handle that a new state counts.
  explicit UnaryCall(State* state) : state_(state) {}
  UnaryCall(UnaryCall&& other) noexcept : state_(std::exchange(other.state_, nullptr)) {}
  UnaryCall(const UnaryCall& other) : state_(other.state_) {
    if (state_ != nullptr) state_->AddHandle();
  }
  UnaryCall& operator=(UnaryCall other) noexcept {
    std::swap(state_, other.state_);
    return *this;
  }
  ~UnaryCall() {
    if (state_ != nullptr) state_->DropHandle();
  }

  // The encoded request message. Valid as long as this handle or a copy of it exists, also after the answer.
  std::string_view request() const { return state_->request(); }
  const CallContext& context() const { return *state_; }
  std::string_view method() const { return state_->method(); }
  std::optional<std::string_view> metadata(std::string_view key) const { return state_->metadata(key); }
  base::Nanos deadline() const { return state_->deadline(); }
  std::string_view peer() const { return state_->peer(); }
  bool cancelled() const { return state_->cancelled(); }
  base::Executor& executor() const { return state_->executor(); }
  // Runs `task` on the I/O thread if the call is cancelled before it is answered. To be called only while the
  // handler runs.
  void OnCancelled(base::Task task) const { state_->OnCancelled(std::move(task)); }

  // The answer: exactly one call of Reply, ReplyInParts or Fail. The answer to a cancelled call is dropped.
  void Reply(Message message) const { state_->Answer(StatusCode::kOk, std::string(), std::move(message)); }
  // Starts a response that is too long to be kept in memory. WritePart then brings its `size` bytes. `events`
  // gets OnClosed when the call ends, also if it was cancelled before.
  void ReplyInParts(uint64_t size, std::shared_ptr<WriteEvents> events) const {
    state_->AnswerInParts(size, std::move(events));
  }
  void Fail(StatusCode code, std::string message) const {
    state_->Answer(code, std::move(message), Message());
  }

  // The next bytes of a response that ReplyInParts started. All parts come from one thread and together have
  // the announced size; a part that exceeds it resets the stream, and the client gets no message.
  void WritePart(Message part) const { state_->WritePart(std::move(part)); }
  // Resets the stream because the remaining parts will not come.
  void BreakOff() const { state_->BreakOff(); }
  // Bytes of the parts that have not been sent yet, because the client's flow-control window is full. The
  // writer pauses when they reach FrontDoorOptions::stream_high_bytes, and continues at OnWritable.
  size_t queued_bytes() const { return state_->queued_bytes(); }
  // True if the writer is to pause below that mark, because memory is short. OnWritable follows when the client has taken
  // nearly everything.
  bool PauseForMemory() const { return state_->PauseForMemory(); }

  // Back-pressure for handlers whose response can be large. These functions are for the I/O thread only.

  // True if a response of any size may be made now. Otherwise the handler estimates the size, and calls WhenRoom. A
  // response whose handler has not asked counts as a small one, and can hold up all calls of its connection.
  bool AskForRoom() const { return state_->AskForRoom(); }
  // Runs `task`, at once or later, when it is the connection's turn, its unsent responses of about `bytes` are below
  // FrontDoorOptions::max_unsent_bytes, and the member has the memory. The task must respond, or call Expect. It is
  // dropped if the call ends before.
  void WhenRoom(size_t bytes, base::Task task) const { state_->WhenRoom(bytes, std::move(task)); }
  // Reserves memory for a response that is made later, or in parts. `bytes` replaces the figure of an earlier call. It
  // counts until the response is complete.
  void Expect(size_t bytes) const { state_->Expect(bytes); }

  explicit operator bool() const { return state_ != nullptr; }

 private:
  State* state_;
};

// The server's side of a streaming call. The stream ends with Finish; it stays open if the last pointer to it
// is destroyed without Finish.
class StreamCall : public CallContext {
 public:
  virtual ~StreamCall() = default;

  // Queues one message, without a length prefix. The three Write functions do nothing after Finish and after
  // the stream was closed.
  virtual void Write(Message message) = 0;
  // Queues any number of messages, each after its length prefix (StoreGrpcPrefix).
  virtual void WriteFramed(Message messages) = 0;
  // Queues messages that `source` produces when they are sent. `size` is the exact length of all of them with
  // their prefixes.
  virtual void WriteFrom(size_t size, std::unique_ptr<MessageSource> source) = 0;
  // Ends the stream with this status after the queued messages were sent. The handler then gets OnClosed.
  // Only the first call counts.
  virtual void Finish(StatusCode code, std::string message) = 0;
  // Bytes that have not been sent yet, because the client's flow-control window is full. The writer pauses
  // when they reach FrontDoorOptions::stream_high_bytes, and continues at OnWritable.
  virtual size_t queued_bytes() const = 0;
  // As in UnaryCall.
  virtual bool PauseForMemory() { return false; }
  // For the I/O thread. Runs `task`, at once or later, when the member has `bytes` of memory for the response, and
  // reserves them as UnaryCall::Expect does. Drops the task if the call ends before.
  virtual void Reserve(size_t /*bytes*/, base::Task task) { task(); }
  // Delivers no messages to the handler until ResumeReading. Meanwhile the client can send only as much as
  // its flow-control window still allows.
  virtual void PauseReading() = 0;
  virtual void ResumeReading() = 0;
};

// Receives the events of one stream, on the connection's I/O thread. OnClosed is called once for every
// stream.
class StreamHandler : public WriteEvents {
 public:
  // One complete message without its prefix. `message` is valid during the call only.
  virtual void OnMessage(std::string_view message) = 0;
  // The client will send no more messages; it still receives.
  virtual void OnHalfClose() = 0;
};

using UnaryHandler = absl::AnyInvocable<void(UnaryCall call) const>;
// For methods with one request and a stream of responses. Called when the request is complete; `request` is
// valid during the call only. Returns null if the method needs no events.
using ServerStreamHandler = absl::AnyInvocable<std::shared_ptr<StreamHandler>(
    std::string_view request, std::shared_ptr<StreamCall> call) const>;
// For methods with a stream of requests. Called when the headers have arrived; the messages go to the
// returned handler. Returns null if it has already called Finish.
using BidiHandler =
    absl::AnyInvocable<std::shared_ptr<StreamHandler>(std::shared_ptr<StreamCall> call) const>;

}  // namespace kvd::net
