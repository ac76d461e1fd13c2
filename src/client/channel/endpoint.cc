#include "client/channel/endpoint.h"

#include <sys/un.h>

#include <algorithm>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/strings.h"

namespace kvd::channel {
namespace {

constexpr uint32_t kHighestPort = 65535;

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

// Takes HOST or [HOST%ZONE] off the front of `text`. In a URL the percent sign is written as %25.
absl::Status ConsumeHost(absl::string_view* text, bool in_url, Endpoint* endpoint) {
  if (!absl::ConsumePrefix(text, "[")) {
    if (std::count(text->begin(), text->end(), ':') > 1) {
      return absl::InvalidArgumentError("too many colons; an IPv6 address needs brackets, as in [::1]:2379");
    }
    endpoint->host = std::string(text->substr(0, text->find(':')));
    text->remove_prefix(endpoint->host.size());
    return absl::OkStatus();
  }
  const size_t close = text->find(']');
  if (close == absl::string_view::npos) return absl::InvalidArgumentError("the address lacks its ]");
  const absl::string_view inside = text->substr(0, close);
  text->remove_prefix(close + 1);
  const size_t percent = inside.find('%');
  endpoint->host = std::string(inside.substr(0, percent));
  if (percent == absl::string_view::npos) return absl::OkStatus();
  absl::string_view zone = inside.substr(percent + 1);
  if (in_url && zone.size() > 2) absl::ConsumePrefix(&zone, "25");
  endpoint->zone = std::string(zone);
  return absl::OkStatus();
}

absl::StatusOr<Endpoint> TcpEndpoint(absl::string_view text, Endpoint::Tls tls) {
  text = text.substr(0, text.find_first_of("/?#"));
  text.remove_prefix(text.rfind('@') + 1);  // a user's name, which etcd's clients ignore
  if (std::any_of(text.begin(), text.end(), [](unsigned char c) { return c <= ' '; })) {
    return absl::InvalidArgumentError("it contains a blank; separate endpoints with commas");
  }
  if (text.empty()) return absl::InvalidArgumentError("the host is missing");
  Endpoint endpoint;
  endpoint.tls = tls;
  if (absl::Status status = ConsumeHost(&text, tls != Endpoint::Tls::kAsConfigured, &endpoint);
      !status.ok()) {
    return status;
  }
  if (endpoint.host.empty()) endpoint.host = "localhost";
  endpoint.has_port = !text.empty();
  uint32_t port = tls == Endpoint::Tls::kNever ? 80 : 443;
  if (endpoint.has_port &&
      (!absl::ConsumePrefix(&text, ":") || !absl::SimpleAtoi(text, &port) || port > kHighestPort)) {
    return absl::InvalidArgumentError("the port is not a number up to 65535");
  }
  endpoint.port = std::to_string(port);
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
  const size_t end = rest.find("://");
  if (end == absl::string_view::npos) return TcpEndpoint(rest, Endpoint::Tls::kAsConfigured);
  const std::string scheme = absl::AsciiStrToLower(rest.substr(0, end));
  if (scheme != "http" && scheme != "https") {
    return absl::InvalidArgumentError("the scheme is not http, https, unix or unixs");
  }
  return TcpEndpoint(rest.substr(end + 3),
                     scheme == "https" ? Endpoint::Tls::kAlways : Endpoint::Tls::kNever);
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
