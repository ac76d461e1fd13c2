// The paths of the JSON gateway and the gRPC methods behind them. They come from the table of methods
// (server/requests/methods.h).
//
// Thread-safety: immutable.
#pragma once

#include <string_view>
#include <vector>

namespace google::protobuf {
class MethodDescriptor;
}

namespace kvd::server {

struct GatewayRoute {
  std::string_view path;         // for POST requests
  std::string_view grpc_method;  // "/package.Service/Method"
};

std::vector<GatewayRoute> GatewayRoutes();

// The description of a method. REQUIRES: the program contains the messages of its service.
const google::protobuf::MethodDescriptor& DescriptorOf(const GatewayRoute& route);

}  // namespace kvd::server
