// Finds the socket addresses of an endpoint. Names are resolved as members resolve them; gRPC's own resolver
// ignores some options of resolv.conf.
//
// Thread-safety: immutable. Copies share the lookup, and nobody has to wait for its end.
#pragma once

#include <sys/socket.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/channel/endpoint.h"
#include "net/dns/host_lookup.h"

namespace kvd::channel {

struct Address {
  sockaddr_storage socket = {};
  socklen_t size = 0;
  std::string target;  // as gRPC names it
};

// Never empty. IPv6 and IPv4 alternate. Errors: kNotFound, kUnavailable; the text names the host.
using Addresses = absl::StatusOr<std::vector<Address>>;

class AddressLookup {
 public:
  explicit AddressLookup(Endpoint endpoint);  // does not block

  // Whether Get has a result. Waits for that until the deadline.
  bool Wait(absl::Time deadline) const;
  Addresses Get() const;

 private:
  Endpoint endpoint_;
  absl::StatusOr<std::shared_ptr<net::HostLookup>> names_;  // null: the endpoint has no name
  absl::Time use_earlier_result_ = absl::InfiniteFuture();
};

}  // namespace kvd::channel
