// What all calls of one client run on: its transport and login, and its threads.
//
// The loop is an executor that runs all state machines of the client: logins, watches, renewals, locks. It
// never blocks and runs no code of the program; callbacks have a thread of their own.
//
// Threads: thread-safe, unless a function is for the loop. Ownership: shared by the client and by all that it
// has made. The client calls Close and Release, so the loop has stopped before the last owner goes.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "base/executor.h"
#include "client/lazy_executor.h"
#include "client/login.h"
#include "client/promise.h"
#include "client/transport.h"
#include "client/waits.h"
#include "client/worker.h"
#include "common/formats/parse_request.h"
#include "kvd/future.h"
#include "kvd/status.h"

namespace kvd::embed {

// Between two attempts of what goes on until it succeeds.
inline constexpr std::chrono::milliseconds kRetryPause{100};

inline Status FromAbsl(const absl::Status& status) {
  return {static_cast<Code>(status.code()), std::string(status.message())};
}

class LeaseKeeper;

class Connection {
 public:
  using MakeTransport = std::function<std::unique_ptr<Transport>(base::Executor& loop, Waits& waits)>;

  Connection(const MakeTransport& make_transport, std::string user, std::string password);

  // For null, a connection whose calls fail with kUnimplemented.
  static std::shared_ptr<Connection> OrUnimplemented(std::shared_ptr<Connection> connection);

  // A promise for a new call. It has its error at once if the connection is closed.
  template <typename R>
  Promise<R> Begin() {
    Promise<R> promise(callbacks_);
    if (is_closed_.load(std::memory_order_acquire)) promise.Set(closed_);
    return promise;
  }
  // Logs in where it is needed.
  void Call(Method method, std::string message, Limit limit, Reply reply);
  void Call(Request request, Reply reply);
  // A call of the API with one request. `convert` makes its result from the Response, as a Reply may.
  template <typename Response, typename Convert>
  auto Ask(Method method, std::string message, const CallOptions& options, Convert convert) {
    const auto promise = Begin<std::invoke_result_t<Convert, Response&>>();
    auto future = promise.future();
    Call(method, std::move(message), Limit::Of(options),
         [promise, method, convert](Status status, const std::string& bytes) {
           Result<Response> response = Parse<Response>(method, std::move(status), bytes);
           if (!response.ok()) return promise.Set(response.status());
           promise.Set(convert(*response));
         });
    return future;
  }
  // A step of a state machine. `done` gets a Result<Response>, in a task of the loop.
  template <typename Response, typename Done>
  void Step(Method method, std::string message, Limit limit, Done done) {
    Call(method, std::move(message), std::move(limit),
         [this, method, next = std::move(done)](Status status, std::string bytes) mutable {
           loop_.Post([method, run = std::move(next), end = std::move(status), response = std::move(bytes)] {
             run(Parse<Response>(method, end, response));
           });
         });
  }
  // For the loop. Replaces kDeadlineExceeded by its cause: no member can be reached, or the error of the last
  // attempt.
  Status Explain(const Status& why, const Status& last_attempt = {}) const;

  base::Executor& loop() { return loop_; }
  Waits& waits() { return waits_; }
  Transport& transport() { return *transport_; }
  Login& login() { return login_; }
  const std::shared_ptr<Worker>& callbacks() const { return callbacks_; }
  // For the loop: the leases that are being renewed.
  std::set<LeaseKeeper*>& keepers() { return keepers_; }
  Worker& files() { return *files_; }
  // The error of calls after Close; OK before.
  Status closed() const { return is_closed_.load(std::memory_order_acquire) ? closed_ : Status(); }
  // The same for what lasts longer than a call, such as a watch.
  Status Aborted() const { return {Code::kAborted, closed().message()}; }

  // Ends all calls with `why`, and stops the loop. Further calls do nothing. Not for the loop.
  void Close(const Status& why);
  // Waits for the callbacks, and ends their thread. REQUIRES: Close.
  void Release() { callbacks_->Close(); }

 private:
  template <typename Response>
  static Result<Response> Parse(Method method, Status status, const std::string& bytes) {
    if (!status.ok()) return status;
    Response response;
    if (response.ParseFromString(bytes)) return response;
    if constexpr (std::is_convertible_v<Response*, google::protobuf::Message*>) {
      // By default protobuf stops at 100 levels of messages, and each level of a transaction has two.
      if (ParseRequest(bytes, &response, 2 * kMaxTxnDepth + 2)) return response;
    }
    return AfterSending(method, {Code::kInternal, "the response cannot be read"});
  }
  void Send(Request request, int repeats, Reply reply);
  void SendWithToken(Request request, int repeats, Reply reply);

  const std::shared_ptr<Worker> callbacks_ = std::make_shared<Worker>("kvd-callbacks");
  const std::shared_ptr<Worker> files_ = std::make_shared<Worker>("kvd-snapshot");
  LazyExecutor loop_;
  Waits waits_{loop_};
  const std::unique_ptr<Transport> transport_;
  Login login_;
  std::set<LeaseKeeper*> keepers_;
  std::once_flag closing_;
  Status closed_;  // is not changed once is_closed_ is set
  std::atomic<bool> is_closed_{false};
};

// A stream that logs in first where it is needed. If its login has expired, it ends with kUnavailable. For
// the loop.
class LoginStream final : public Stream {
 public:
  LoginStream(Connection& connection, StreamRequest request, StreamEvents events);
  ~LoginStream() override { stop_.request_stop(); }

  void Write(std::string message) override { inner_->Write(std::move(message)); }
  void SetPaused(bool paused) override;
  void AvoidMember() override;
  // As Login::Expires, for an error within a message.
  bool LoginExpires(const Status& error) { return connection_.login().Expires(request_.token, error); }

 private:
  void OnToken(const Result<std::string>& token);

  Connection& connection_;
  StreamRequest request_;
  StreamEvents events_;
  std::stop_source stop_;
  bool paused_ = false;
  std::unique_ptr<Stream> inner_;  // null during the login
};

}  // namespace kvd::embed
