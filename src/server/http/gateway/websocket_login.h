// The token of a WebSocket. A browser cannot set the header Authorization there, so etcd takes the token from the
// subprotocols "Bearer, TOKEN", or from the cookie "token".
//
// Thread-safety: a pure function.
#pragma once

#include <string>
#include <string_view>

#include "net/http_call.h"

namespace kvd::server {

struct WebSocketLogin {
  std::string token;          // empty: the headers count, as for any other request
  std::string_view protocol;  // that the response has to name; may be empty
};

// `takes_cookie`: false for a page that may not act for the user. A browser sends its cookies for every page.
WebSocketLogin LoginOfWebSocket(const net::HttpRequest& request, bool takes_cookie);

}  // namespace kvd::server
