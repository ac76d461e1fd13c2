// When the client certificate of an HTTP request names a user.
//
// Thread-safe.
#pragma once

#include <string_view>

#include "net/http_call.h"

namespace kvd::net {

// The name in the certificate if it counts as a login, else empty. The result borrows from `request`.
// A browser presents its certificate for any web page, and a proxy presents its own for any client. So, as below /v3/, a
// certificate counts for no POST or other change. It also lets no web page read.
inline std::string_view CertificateUser(const HttpRequest& request) {
  const bool reads = request.method == "GET" || request.method == "HEAD";
  if (!reads || !request.Header("origin").empty()) return {};
  return request.certificate_name;
}

}  // namespace kvd::net
