#include "client/channel/endpoint.h"

#include <sys/un.h>

#include <algorithm>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/strings.h"
#include "base/url_parts.h"

namespace kvd::channel {
namespace {

absl::StatusOr<Endpoint> SocketEndpoint(absl::string_view path, Endpoint::Tls tls) {
  if (path.empty()) return absl::InvalidArgumentError("the path of the socket is missing");
  if (path.size() >= sizeof(sockaddr_un::sun_path)) {
    return absl::InvalidArgumentError("the path of the socket is too long");
  }
  Endpoint endpoint;
  endpoint.tls = tls;
  endpoint.socket_path = std::string(path);
  const absl::string_view file = path.substr(path.rfind('/') + 1);
  endpoint.host = std::string(file.substr(0, file.find(':')));
  return endpoint;
}

// etcd's clients ignore a user and a path.
absl::StatusOr<Endpoint> TcpEndpoint(const base::UrlParts& url, Endpoint::Tls tls) {
  using Flaw = base::UrlParts::Flaw;
  if (std::any_of(url.authority.begin(), url.authority.end(), [](unsigned char c) { return c <= ' '; }))
    return absl::InvalidArgumentError("it contains a blank; separate endpoints with commas");
  if (url.flaw == Flaw::kColons)
    return absl::InvalidArgumentError("too many colons; an IPv6 address needs brackets, as in [::1]:2379");
  if (url.flaw == Flaw::kBrackets || url.host.find_first_of("[]") != std::string_view::npos)
    return absl::InvalidArgumentError("the address lacks its ]");
  if (url.flaw == Flaw::kPort) return absl::InvalidArgumentError("the port is not a number up to 65535");
  if ((url.host.empty() && !url.port) || url.host.starts_with('%'))
    return absl::InvalidArgumentError("the host is missing");
  Endpoint endpoint;
  endpoint.tls = tls;
  const size_t percent = url.host.find('%');
  endpoint.host = url.host.empty() ? "localhost" : url.host.substr(0, percent);
  if (percent != std::string_view::npos) endpoint.zone = url.host.substr(percent + 1);
  // In a URL the percent sign is written as %25.
  if (!url.scheme.empty() && endpoint.zone.size() > 2 && endpoint.zone.starts_with("25"))
    endpoint.zone.erase(0, 2);
  endpoint.has_port = url.port.has_value();
  endpoint.port = std::to_string(url.port.value_or(tls == Endpoint::Tls::kNever ? 80 : 443));
  return endpoint;
}

}  // namespace

std::string Endpoint::Authority() const {
  if (!socket_path.empty()) return "localhost";
  return host.find(':') == std::string::npos ? base::StrCat(host, ":", port)
                                             : base::StrCat("[", host, "]:", port);
}

std::string Endpoint::AuthorityWithZone() const {
  return zone.empty() ? Authority() : base::StrCat("[", host, "%25", zone, "]:", port);
}

absl::StatusOr<Endpoint> ParseEndpoint(std::string_view text) {
  absl::string_view rest = absl::StripAsciiWhitespace(base::ToAbsl(text));
  const bool secure_socket = absl::ConsumePrefix(&rest, "unixs:");
  if (secure_socket || absl::ConsumePrefix(&rest, "unix:")) {
    absl::ConsumePrefix(&rest, "//");
    return SocketEndpoint(rest, secure_socket ? Endpoint::Tls::kAlways : Endpoint::Tls::kAsConfigured);
  }
  // gRPC's own spellings.
  if (absl::ConsumePrefix(&rest, "unix-abstract:")) {
    return SocketEndpoint(base::StrCat("@", rest), Endpoint::Tls::kAsConfigured);
  }
  for (const absl::string_view prefix : {"dns:///", "dns:", "ipv4:", "ipv6:"}) {
    if (rest.find(':', prefix.size()) != absl::string_view::npos) absl::ConsumePrefix(&rest, prefix);
  }
  const base::UrlParts url(base::FromAbsl(rest));
  if (url.scheme.empty()) return TcpEndpoint(url, Endpoint::Tls::kAsConfigured);
  const std::string scheme = absl::AsciiStrToLower(base::ToAbsl(url.scheme));
  if (scheme != "http" && scheme != "https") {
    return absl::InvalidArgumentError("the scheme is not http, https, unix or unixs");
  }
  return TcpEndpoint(url, scheme == "https" ? Endpoint::Tls::kAlways : Endpoint::Tls::kNever);
}

std::vector<std::string> SplitEndpoints(const std::vector<std::string>& items) {
  std::vector<std::string> endpoints;
  for (const std::string& item : items) {
    for (const absl::string_view part : absl::StrSplit(item, ',', absl::SkipWhitespace())) {
      endpoints.emplace_back(absl::StripAsciiWhitespace(part));
    }
  }
  return endpoints;
}

}  // namespace kvd::channel
