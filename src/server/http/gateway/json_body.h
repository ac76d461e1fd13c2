// The answer to a call of the gateway: translates the messages that a service writes into the JSON body of an
// HTTP response.
//
// Messages are translated when the client takes them. Until then they wait in the form in which the service
// wrote them, and the service pauses as it does for a gRPC client that reads slowly. The connection is charged
// for what waits.
//
// Thread-safety: functions may be called from any thread, unless their comment says otherwise. Callbacks run
// on the I/O thread of the connection.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "base/mutex.h"
#include "net/grpc_call.h"
#include "net/grpc_wire.h"
#include "net/http_call.h"
#include "net/out_buffer.h"
#include "server/http/gateway/json_response.h"

namespace kvd::server {

// A browser cannot send progress requests while it reads a watch. With this header, which has the form of Grpc-Timeout, the
// gateway sends them in its place, and asks proxies not to buffer the response.
inline constexpr std::string_view kProgressHeader = "kvd-progress-interval";

class JsonBody final : public std::enable_shared_from_this<JsonBody> {
 public:
  // kMessage: the body is one message. kLines: each message is an object {"result":...} on a line of its own.
  enum class Form { kMessage, kLines };
  // `type` is the type of the messages. REQUIRES: HasJsonForm(type, kResponse)
  static std::shared_ptr<JsonBody> New(std::shared_ptr<net::HttpCall> call,
                                       const google::protobuf::Descriptor& type, Form form);

  // Gets the status that the client got; kCancelled if it left before the status was known.
  using EndTask = absl::AnyInvocable<void(net::StatusCode)>;
  // On the I/O thread, once. `on_end` runs there when the response is complete or the client has left.
  void Start(EndTask on_end);
  // On the I/O thread. As net::UnaryCall::Expect.
  void Expect(size_t bytes);

  void AddMessage(net::Message message);
  // Begins a message, whose bytes follow. Until then nothing else may be added.
  void AddLength(uint64_t message_bytes);
  // Adds bytes of messages, which have their lengths before them (StoreGrpcPrefix).
  void Add(net::Message bytes);
  // Adds `size` bytes that `source` produces when they are needed.
  void AddFrom(size_t size, std::unique_ptr<net::MessageSource> source);
  // Ends the response after what was added. Only the first call counts, and nothing can be added after it.
  void Finish(net::StatusCode code, std::string message);

  // Sets who gets OnWritable, and OnClosed at the end; also if the end has come. To be called once.
  void SetEvents(std::shared_ptr<net::WriteEvents> events);
  // Bytes that the client has not taken. When they have reached FrontDoorOptions::stream_high_bytes, OnWritable
  // follows.
  size_t queued_bytes() const;
  // As in net::UnaryCall.
  bool PauseForMemory();
  // True once the client cannot receive anything more.
  bool cancelled() const { return call_->cancelled(); }

 private:
  struct Part {
    net::Message bytes;
    std::unique_ptr<net::MessageSource> source;  // if set, it produces the bytes, and `bytes` is empty
    size_t size;
  };

  JsonBody(std::shared_ptr<net::HttpCall> call, const google::protobuf::Descriptor& type, Form form);

  static Part LengthOf(uint64_t message_bytes);
  void AddParts(std::span<Part> parts);
  void ChargeHeld();
  void PumpLater();
  void Pump(bool has_room = false);
  bool NeedsSource() const;
  void AwaitRoom();
  bool TakeParts();
  bool TranslateSlice(size_t most_bytes);
  void Translate(std::string_view bytes);
  void TellWritable();
  void Send();
  void End();  // with the status of Finish
  void End(net::StatusCode code, std::string_view message);
  void Leave();
  void Close(net::StatusCode code);
  void TellClosed();

  const std::shared_ptr<net::HttpCall> call_;
  const Form form_;

  std::atomic<size_t> waiting_bytes_{0};  // added and not translated
  // The part of them that exists and belongs to this response alone.
  std::atomic<size_t> held_bytes_{0};
  std::atomic<bool> above_high_mark_{false};
  std::atomic<bool> paused_{false};  // for memory
  std::atomic<bool> pump_due_{false};

  base::Mutex mutex_;
  std::deque<Part> added_ ABSL_GUARDED_BY(mutex_);
  bool finished_ ABSL_GUARDED_BY(mutex_) = false;
  net::StatusCode code_ ABSL_GUARDED_BY(mutex_) = net::StatusCode::kOk;
  std::string message_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<net::WriteEvents> events_ ABSL_GUARDED_BY(mutex_);

  // For the I/O thread.
  EndTask on_end_;
  std::deque<Part> parts_;     // taken from added_
  net::OutBuffer input_;       // the part that is being translated
  bool input_held_ = false;    // held_bytes_ counts it
  size_t expected_bytes_ = 0;  // see Expect
  JsonEncoder encoder_;
  std::string prefix_;  // of the next message, as in gRPC
  std::string json_;    // translated and not written to the call
  bool awaits_room_ = false;
  bool started_ = false;
  bool closed_ = false;
  bool broken_ = false;  // a service wrote something that is no message
};

}  // namespace kvd::server
