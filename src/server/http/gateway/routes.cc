#include "server/http/gateway/routes.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <string>

#include "base/check.h"
#include "server/requests/methods.h"

namespace kvd::server {

std::vector<GatewayRoute> GatewayRoutes() {
  std::vector<GatewayRoute> routes;
  for (const ApiMethod& method : ApiMethods()) {
    for (const std::string_view path : {method.route, method.older_route}) {
      if (!path.empty()) routes.push_back({path, method.name});
    }
  }
  return routes;
}

const google::protobuf::MethodDescriptor& DescriptorOf(const GatewayRoute& route) {
  std::string name(route.grpc_method.substr(1));
  std::replace(name.begin(), name.end(), '/', '.');
  const auto* method = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  KVD_CHECK(method != nullptr, "a route of the gateway has no method");
  return *method;
}

}  // namespace kvd::server
