// A client's connection. It reads from the transport, recognises the protocol (HTTP/2 or HTTP/1.1) by its
// first bytes, passes the bytes to the session of that protocol, and sends the session's output.
//
// Thread-safety: everything runs on the connection's I/O thread.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "net/connection_memory.h"
#include "net/front_door.h"
#include "net/io_thread.h"
#include "net/method_table.h"
#include "net/out_buffer.h"
#include "net/router.h"
#include "net/timer_wheel.h"
#include "net/transport.h"

namespace kvd::net {

// Options and handlers, shared by all connections of a front door. Immutable after FrontDoor::Start.
struct ServerConfig {
  FrontDoorOptions options;
  MethodTable methods;
  Router router;
  GrpcFilter grpc_filter;               // may be null
  std::atomic<bool> shuns_grpc{false};  // FrontDoor::ShunGrpcClients changes it at any time
};

class Connection;

struct ConnectionLoad {
  base::MemoryBytes held;
  size_t waiting = 0;  // bytes of responses that wait for the client; connections may share their memory
  uint64_t taken = 0;  // bytes that the socket has taken since the connection began
};

// The state of HTTP/2 or HTTP/1.1 on one connection. The connection never calls a function of the session
// while another one is running, except load().
class Session {
 public:
  virtual ~Session() = default;
  // What the connection does after Receive. kOpen: it continues. kClosing: it ignores further input, sends
  // the queued output and closes. kBroken: it closes immediately.
  enum class After { kOpen, kClosing, kBroken };
  virtual After Receive(std::string_view data) = 0;
  // The client has closed its sending side. Returns false if the connection can be closed immediately.
  virtual bool ReceiveEnd() = 0;
  // Appends output while `out` is shorter than Connection::output_bytes.
  virtual void Produce(OutBuffer& out) = 0;
  // True if no more input is expected and no more output will follow.
  virtual bool finished() const = 0;
  // After finished(): whether the client may still send, such as pings, while it reads the rest of the output.
  virtual bool client_sends_while_reading() const { return false; }
  // True if the connection should read no more until output has been sent. `blocked`: the socket's send
  // buffer is full.
  virtual bool congested(bool blocked) const = 0;
  virtual ConnectionLoad load() const = 0;
  // Whether a stream, such as a watch, was waiting for its client at the last call, and the client has made no room since.
  virtual bool FindStalledStream() { return false; }
  // Continues with the requests that have waited for their turn, or for memory.
  virtual void BeginTurn() = 0;
  // Asks the client to send no more requests, and becomes finished() when those that it has sent are answered.
  virtual void Drain() = 0;
  // Whether FrontDoor::ShunGrpcClients applies to this client now.
  virtual bool shunned() const { return false; }
  // After Drain: true while a request may still arrive, or waits for its response. A bidirectional stream that
  // its handler has ended does not count, because its client may never read the rest.
  virtual bool busy() const = 0;
  // Ends all calls because the connection is closed. No other function is called after this one.
  virtual void Lost() = 0;

  static constexpr size_t kOutputBytes = size_t{256} * 1024;
  // How long the requests of a connection may occupy the thread while other connections wait for their turn.
  static constexpr base::Nanos kTurnTime = std::chrono::milliseconds(4);
  // How long a client that cannot be told of a Drain has for a request that it is about to send.
  static constexpr base::Nanos kLastRequestTime = std::chrono::milliseconds(500);
};

class Connection final : public Flushable,
                         public WheelTimer,
                         public std::enable_shared_from_this<Connection> {
 public:
  Connection(std::shared_ptr<const ServerConfig> config, ListenOptions listen, IoThread& thread,
             std::unique_ptr<Transport> transport, std::string peer,
             std::function<void(Connection&)> on_closed);
  ~Connection() override;

  void Start();
  void Drain();
  void DrainIfShunned() {
    if (state_ == State::kServing && session_->shunned()) Drain();
  }
  bool busy() const;  // see Session
  void Close();       // immediately

  // The functions below are for the session.
  const ServerConfig& config() const { return *config_; }
  const ListenOptions& listen() const { return listen_; }
  bool secure() const { return transport_->secure(); }
  IoThread& thread() const { return thread_; }
  const std::shared_ptr<const std::string>& peer() const { return peer_; }
  // See CallContext::certificate_name. Null if it is empty.
  const std::shared_ptr<const std::string>& certificate_name() const { return certificate_name_; }
  void OutputReady() { thread_.FlushLater(shared_from_this()); }
  // Ends the first-bytes timeout, because the client has proved that it speaks the protocol.
  void Established() { Disarm(); }
  ConnectionMemory& memory() { return memory_; }
  ConnectionLoad load() const;
  bool FindStalledStream() { return session_ != nullptr && session_->FindStalledStream(); }
  // How much output a session may have ready for the socket: kOutputBytes, or less while memory is short.
  size_t output_bytes() const;
  // Of responses that the session has passed on, and the socket has not taken.
  size_t unsent_bytes() const { return out_.size(); }
  // Calls Session::BeginTurn after the work that other connections of the thread have now. Any thread.
  void EndTurn();
  // Charges what the connection holds. Flush does this too; sessions do it at once when much was added.
  void ChargeMemory() { memory_.Set(load()); }

  void Flush() override;

 private:
  enum class State { kDetecting, kServing, kClosing, kLingering, kClosed };

  void OnTimer() override;
  void WaitReadable();
  void OnReadable();
  void OnWritable();
  bool ReadSome();
  void OnData(std::string_view data);
  void OnEnd();
  bool IsCongested() const { return session_ != nullptr && session_->congested(waiting_writable_); }
  void SendOutput();
  void Detect(std::string_view data);
  bool WriteOut(size_t* budget);
  void Linger();

  const std::shared_ptr<const ServerConfig> config_;
  const ListenOptions listen_;
  IoThread& thread_;
  std::unique_ptr<Transport> transport_;
  const std::shared_ptr<const std::string> peer_;
  std::shared_ptr<const std::string> certificate_name_;
  std::function<void(Connection&)> on_closed_;

  State state_ = State::kDetecting;
  std::string first_bytes_;  // received in state kDetecting
  std::unique_ptr<Session> session_;
  OutBuffer out_;
  uint64_t written_bytes_ = 0;  // see ConnectionLoad::taken
  ConnectionMemory memory_;
  bool waiting_readable_ = false;
  bool waiting_writable_ = false;
  bool read_ended_ = false;
  bool draining_ = false;
  bool awaits_reader_ = false;  // in state kLingering: input extends the wait
};

}  // namespace kvd::net
