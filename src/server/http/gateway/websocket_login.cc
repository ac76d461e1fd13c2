#include "server/http/gateway/websocket_login.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/strings.h"

namespace kvd::server {

WebSocketLogin LoginOfWebSocket(const net::HttpRequest& request, bool takes_cookie) {
  WebSocketLogin login;
  absl::string_view protocols = base::ToAbsl(request.Header("sec-websocket-protocol"));
  if (absl::ConsumePrefix(&protocols, "Bearer")) {
    login.protocol = "Bearer";
    if (absl::ConsumePrefix(&protocols, ","))
      login.token = std::string(absl::StripAsciiWhitespace(protocols));
  }
  if (!takes_cookie) return login;
  for (absl::string_view cookie : absl::StrSplit(base::ToAbsl(request.Header("cookie")), ';')) {
    cookie = absl::StripAsciiWhitespace(cookie);
    if (!absl::ConsumePrefix(&cookie, "token=")) continue;
    login.token = std::string(absl::StripSuffix(absl::StripPrefix(cookie, "\""), "\""));
    break;
  }
  return login;
}

}  // namespace kvd::server
