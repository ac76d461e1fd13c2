// The server's side of one stream of etcd's Watch service (ETCD: api/etcdserverpb/rpc.proto), without the
// transport: encoded WatchRequests come in, encoded WatchResponses go out.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "base/key_interval.h"
#include "server/watch/response_batch.h"

namespace kvd::server {

struct WatchClient {
  std::string user;  // or the name in the certificate
  std::string address;

  auto operator<=>(const WatchClient&) const = default;
};

// The watches of one client that have lacked events for a second or more.
struct WatchLag {
  WatchClient client;
  uint32_t watches = 0;
  std::string key;        // of the watch that is furthest behind; cut if it is long
  int64_t revisions = 0;  // by which that watch is behind
};

// Receives a stream's responses. The transport implements it.
//
// Threads: all functions are called on the hub's watch executor, one at a time, and must not block. Calls may
// still come after WatchStream::Close; the sink ignores them.
class WatchSink {
 public:
  virtual ~WatchSink() = default;
  // `responses` is not empty. The hub sends all responses of one task together, unless they are many bytes.
  virtual void Send(ResponseBatch responses) = 0;
  // Bytes that were passed to Send, but have not been sent to the client yet.
  virtual size_t queued_bytes() = 0;
  // A request of this size has been processed, and its responses were passed to Send.
  virtual void RequestDone(size_t /*bytes*/) {}
  // Who reads the responses, for WatchHub::lags.
  virtual WatchClient client() const { return {}; }
  // Ends the stream when all responses are sent. The last call.
  virtual void Finish(absl::StatusCode code, std::string_view message) = 0;
};

struct WatchStreamOptions {
  // Called for each new watch, on the watch executor; must not block. Returns nothing to allow the watch, or
  // the reason to refuse it, which becomes the response's cancel_reason, like "rpc error: code =
  // PermissionDenied desc = etcdserver: permission denied". Null: all watches are allowed.
  std::function<std::optional<std::string>(const base::KeyInterval&)> permission = nullptr;
  // The same for the watches that the stream has, at WatchHub::RecheckPermissions. The reason ends the watch.
  std::function<std::optional<std::string>(const base::KeyInterval&)> keeps_permission = nullptr;
  // Called before keeps_permission, with a function that lists the keys of all watches. The reason ends the whole stream
  // with UNAVAILABLE, after which clients open it again and resume their watches.
  using Watched = std::function<std::vector<base::KeyInterval>()>;
  std::function<std::optional<std::string>(const Watched&)> keeps_stream = nullptr;
};

// The transport's handle to a stream, from WatchHub::Open.
//
// Thread-safety: thread-safe. Calls return at once; the hub processes them on its watch executor, in order.
// Ownership: the transport owns the handle, and destroying it closes the stream. The stream keeps the sink
// until it is closed.
class WatchStream {
 public:
  virtual ~WatchStream() = default;
  // Processes an encoded WatchRequest. Bytes that are not a WatchRequest end the stream; an empty request is
  // ignored.
  // The hub queues requests without a limit, and sends responses to them even if the stream is full. So the
  // transport should stop reading requests while many are not processed yet (WatchSink::RequestDone), or
  // while its own queue is above the hub's limit.
  virtual void OnRequest(std::string_view encoded) = 0;
  // The sink's queue has room again. To be called whenever queued_bytes has been above
  // WatchHub::Options::max_queued_bytes and falls below a lower mark, which the transport chooses. Additional
  // calls do no harm; a missing one leaves the stream without events.
  virtual void OnWritable() = 0;
  // Ends the stream and its watches without a response, because the client has disconnected, or the transport
  // ends the stream. Idempotent.
  virtual void Close() = 0;
};

}  // namespace kvd::server
