// A small gRPC client for code that may block: one connection on a BlockingLoop, with one call at a time.
// Programs that are only clients use the gRPC library instead.
//
// Thread-safety: thread-compatible. Ownership: the loop must outlive the connection.
// Errors: the status that the server has sent. Also kUnavailable (no connection, or it was lost),
// kDeadlineExceeded, kCancelled (interrupted) and kInternal (the answer is not gRPC); after these the
// connection cannot be used.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "base/clock.h"

namespace kvd::net {

class BlockingLoop;
class Routes;
class TlsContext;

class GrpcConnection {
 public:
  struct Options {
    base::Nanos dial_timeout = std::chrono::seconds(2);  // as for Dial::Start
    // If nothing arrives for keepalive_time during a call, the client sends a ping. It closes the connection
    // if nothing arrives for another keepalive_timeout.
    base::Nanos keepalive_time = std::chrono::seconds(10);
    base::Nanos keepalive_timeout = std::chrono::seconds(6);
    uint32_t max_message_bytes = 4 << 20;
    std::shared_ptr<const TlsContext> tls = nullptr;  // needed for https URLs
    std::shared_ptr<Routes> routes = nullptr;         // null: connect directly
  };
  using Metadata = std::vector<std::pair<std::string, std::string>>;  // names in lower case

  // `url` is "http://host:port", "https://host:port" or "unix://path".
  static absl::StatusOr<std::unique_ptr<GrpcConnection>> Connect(BlockingLoop& loop, std::string_view url,
                                                                 const Options& options);
  ~GrpcConnection();
  GrpcConnection(const GrpcConnection&) = delete;
  GrpcConnection& operator=(const GrpcConnection&) = delete;

  // Returns the response message. `method` is "/package.Service/Method".
  absl::StatusOr<std::string> Unary(std::string_view method, const Metadata& metadata,
                                    std::string_view message, base::Nanos timeout);
  // Sends `message` on a new stream and calls `on_message` for each message of the server. Returns OK when
  // `on_message` returns false or the server ends the stream with OK.
  absl::Status Stream(std::string_view method, const Metadata& metadata, std::string_view message,
                      base::Nanos timeout, absl::FunctionRef<bool(std::string_view)> on_message);

  // The encoded google.rpc.Status that came with the end of the last call; empty if there was none.
  const std::string& status_details() const;
  // Reads what has arrived since the last call. False if the connection was lost, or the server takes no more
  // calls.
  bool IsOpen();

 private:
  struct Impl;
  explicit GrpcConnection(std::shared_ptr<Impl> impl);

  const std::shared_ptr<Impl> impl_;
};

}  // namespace kvd::net
