// Connects the handlers of plain HTTP requests with the two protocols: DispatchHttp makes an HttpCall for the
// handler and passes the response on to the HttpSink of the HTTP/1.1 or HTTP/2 session.
//
// Thread-safety: the functions of HttpSink are called on the connection's I/O thread.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "net/connection_memory.h"
#include "net/http_call.h"
#include "net/io_thread.h"
#include "net/router.h"

namespace kvd::net {

// The state that the handler's HttpCall and the session share. It lives until both have released it. The
// functions and the tasks are for the I/O thread.
struct HttpCallShared {
  std::atomic<bool> cancelled{false};
  std::atomic<size_t> queued{0};
  base::Task on_cancelled;  // these two are null once the response is complete
  base::Task when_below;
  size_t below = 0;  // when_below runs when `queued` is less
  std::unique_ptr<EndedCall> ended;

  // The session has sent `bytes` of the response.
  void Sent(size_t bytes, base::Executor& thread);
  // The client has left.
  void Cancel();
  // The response is complete.
  void Complete();
};

// Sends one response.
class HttpSink {
 public:
  virtual ~HttpSink() = default;
  // Sends the headers and the first part of the body. `whole`: it is the entire body, and neither Body nor
  // End follows.
  virtual void Head(HttpResponse response, bool whole) = 0;
  virtual void Body(Message part) = 0;
  virtual void End() = 0;
  // As in HttpCall.
  virtual size_t WriterShare() const = 0;
  virtual std::optional<std::string> RefuseLongAnswer(size_t bytes) const = 0;
  virtual bool AskForRoom() = 0;
  virtual void WhenRoom(size_t bytes, base::Task task) = 0;
  virtual void Expect(size_t bytes) = 0;
  virtual absl::StatusOr<std::shared_ptr<BodyStream>> AcceptWebSocket(const HttpRequest& /*request*/,
                                                                      std::string_view /*protocol*/) {
    return absl::InvalidArgumentError("a WebSocket needs HTTP/1.1");
  }
};

// Sets the path and query of `request` from its target. Then calls the filter, and the handler that is
// registered for the request. Responds itself with 400 to a malformed target, with 307 to a path that is not
// clean, and with 404 or 405 if there is no handler.
void DispatchHttp(const Router& router, IoThread& thread, HttpRequest request,
                  std::shared_ptr<HttpCallShared> shared, std::unique_ptr<HttpSink> sink);

}  // namespace kvd::net
