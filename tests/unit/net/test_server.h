// A FrontDoor with methods for tests.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/executor.h"
#include "net/front_door.h"

namespace kvd::net {

// Events that a test waits for, with a long time limit.
class Events {
 public:
  void Add(std::string event) {
    std::lock_guard<std::mutex> lock(mutex_);
    events_.push_back(std::move(event));
    changed_.notify_all();
  }
  bool Await(const std::string& event) { return AwaitCount(event, 1); }
  bool AwaitCount(const std::string& event, size_t count) {
    std::unique_lock<std::mutex> lock(mutex_);
    return changed_.wait_for(lock, std::chrono::seconds(20), [&] { return CountLocked(event) >= count; });
  }
  // How many of `event` there were before the first `before`.
  size_t CountBefore(const std::string& event, const std::string& before) {
    std::lock_guard<std::mutex> lock(mutex_);
    size_t n = 0;
    for (const std::string& e : events_) {
      if (e == before) break;
      n += e == event ? 1 : 0;
    }
    return n;
  }
  size_t Count(const std::string& event) {
    std::lock_guard<std::mutex> lock(mutex_);
    return CountLocked(event);
  }

 private:
  size_t CountLocked(const std::string& event) {
    size_t n = 0;
    for (const std::string& e : events_) n += e == event ? 1 : 0;
    return n;
  }
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<std::string> events_;
};

// The gRPC methods are /test.Echo/...
//   Unary               echoes the request immediately
//   Later               echoes the request from another thread
//   Fail                answers with an error
//   Hang                answers only in ReleaseHanging
//   Busy                takes 3 ms of the I/O thread; the first call waits for the event "go"
//   Drop                destroys the call without an answer
//   Meta                answers with the metadata "token"
//   Pieces              answers with the request three times, as a Message of several pieces
//   Made                ReplyInParts with as many bytes as the request says
//   MadeShort, MadeLong the same with one byte less or more than announced
//   Count               server stream with one message for each byte of the request
//   Numbers             server stream with as many messages as the request says. A MessageSource produces
//                       them in thousands; after each thousand follow an empty message and "0", "1", ...
//   Flood               server stream that writes whenever the queue is below its high mark
//   Chat                bidirectional echo
//   Slow                bidirectional; pauses reading after each message until "resume" is called
//
// The HTTP paths are /hello, /post, /stream, /later, /large (100,000 bytes and the event "large"), /wait
// (takes a MiB until the client leaves), /room (a MiB, when there is room) and /busy (the same as Busy).
class TestServer {
 public:
  explicit TestServer(FrontDoorOptions options = {}, int threads = 2, ListenOptions listen = {},
                      CallObserver* observer = nullptr);
  ~TestServer();

  uint16_t port() const { return port_; }
  FrontDoor& door() { return *door_; }
  const MethodTable& methods() const { return *methods_; }
  Events& events() { return events_; }
  IoThreads& threads() { return *threads_; }
  // The last stream of Flood, Slow or Numbers.
  std::shared_ptr<StreamCall> last_stream();
  // Answers the calls of Hang.
  void ReleaseHanging();

 private:
  const MethodTable* methods_;
  struct ChatHandler;
  struct MadeReply;
  class NumberSource;
  struct FloodHandler;
  struct SlowHandler;
  void RegisterGrpc();
  void RegisterHttp();
  void BeBusy();

  Events events_;
  base::ThreadExecutor worker_{"worker"};
  std::unique_ptr<IoThreads> threads_;
  std::unique_ptr<FrontDoor> door_;
  uint16_t port_ = 0;
  std::mutex mutex_;
  std::shared_ptr<StreamCall> last_stream_;
  std::vector<UnaryCall> hanging_;
};

}  // namespace kvd::net
