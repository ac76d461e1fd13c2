// The handlers of plain HTTP requests, by method and path. FrontDoor::RegisterHttp describes how paths match.
//
// Thread-safety: one thread adds the handlers; then the router is immutable.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/http_call.h"

namespace kvd::net {

class Router {
 public:
  void AddHttp(std::string_view method, std::string_view path, HttpHandler handler);

  void StreamBodies(std::string_view path) { streamed_.emplace_back(path); }
  // `target`: as it was sent.
  bool StreamsBody(std::string_view target) const;

  void SetHttpFilter(HttpFilter filter) { http_filter_ = std::move(filter); }
  // Null if no filter was set.
  const HttpFilter& http_filter() const { return http_filter_; }

  struct HttpMatch {
    const HttpHandler* handler = nullptr;
    std::string allow;  // if `handler` is null: the methods of the path; "" if the path is unknown
  };
  HttpMatch FindHttp(std::string_view method, std::string_view path) const;

 private:
  struct HttpRoute {
    std::string method;
    std::string path;
    HttpHandler handler;
  };

  HttpFilter http_filter_;
  std::vector<HttpRoute> http_;  // longest path first
  std::vector<std::string> streamed_;
};

}  // namespace kvd::net
