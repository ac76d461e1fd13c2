// Blocking network calls for start-up code, which runs before the process has I/O threads. A call returns
// when it has a result or the process is asked to stop.
//
// Thread-safety: thread-compatible.
// Errors: those of each call; also kCancelled as soon as the interrupt descriptor is readable, and for every
// later call.
#pragma once

#include <memory>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "net/client/http_client.h"

namespace boost::asio {
class io_context;
}

namespace kvd::net {

class BlockingLoop {
 public:
  // `interrupt_fd` must stay open as long as this object exists. It is neither read nor closed. -1: none.
  explicit BlockingLoop(int interrupt_fd = -1);
  ~BlockingLoop();
  BlockingLoop(const BlockingLoop&) = delete;
  BlockingLoop& operator=(const BlockingLoop&) = delete;

  // Like HttpClient::Call, with a new connection.
  absl::StatusOr<PeerResponse> Http(std::string_view base_url, const PeerRequest& request,
                                    HttpCallOptions options, std::shared_ptr<const TlsContext> tls = nullptr,
                                    const std::shared_ptr<Routes>& routes = nullptr);
  // Returns OK after `time`.
  absl::Status Pause(base::Nanos time);

  // Runs the event loop until `done` returns true, for objects that use context(). Errors: kDeadlineExceeded
  // after `timeout`.
  absl::Status RunUntil(absl::FunctionRef<bool()> done, base::Nanos timeout);
  boost::asio::io_context& context();

 private:
  struct Impl;
  const std::unique_ptr<Impl> impl_;
};

// Blocking HTTP calls that reuse their connections. `loop` must outlive the object.
class BlockingHttpClient {
 public:
  BlockingHttpClient(BlockingLoop& loop, std::shared_ptr<const TlsContext> tls,
                     std::shared_ptr<Routes> routes = nullptr);
  ~BlockingHttpClient();  // closes the connections
  BlockingHttpClient(const BlockingHttpClient&) = delete;
  BlockingHttpClient& operator=(const BlockingHttpClient&) = delete;

  // Like HttpClient::Call.
  absl::StatusOr<PeerResponse> Call(std::string_view base_url, const PeerRequest& request,
                                    HttpCallOptions options);

 private:
  BlockingLoop& loop_;
  HttpClient client_;
};

}  // namespace kvd::net
