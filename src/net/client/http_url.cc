#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/numbers.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "net/client/http_client.h"
#include "net/dns/host_lookup.h"

namespace kvd::net {

std::string HttpUrl::HostAndPort() const {
  if (host.find(':') == std::string::npos) return base::StrCat(host, ":", port);
  // A zone has a meaning only on this machine.
  return base::StrCat("[", host.substr(0, host.find('%')), "]:", port);
}

std::string HttpUrl::Authority() const {
  std::string text = HostAndPort();
  // Signatures of requests are made for the name without the scheme's own port.
  if (port == (Secure() ? "443" : "80")) text.resize(text.rfind(':'));
  return text;
}

uint16_t HttpUrl::PortNumber() const {
  uint32_t number = 0;
  return absl::SimpleAtoi(port, &number) ? static_cast<uint16_t>(number) : 0;
}

absl::StatusOr<HttpUrl> ParseHttpUrl(std::string_view url) {
  const base::UrlParts parts(url);
  if (parts.scheme.empty()) {
    return absl::InvalidArgumentError(base::StrCat("URL has no scheme: ", url));
  }
  HttpUrl out;
  out.scheme = parts.scheme;
  std::string_view rest = url.substr(parts.scheme.size() + 3);
  if (out.scheme == "unix" || out.scheme == "unixs") {
    if (rest.empty()) return absl::InvalidArgumentError(base::StrCat("URL names no socket: ", url));
    out.socket_path = std::string(rest);
    out.scheme = out.scheme == "unixs" ? "https" : "http";
    out.host = std::string(rest.substr(0, rest.find_first_of(":/")));
    if (out.host.empty()) out.host = "localhost";  // an absolute path
    out.port = "0";
    return out;
  }
  if (out.scheme != "http" && out.scheme != "https") {
    return absl::UnimplementedError(base::StrCat("URL scheme is not http, https, unix or unixs: ", url));
  }
  if (parts.host.empty() || parts.flaw == base::UrlParts::Flaw::kBrackets)
    return absl::InvalidArgumentError(base::StrCat("URL has no host: ", url));
  if (parts.user)
    return absl::InvalidArgumentError(base::StrCat("URL of ", parts.host, " must not have a user"));
  if (parts.flaw != base::UrlParts::Flaw::kNone)
    return absl::InvalidArgumentError(base::StrCat("URL has a bad port: ", url));
  out.host = DecodeZone(parts.host);
  out.port = std::to_string(parts.port.value_or(out.Secure() ? 443 : 80));
  return out;
}

}  // namespace kvd::net
