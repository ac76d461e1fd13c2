// FrontDoor is the server for clients: it accepts connections and passes requests to the registered handlers.
//
// gRPC, HTTP/2 and HTTP/1.1 share a port; the first bytes of a connection tell them apart. Each connection
// belongs to one I/O thread, where its handlers run. HTTP/2's flow control limits each stream separately, so
// a client that reads one response slowly delays only that response.
//
// Thread-safety: one thread registers the handlers, then calls Listen, then Start. Drain, Reopen, AwaitCalls
// and Shutdown may be called from any one thread except an I/O thread.
// Ownership: the IoThreads must outlive the FrontDoor, and must run until Shutdown has returned. Call objects
// may outlive the FrontDoor but not the IoThreads; their answers are then dropped.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "net/grpc_call.h"
#include "net/http_call.h"
#include "net/io_threads.h"
#include "net/listen_policy.h"
#include "net/method_table.h"

namespace kvd::base {
class MemoryBudget;
}

namespace kvd::net {

class TlsContext;  // net/tls/tls_context.h

struct FrontDoorOptions {
  ListenPolicy listen = {};

  // A larger request message is refused with RESOURCE_EXHAUSTED. etcd: max-request-bytes + 512 KiB.
  uint32_t max_receive_message_bytes = 1536 * 1024 + 512 * 1024;
  uint32_t max_concurrent_streams = UINT32_MAX;  // per connection; UINT32_MAX: not announced
  uint32_t max_header_list_bytes = 64 * 1024;
  uint64_t max_http_body_bytes = uint64_t{4} * 1024 * 1024;
  // Open connections on all addresses together. Further ones wait in the operating system's backlog, and
  // are closed if no connection ends for `full_timeout`.
  size_t max_connections = SIZE_MAX;
  base::Nanos full_timeout = std::chrono::seconds(1);

  // Limits the requests and responses of all connections together. Borrowed; outlives all connections. Null: no
  // limit.
  base::MemoryBudget* memory = nullptr;
  // While memory is short, a client that takes less than a quarter of its waiting answers within this time is
  // cut off.
  base::Nanos stall_limit = std::chrono::seconds(10);

  // HTTP/2 flow-control windows: how much a client may send before the handlers have processed it.
  uint32_t stream_window_bytes = 1024 * 1024;
  uint32_t connection_window_bytes = 16 * 1024 * 1024;
  // While a connection has this much of unsent responses of one size class (net/unsent_responses.h), its calls with
  // such a response wait. Streams are excepted: they have the limits below.
  size_t max_unsent_bytes = size_t{32} * 1024 * 1024;
  // The writer of a stream pauses when queued_bytes() reaches the high mark, and continues below the low
  // mark.
  size_t stream_high_bytes = size_t{1024} * 1024;
  size_t stream_low_bytes = size_t{256} * 1024;

  // The shortest permitted interval between a client's pings. Without open streams the client may ping every
  // two hours, unless keepalive_permit_without_stream is set. The third ping that comes too early ends the
  // connection with GOAWAY "too_many_pings". Connections with TLS to a port that also serves HTTP have no
  // limit.
  base::Nanos keepalive_min_time = std::chrono::seconds(5);
  bool keepalive_permit_without_stream = false;
  // The server pings a client that has sent nothing for keepalive_interval, and closes the connection if
  // nothing arrives within keepalive_timeout. If either is 0 or less, it sends no pings.
  base::Nanos keepalive_interval = std::chrono::hours(2);
  base::Nanos keepalive_timeout = std::chrono::seconds(20);

  // A connection is closed if nothing arrives, or the TLS handshake is not complete, within this time.
  base::Nanos first_bytes_timeout = std::chrono::seconds(10);
  // A request must be complete within TimeFor(bytes of bodies that its connection has brought meanwhile) after its
  // first byte. This limits how long slow clients can occupy memory.
  base::Nanos request_timeout = std::chrono::seconds(10);
  uint64_t min_request_bytes_per_second = 4096;
  base::Nanos TimeFor(uint64_t bytes) const {
    return request_timeout + std::chrono::milliseconds(bytes * 1000 / min_request_bytes_per_second);
  }
  base::Nanos http1_idle_timeout = std::chrono::minutes(2);  // between two requests
};

struct ListenOptions {
  bool grpc = true;
  bool http = true;  // false: HTTP/1.1 connections are closed, HTTP/2 requests that are not gRPC get 415
  std::shared_ptr<const TlsContext> tls = nullptr;  // null: plaintext
  bool also_plaintext = false;  // with `tls`: clients without TLS are served on the same port
};

// Sees each gRPC call from the network before its handler, on the connection's I/O thread. `request` is empty for
// a bidirectional stream. False turns the call away: the client gets GOAWAY and REFUSED_STREAM, which tell it that
// the call had no effect and belongs on another connection.
using GrpcFilter = std::function<bool(const CallContext& call, std::string_view request)>;

class FrontDoor {
 public:
  explicit FrontDoor(IoThreads& threads, FrontDoorOptions options = {});
  ~FrontDoor();  // Shutdown(0)
  FrontDoor(const FrontDoor&) = delete;
  FrontDoor& operator=(const FrontDoor&) = delete;

  // The gRPC methods. Add them before Start.
  MethodTable& methods();

  // Registers a handler for plain HTTP requests. An empty `method` stands for all methods. A `path` that ends
  // in "/" also matches everything below it; the longest matching path wins. The client gets 404 if no path
  // matches, and 405 if the path is registered for other methods only. A handler for GET also gets HEAD. A
  // path with "//", "." or ".." is redirected to its clean form.
  void RegisterHttp(std::string_view method, std::string_view path, HttpHandler handler);
  // The handler gets requests for exactly this path that announce no length as soon as their heads have arrived, with
  // HttpRequest::body_stream.
  void StreamHttpBodies(std::string_view path);
  // Sets the filter that sees every plain HTTP request before its handler. There can be one filter.
  void SetHttpFilter(HttpFilter filter);
  // There can be one filter. Set it before Start.
  void SetGrpcFilter(GrpcFilter filter);
  // New connections are served only after `delay`. Any thread, at any time.
  void DelayConnections(base::Nanos delay);
  // While it is set, gRPC clients see a server that is down: their connections get GOAWAY, and new ones are closed
  // before the server's SETTINGS. Running calls finish. HTTP/1.1 and clients with kFailsOverMark (net/client_mark.h)
  // are still served. Any thread, at any time; does not block.
  void ShunGrpcClients(bool shun);

  // Binds a TCP port and returns its number. `host` is a name or an IP address; "", "0.0.0.0" and "::" mean all
  // addresses of both families. Port 0 selects a free port. Clients can connect, but are not served before Start.
  // Errors: kInvalidArgument if the host does not resolve, kAlreadyExists if the address is in use,
  // kUnavailable otherwise.
  absl::StatusOr<uint16_t> Listen(const std::string& host, uint16_t port, ListenOptions options = {});
  // Binds a Unix domain socket, and replaces an existing file at `path`. Errors: those of Listen.
  absl::Status ListenUnix(const std::string& path, ListenOptions options = {});
  void Start();

  // Stops accepting, and asks the clients to leave: GOAWAY, or "Connection: close". Requests that are on their way
  // are still served. Further calls do nothing.
  void Drain();
  // After Drain: accepts connections again, on the addresses that `listen` binds with Listen and ListenUnix. It runs on
  // an I/O thread. Errors: those of `listen`.
  absl::Status Reopen(absl::FunctionRef<absl::Status()> listen);
  // After Drain: waits until no call runs and none can arrive, for at most `limit`, and only while `can_finish`
  // returns true. False if calls are left.
  bool AwaitCalls(base::Nanos limit, absl::FunctionRef<bool()> can_finish);
  // Drains, and waits until the clients have left or `grace` has passed. Then it closes the remaining connections:
  // streams get OnClosed, unary calls are cancelled. When it returns, no handler is running. Further calls do
  // nothing.
  void Shutdown(base::Nanos grace);

  // The number of open connections.
  size_t connections() const;

 private:
  struct Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace kvd::net
