// gRPC calls without sockets, for tests that call services through their MethodTable.
//
//   auto call = support::FakeUnaryCall::New("/etcdserverpb.KV/Put", request.SerializeAsString(), io);
//   call->Start(methods);
//   ... run the executors until call->finished() ...
//   EXPECT_EQ(call->error(), "etcdserver: key is not provided");
//
// As on a connection, callbacks run on the executor `io`. The client takes everything at once, unless the
// test limits what it takes.
//
// Thread-compatible: for executors that share one thread, as in simulated time (tests/support/sim_executor.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "net/grpc_call.h"
#include "net/method_table.h"

namespace kvd::support {

using FakeMetadata = std::map<std::string, std::string, std::less<>>;

class FakeUnaryCall final : public net::UnaryCall::State, public std::enable_shared_from_this<FakeUnaryCall> {
 public:
  static std::shared_ptr<FakeUnaryCall> New(std::string method, std::string request, base::Executor& io,
                                            FakeMetadata metadata = {});

  // Gives the call to the handler of its method. REQUIRES: the table has it.
  void Start(const net::MethodTable& methods);
  // The client cancels the call, or loses its connection.
  void Cancel();
  // Bytes of a reply in parts that the client takes from now on.
  void LimitTaking(size_t bytes) { room_ = bytes; }
  void TakeMore(size_t bytes);
  // There is no memory for more than `bytes`.
  void LimitMemory(size_t bytes) { memory_ = bytes; }
  // Only the handler sees it: the call does not end at that time.
  void SetDeadline(base::Nanos deadline) { deadline_ = deadline; }
  void SetMemoryShort(bool is_short) { memory_short_ = is_short; }

  bool finished() const { return finished_; }
  net::StatusCode code() const { return code_; }
  const std::string& error() const { return error_; }  // "" for a reply
  const std::string& reply() const { return reply_; }
  // The length of a reply in parts, which the client learns before the reply is complete; 0 for a whole
  // reply.
  uint64_t announced_bytes() const { return announced_; }
  bool broken_off() const { return broken_off_; }

  std::string_view method() const override { return method_; }
  std::optional<std::string_view> metadata(std::string_view key) const override;
  base::Nanos deadline() const override { return deadline_; }
  std::string_view peer() const override { return "127.0.0.1:1"; }
  bool cancelled() const override { return cancelled_; }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return bytes > memory_ ? std::optional<std::string>("out of memory") : std::nullopt;
  }
  bool PauseForMemory() override { return paused_ = memory_short_ && queued_ > net::kUnpausedBytes; }
  base::Executor& executor() const override { return io_; }
  std::string_view request() const override { return request_; }
  void OnCancelled(base::Task task) override { on_cancelled_ = std::move(task); }
  void Answer(net::StatusCode code, std::string error, net::Message reply) override;
  void AnswerInParts(uint64_t size, std::shared_ptr<net::WriteEvents> events) override;
  void WritePart(net::Message part) override;
  void BreakOff() override;
  size_t queued_bytes() const override { return queued_; }
  bool AskForRoom() override { return true; }
  void WhenRoom(size_t, base::Task task) override { io_.Post(std::move(task)); }
  void Expect(size_t) override {}
  void AddHandle() override { ++handles_; }
  void DropHandle() override;

 private:
  FakeUnaryCall(std::string method, std::string request, base::Executor& io, FakeMetadata metadata);
  void Finish();

  const std::string method_;
  const std::string request_;
  base::Executor& io_;
  const FakeMetadata metadata_;
  base::Nanos deadline_ = base::Nanos::max();
  int handles_ = 0;
  std::shared_ptr<FakeUnaryCall> self_;  // while there are handles
  base::Task on_cancelled_;
  std::shared_ptr<net::WriteEvents> events_;
  std::optional<size_t> room_;  // none: no limit
  size_t memory_ = SIZE_MAX;
  bool memory_short_ = false;
  bool paused_ = false;  // for memory
  size_t queued_ = 0;
  bool above_high_mark_ = false;  // OnWritable is due when little is queued
  uint64_t announced_ = 0;
  bool cancelled_ = false;
  bool finished_ = false;
  bool broken_off_ = false;
  net::StatusCode code_ = net::StatusCode::kOk;
  std::string error_;
  std::string reply_;
};

class FakeStreamCall final : public net::StreamCall, public std::enable_shared_from_this<FakeStreamCall> {
 public:
  static std::shared_ptr<FakeStreamCall> New(std::string method, base::Executor& io,
                                             FakeMetadata metadata = {});

  // Starts a server stream with its request, or a bidirectional one without.
  void Start(const net::MethodTable& methods, std::string_view request = {});
  void Send(std::string message);  // the client's next message
  void HalfClose();
  void Cancel();
  // The client reads nothing of what is written from now on.
  void StopTaking() { taking_ = false; }
  // The client takes what waits, which is not added to messages(), and reads again.
  void TakeAgain();
  // There is no memory for more than `bytes`.
  void LimitMemory(size_t bytes) { memory_ = bytes; }

  bool finished() const { return finished_; }
  net::StatusCode code() const { return code_; }
  const std::string& error() const { return error_; }
  // Received by the client, in order.
  const std::vector<std::string>& messages() const { return messages_; }

  std::string_view method() const override { return method_; }
  std::optional<std::string_view> metadata(std::string_view key) const override;
  base::Nanos deadline() const override { return base::Nanos::max(); }
  std::string_view peer() const override { return "127.0.0.1:1"; }
  bool cancelled() const override { return cancelled_; }
  base::Executor& executor() const override { return io_; }
  std::optional<std::string> RefuseLongAnswer(size_t bytes) const override {
    return bytes > memory_ ? std::optional<std::string>("out of memory") : std::nullopt;
  }
  void Write(net::Message message) override;
  void WriteFramed(net::Message messages) override;
  void WriteFrom(size_t size, std::unique_ptr<net::MessageSource> source) override;
  void Finish(net::StatusCode code, std::string message) override;
  size_t queued_bytes() const override { return queued_; }
  void PauseReading() override { paused_ = true; }
  void ResumeReading() override;

 private:
  FakeStreamCall(std::string method, base::Executor& io, FakeMetadata metadata);
  void Deliver();
  void Close();

  const std::string method_;
  base::Executor& io_;
  const FakeMetadata metadata_;
  std::shared_ptr<net::StreamHandler> handler_;  // null once its OnClosed is called
  std::deque<std::string> unread_;
  bool taking_ = true;
  size_t memory_ = SIZE_MAX;
  size_t queued_ = 0;
  bool paused_ = false;
  bool half_closing_ = false;
  bool cancelled_ = false;
  bool finished_ = false;
  net::StatusCode code_ = net::StatusCode::kOk;
  std::string error_;
  std::vector<std::string> messages_;
};

}  // namespace kvd::support
