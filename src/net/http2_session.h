// HTTP/2 on one connection. nghttp2 parses and writes the frames, Http2Stream handles the calls, and this
// class does what concerns the whole connection: limits, keepalive pings, and an orderly shutdown.
//
// Thread-safety: everything runs on the connection's I/O thread.
#pragma once

#include <nghttp2/nghttp2.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "net/connection.h"
#include "net/http2_stream.h"
#include "net/idle_frame_filter.h"
#include "net/ping_policy.h"
#include "net/unsent_responses.h"

namespace kvd::net {

std::unique_ptr<Session> NewHttp2Session(Connection& connection);

class Http2Session final : public Session, public WheelTimer {
 public:
  explicit Http2Session(Connection& connection);
  ~Http2Session() override;

  After Receive(std::string_view data) override;
  bool ReceiveEnd() override { return false; }
  void Produce(OutBuffer& out) override;
  bool finished() const override;
  bool congested(bool blocked) const override;
  ConnectionLoad load() const override;
  bool FindStalledStream() override;
  void BeginTurn() override;
  void Drain() override;
  bool shunned() const override;
  bool busy() const override;
  void Lost() override;

  // What a queued frame without data has at least. Responses without data wait for the client too.
  static constexpr size_t kFrameBytes = 16;

  // The functions below are for the streams.
  nghttp2_session* frames() { return frames_; }
  Connection& connection() { return connection_; }
  const FrontDoorOptions& options() const { return connection_.config().options; }
  void OutputReady() { connection_.OutputReady(); }
  // By how many bytes the figures of a response have changed (Http2Response::Recount).
  struct OutputChange {
    ptrdiff_t counted;
    ptrdiff_t waiting;
    ptrdiff_t pinned;
  };
  void AddOutput(SizeClass size, OutputChange change) {
    unsent_.Add(size, change.counted);
    waiting_bytes_ += static_cast<size_t>(change.waiting);
    pinned_bytes_ += static_cast<size_t>(change.pinned);
    // To begin a long response is work too.
    const ptrdiff_t work =
        change.counted >= static_cast<ptrdiff_t>(kTurnBytes) ? change.counted : change.waiting;
    if (work > 0 && size != SizeClass::kStream) CountInTurn(static_cast<size_t>(work));
    if (change.counted <= 0) return;
    // Many connections of this thread may respond before this one is flushed.
    uncharged_bytes_ += static_cast<size_t>(change.counted);
    if (uncharged_bytes_ < base::MemoryCharge::kStepBytes) return;
    uncharged_bytes_ = 0;
    connection_.ChargeMemory();
  }
  // Changes the number of bytes that calls and their requests take.
  void AddInput(CallKind kind, ptrdiff_t bytes) {
    input_bytes_[static_cast<size_t>(kind)] += static_cast<size_t>(bytes);
  }
  // Changes how many of them belong to long requests that have arrived, and whose calls run or wait.
  void AddArrived(ptrdiff_t bytes) { arrived_bytes_ += static_cast<size_t>(bytes); }
  // Whether the calls of this kind are within the connection's share of the memory.
  bool MayHold(CallKind kind, size_t more = 0) {
    return memory().MayHold(kind, input_bytes_[static_cast<size_t>(kind)], more);
  }
  // The same for a new call. Streams may stay open for ever, so a holder of many leaves room for the largest request.
  bool MayBegin(CallKind kind) {
    const bool has_many =
        kind == CallKind::kLasting && input_bytes_[static_cast<size_t>(kind)] > base::MemoryBudget::kOwnBytes;
    return MayHold(kind, has_many ? base::MemoryBudget::kHugeBytes : 0);
  }
  // A stream stays in memory until its refusal is sent.
  void OnRefused() { has_unsent_refusal_ = true; }
  // Returns null if there is no such method. Most clients call the same method again and again.
  const GrpcMethod* FindMethod(std::string_view path) {
    if (last_method_ == nullptr || last_method_->name != path) {
      last_method_ = connection_.config().methods.Find(path);
    }
    return last_method_;
  }
  ConnectionMemory& memory() { return connection_.memory(); }
  // A stream that waits there gets OnRoom as soon as it is this connection's turn too.
  UnsentResponses& unsent() { return unsent_; }
  bool HasTurn() const { return turn_bytes_ < kTurnBytes; }
  // Of the bodies of all requests.
  uint64_t received_bytes() const { return received_bytes_; }
  // Changes the number of streams with an incomplete request.
  void AddUnfinished(ptrdiff_t streams) { unfinished_streams_ += static_cast<size_t>(streams); }
  // To be called for each call that begins. Most take a few microseconds, so the clock is read only for some.
  void CountCall() {
    if (++calls_ % kCallsPerCheck == 0) LimitTurnTime();
  }
  // Ends the turn if it has lasted for kTurnTime.
  void LimitTurnTime() {
    if (connection_.thread().Now() - turn_begun_ >= kTurnTime) CountInTurn(kTurnBytes);
  }
  base::Nanos last_received() const { return last_received_; }
  // The present time. The calls that end in one output of the connection share one reading of the clock.
  base::Nanos Now() {
    if (out_ == nullptr) return connection_.thread().Now();
    if (output_at_ == base::Nanos(0)) output_at_ = connection_.thread().Now();
    return output_at_;
  }
  // Calls the stream's RunCallbacks after the current call into nghttp2 has returned. Handlers may submit
  // frames, which nghttp2 does not allow within its callbacks.
  void Defer(Http2Stream* stream) { deferred_.push_back(Http2Stream::Ref(stream)); }
  OutBuffer& out() { return *out_; }
  size_t output_bytes() const { return output_bytes_; }

 private:
  friend struct Http2Callbacks;
  // Checks the time limits of incomplete requests. Armed only while there are some.
  class LateTimer final : public WheelTimer {
   public:
    explicit LateTimer(Http2Session& session) : session_(session) {}

   private:
    void OnTimer() override { session_.EndLateRequests(); }
    Http2Session& session_;
  };

  // The connections of a thread take turns: a client that asks for many long answers at once does not hold up
  // the others. After answers of this size, or after kTurnTime, the next connection has its turn.
  static constexpr size_t kTurnBytes = size_t{256} << 10;
  static constexpr uint32_t kCallsPerCheck = 16;
  void CountInTurn(size_t bytes) {
    const bool had_turn = turn_bytes_ < kTurnBytes;
    turn_bytes_ += bytes;
    if (had_turn && turn_bytes_ >= kTurnBytes) connection_.EndTurn();
  }

  void OnTimer() override;
  void ArmKeepalive();
  void RunDeferred();
  // A connection that could exceed its share sends large requests only as fast as earlier ones end.
  bool MayReceive() {
    constexpr size_t kWorthWaitingBytes = size_t{1} << 20;
    return arrived_bytes_ < kWorthWaitingBytes ||
           MayHold(CallKind::kShort, options().connection_window_bytes);
  }
  void UseRoom();
  void EndLateRequests();
  void OnPing(const nghttp2_frame& frame);
  void SendAway(uint32_t error, std::string_view why);
  void SubmitGoAway(uint32_t error, std::string_view why);

  Connection& connection_;
  nghttp2_session* frames_ = nullptr;
  OutBuffer* out_ = nullptr;  // set while Produce runs
  const GrpcMethod* last_method_ = nullptr;
  base::Nanos output_at_{0};  // when Produce runs; 0: not known yet
  Http2Stream* streams_ = nullptr;
  // The stream of the newest request, or null. Most frames that arrive belong to it, so they need no lookup.
  Http2Stream* received_stream_ = nullptr;
  size_t stream_count_ = 0;
  UnsentResponses unsent_;
  size_t turn_bytes_ = 0;  // of answers since the last turn began
  base::Nanos turn_begun_{0};
  uint32_t calls_ = 0;
  uint64_t received_bytes_ = 0;
  size_t output_bytes_ = kOutputBytes;  // Connection::output_bytes at the last Produce
  size_t waiting_bytes_ = 0;            // see OutputChange
  size_t pinned_bytes_ = 0;
  size_t uncharged_bytes_ = 0;           // by which responses have grown since AddOutput has charged them
  std::array<size_t, 2> input_bytes_{};  // by CallKind
  size_t arrived_bytes_ = 0;             // see AddArrived
  bool has_unsent_refusal_ = false;
  // Bytes that arrived while MayReceive() was false. The client's window for the connection is not renewed for
  // them until it is true again.
  size_t withheld_bytes_ = 0;
  size_t unfinished_streams_ = 0;
  LateTimer late_timer_{*this};
  std::vector<Http2Stream::Ref> deferred_;
  IdleFrameFilter idle_frames_;
  PingPolicy ping_policy_;
  bool established_ = false;
  bool going_away_ = false;

  // The shutdown has two steps. The first GOAWAY still accepts all streams, so requests that are already on
  // their way are served. It is followed by a ping. When the ping's answer arrives, the second GOAWAY refuses
  // new streams, except the streams that arrive together with that response.
  enum class Draining { kNo, kNoticeSent, kNoticeSeen, kFinal } draining_ = Draining::kNo;
  int32_t last_stream_ = INT32_MAX;  // of the last GOAWAY; no later stream may have an effect

  base::Nanos last_received_{0};
  bool keepalive_sent_ = false;
};

}  // namespace kvd::net
