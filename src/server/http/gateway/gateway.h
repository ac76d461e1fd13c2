// The JSON gateway: etcd's API as JSON over HTTP, below /v3/. Clients that have no gRPC use it, for example
// scripts with curl, Patroni and APISIX.
//
// A request is translated into the message of its gRPC method (routes.h), and goes to the handler that serves
// gRPC calls. The translation works from the descriptions of the messages; no method has code here.
//
// Each path also takes a WebSocket, whose messages are those of the request and of the response. The methods with a
// stream of requests also read an HTTP body without a length while it arrives.
//
// etcd's gateway is one gRPC client, whose connection all requests share: --max-concurrent-streams limits
// them together, and one client can take all places. Here each client connection has this limit for itself.
//
// Threads: see net/http_call.h. Ownership: borrows the method table and the executor. The front door is shut
// down, and the executor stopped, before this is destroyed.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "base/executor.h"
#include "net/http_call.h"
#include "net/method_table.h"

namespace google::protobuf {
class Descriptor;
}
namespace kvd::net {
class FrontDoor;
}

namespace kvd::server {

struct JsonCallSetup;

struct GatewayOptions {
  uint64_t max_message_bytes = UINT32_MAX;  // of a request after its translation
  std::vector<std::string> origins = {};    // --cors
};

class Gateway {
 public:
  // `lists` reads long requests, which take too long for the thread of a connection.
  // REQUIRES: `methods` has the methods of all routes
  Gateway(const net::MethodTable& methods, base::Executor& lists, GatewayOptions options);

  // Adds the routes, and /openapi.json, which describes them. Before the front door starts.
  void Register(net::FrontDoor& door);
  // The handler of the routes, and of everything else below /v3/.
  void Serve(std::shared_ptr<net::HttpCall> call);

 private:
  struct Binding {
    const net::GrpcMethod* method;
    const google::protobuf::Descriptor* request;
    const google::protobuf::Descriptor* response;
  };

  using Messages = absl::StatusOr<std::vector<std::string>>;

  void Start(const Binding& binding, const JsonCallSetup& setup, Messages messages) const;
  void StartArriving(const Binding& binding, const JsonCallSetup& setup,
                     std::shared_ptr<net::BodyStream> body) const;

  const net::MethodTable& methods_;
  base::Executor& lists_;
  const GatewayOptions options_;
  absl::flat_hash_map<std::string, Binding> bindings_;  // by path
};

}  // namespace kvd::server
