#include "net/router.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/strings.h"

namespace kvd::net {

void Router::AddHttp(std::string_view method, std::string_view path, HttpHandler handler) {
  KVD_CHECK(!path.empty() && path[0] == '/', "an HTTP path starts with /");
  auto place = std::find_if(http_.begin(), http_.end(),
                            [&](const HttpRoute& route) { return route.path.size() < path.size(); });
  http_.insert(place, HttpRoute{std::string(method), std::string(path), std::move(handler)});
}

bool Router::StreamsBody(std::string_view target) const {
  return std::find(streamed_.begin(), streamed_.end(), target.substr(0, target.find('?'))) != streamed_.end();
}

Router::HttpMatch Router::FindHttp(std::string_view method, std::string_view path) const {
  HttpMatch match;
  std::string_view matched;  // the path of the longest match; only its methods count
  for (const HttpRoute& route : http_) {
    if (!matched.empty() && route.path != matched) break;
    bool below = route.path.back() == '/' && path.substr(0, route.path.size()) == route.path;
    if (!below && path != route.path) continue;
    matched = route.path;
    if (route.method.empty() || route.method == method || (method == "HEAD" && route.method == "GET")) {
      match.handler = &route.handler;
      return match;
    }
    base::StrAppend(&match.allow, match.allow.empty() ? "" : ", ", route.method);
  }
  return match;
}

}  // namespace kvd::net
