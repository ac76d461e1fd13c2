// Connects to one endpoint by the rules of etcd's Go client, and hands out a gRPC channel to it.
//
// Each attempt resolves the host anew. Its addresses are tried a quarter of a second apart, and the first that
// responds is used for all calls until the connection is lost or replaced. HTTPS_PROXY and NO_PROXY apply with
// and without TLS; HTTP_PROXY does not apply. The server's certificate is verified by Go's rules.
//
// Thread-safety: thread-safe. Ownership: a channel may outlive its Connector.
#pragma once

#include <grpc/support/time.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <stop_token>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/channel/credentials.h"
#include "client/channel/endpoint.h"
#include "client/channel/fault.h"
#include "net/client/proxy.h"

namespace grpc {
class Channel;
}

namespace kvd::channel {

// Where a connection without TLS is tried first, if the endpoint does not decide and `credentials.tls` is set.
enum class PlainToo { kNowhere, kAtSockets };

struct Options {
  Credentials credentials = {};
  net::ProxySettings proxy = {};
  // Members refuse pings that come more often than every 5 s, so less than 10 s counts as 10 s.
  absl::Duration keepalive_time = absl::Seconds(10);
  absl::Duration keepalive_timeout = absl::Seconds(5);
  int64_t max_send_bytes = 0;  // 0: no limit
  int64_t max_receive_bytes = 0;
  PlainToo plain_too = PlainToo::kNowhere;
  bool marked = false;  // a member that is out of service accepts the connection too (net/client_mark.h)
};

// HTTPS_PROXY and NO_PROXY of this process, or their forms in lower case.
net::ProxySettings ProxyFromEnvironment();

// On the monotonic clock. gRPC's overloads for std::chrono take the wall clock.
gpr_timespec GrpcDeadline(std::chrono::nanoseconds from_now);

// Deadlines are times of base::SteadyNow. Each attempt reads the PEM files again.
class Connector {
 public:
  // Does not connect, and starts no thread. Errors: kInvalidArgument; the text names the endpoint, or the label of the PEM text that
  // cannot be used. The PEM texts are checked only if the endpoint uses TLS.
  static absl::StatusOr<std::unique_ptr<Connector>> Create(std::string_view endpoint, const Options& options);
  virtual ~Connector() = default;

  // A channel that is connected; at once if there is one. Null if the attempt fails, and without another attempt
  // for up to half a second after that. Also null at the deadline or after a stop; the next call then continues the
  // attempt.
  virtual std::shared_ptr<grpc::Channel> Connect(absl::Time deadline, const std::stop_token& stop = {}) = 0;

  // The member behind `channel` has failed a call, and a new connection may reach another member: through a balancer,
  // or at the next address of the name. So Connect makes one, at most once a second. If that fails or takes more than
  // 0.1 s, Connect returns `channel` meanwhile. Calls on `channel` go on. Does nothing for a channel that is not in use.
  virtual void Replace(const grpc::Channel& channel) = 0;

  // Whether an address has refused or closed a connection since the last one that succeeded.
  virtual bool WasRefused() = 0;

  // Why Connect has returned null. Makes up to three short connections to find out. Blocks for up to 2 s, or
  // 0.3 s if the endpoint has been silent.
  virtual Fault WhyNot() = 0;
};

}  // namespace kvd::channel
