// The interface between the front door and handlers of plain HTTP requests: HTTP/1.1, or HTTP/2 without
// gRPC's content type.
//
// Threads: the handler runs on the I/O thread of the connection and must not block. The functions of HttpCall
// may be called from any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/executor.h"
#include "net/message.h"

namespace kvd::net {

class BodyStream;  // net/body_stream.h

using HttpHeaders = std::vector<std::pair<std::string, std::string>>;

struct HttpRequest {
  std::string method;   // "GET"
  std::string target;   // "/health?serializable=true", as it was sent
  std::string path;     // "/health", percent-decoded
  std::string query;    // "serializable=true", as it was sent
  std::string host;     // Host or :authority, or the host of a target that is a whole URL
  HttpHeaders headers;  // names in lower case
  std::string body;
  // Set instead of `body` if the handler reads the body while it arrives (FrontDoor::StreamHttpBodies).
  std::shared_ptr<BodyStream> body_stream;
  std::string peer;              // "address:port"
  std::string certificate_name;  // as in CallContext (net/grpc_call.h)
  bool secure = false;           // true if the connection uses TLS
  base::Nanos received{0};       // when its headers arrived, on the monotonic clock

  // The first value of a header, or "" if it is absent. `name` is in lower case.
  std::string_view Header(std::string_view name) const;
  // All values of a query parameter in their order, percent-decoded.
  std::vector<std::string> Query(std::string_view name) const;
  bool AsksForWebSocket() const;
};

struct HttpResponse {
  int status = 200;
  HttpHeaders headers;  // the front door adds Content-Length, Connection, Date and Transfer-Encoding
  Message body;
};

class HttpCall {
 public:
  virtual ~HttpCall() = default;
  // Valid as long as this object.
  virtual const HttpRequest& request() const = 0;
  // Runs tasks on the I/O thread of the connection.
  virtual base::Executor& executor() const = 0;
  // True once the connection was lost or the client reset the request.
  virtual bool cancelled() const = 0;
  // Runs `task` on the I/O thread if the client leaves before the response is complete. Over HTTP/1.1 a
  // client that closes its sending side then has left too; otherwise it still gets its response. Replaces the
  // task of an earlier call. To be called on the I/O thread; does nothing if cancelled() is true.
  virtual void OnCancelled(base::Task task) = 0;

  // Adds a header to the response that a later handler will send. To be called by the filter only.
  virtual void AddHeader(std::string_view name, std::string_view value) = 0;

  // Sends a complete response. Each call needs exactly one Reply or StartBody; the client gets 503 if the
  // last pointer to the call is destroyed before that.
  virtual void Reply(HttpResponse response) = 0;

  // Starts a response whose body comes in parts. `response.body` is the first part, WriteBody adds parts, and
  // EndBody must be called after the last one, also if the call was cancelled.
  virtual void StartBody(HttpResponse response) = 0;
  virtual void WriteBody(Message part) = 0;
  virtual void EndBody() = 0;
  // Bytes of the response that the connection has not sent yet.
  virtual size_t queued_bytes() const = 0;
  // How many bytes of the response its writer may have ready now, as far as the member's memory goes.
  virtual size_t WriterShare() const { return SIZE_MAX; }
  // As in CallContext (net/grpc_call.h).
  virtual std::optional<std::string> RefuseLongAnswer(size_t) const { return std::nullopt; }

  // The functions below are for the I/O thread only. The tasks are dropped if the response ends before.

  // Runs `task` as soon as queued_bytes() is below `bytes`. Replaces the task of an earlier call.
  virtual void WhenQueuedBelow(size_t bytes, base::Task task) = 0;
  // As in UnaryCall (net/grpc_call.h).
  virtual bool AskForRoom() = 0;
  virtual void WhenRoom(size_t bytes, base::Task task) = 0;
  virtual void Expect(size_t bytes) = 0;
  // Makes the connection a WebSocket, and returns the client's messages, each followed by a line feed. Each line of the
  // response's body becomes a message; its status and headers are dropped. `protocol`: the subprotocol to name; may be
  // empty. To be called only while the handler runs, before the response.
  // Errors: kInvalidArgument for a request that is no valid handshake. The call then needs an ordinary response.
  virtual absl::StatusOr<std::shared_ptr<BodyStream>> AcceptWebSocket(std::string_view /*protocol*/) {
    return absl::InvalidArgumentError("a WebSocket needs HTTP/1.1");
  }
};

using HttpHandler = absl::AnyInvocable<void(std::shared_ptr<HttpCall> call) const>;
// Is called with every plain HTTP request before its handler. Returns true if it has answered the request.
using HttpFilter = absl::AnyInvocable<bool(const std::shared_ptr<HttpCall>& call) const>;

}  // namespace kvd::net
