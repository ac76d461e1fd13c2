#include "server/http/signposts.h"

#include <memory>
#include <string>
#include <string_view>

#include "base/log.h"
#include "base/strings.h"
#include "net/front_door.h"
#include "net/log_limit.h"
#include "server/http/v2/v3_call.h"

namespace kvd::server {
namespace {

std::string V2Advice(std::string_view path, bool has_gateway) {
  if (path.starts_with("/v2/keys/_etcd/registry/")) {
    return "this member is not a discovery service: start it with --enable-discovery-service";
  }
  if (path.starts_with("/v2/stats"))
    return "kvd has /v2/stats/self and /v2/stats/leader; all other figures are at /metrics";
  if (path.starts_with("/v2/machines"))
    return "kvd has no v2 API: the members are at /v2/members, and keys need a v3 client";
  return base::StrCat(
      "kvd has no v2 API for keys and users: use the v3 API with kvctl, etcdctl (ETCDCTL_API=3) or a v3 "
      "client",
      has_gateway ? ", or as JSON below /v3/, such as POST /v3/kv/range" : "");
}

std::string RootAdvice(bool has_gateway) {
  return base::StrCat("This is kvd, which serves etcd's v3 API: use kvctl or etcdctl, or see ",
                      has_gateway ? "/ui, /v3/ (described in /openapi.json), " : "",
                      "/health, /version and /metrics.\n");
}

}  // namespace

void RegisterSignposts(net::FrontDoor& door, bool has_gateway) {
  // Clients of v2 show the message. It has no errorCode, which they could take for a missing key.
  const auto log_limit = std::make_shared<net::LogLimit>();
  for (const char* path : {"/v2", "/v2/"}) {
    door.RegisterHttp("", path, [has_gateway, log_limit](const std::shared_ptr<net::HttpCall>& call) {
      const net::HttpRequest& request = call->request();
      const std::string advice = V2Advice(request.path, has_gateway);
      // A client that tries all endpoints notices nothing until the last etcd is gone.
      if (log_limit->Allow(call->executor().clock().Monotonic())) {
        KVD_LOG(kWarn, "refused a request for etcd's v2 API", {"remote-addr", request.peer},
                {"reason", advice});
      }
      call->Reply(V2Message(404, advice));
    });
  }
  door.RegisterHttp("", "/", [has_gateway](const std::shared_ptr<net::HttpCall>& call) {
    call->Reply(
        {.status = 404,
         .headers = {{"Content-Type", "text/plain; charset=utf-8"}, {"X-Content-Type-Options", "nosniff"}},
         .body = call->request().path == "/" ? RootAdvice(has_gateway) : "404 page not found\n"});
  });
}

}  // namespace kvd::server
