// The paths of the JSON gateway and the gRPC methods behind them. They are those of etcd 3.7, which has them in
// its proto files, and those below /v3/kvd/.
//
// Thread-safety: immutable.
#pragma once

#include <span>
#include <string_view>

namespace google::protobuf {
class MethodDescriptor;
}

namespace kvd::server {

struct GatewayRoute {
  std::string_view path;         // for POST requests
  std::string_view grpc_method;  // "/package.Service/Method"
};

std::span<const GatewayRoute> GatewayRoutes();

// The description of a method. REQUIRES: the program contains the messages of its service.
const google::protobuf::MethodDescriptor& DescriptorOf(const GatewayRoute& route);

}  // namespace kvd::server
