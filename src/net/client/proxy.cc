#include "net/client/proxy.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "net/http/http_wire.h"
#include "net/ip_address.h"

namespace kvd::net {
namespace {

// 4 or 16 bytes; none if `text` is no address. An IPv4 address in IPv6 form has 4.
std::vector<unsigned char> AddressBytes(const std::string& text) {
  const std::optional<IpAddress> address = ParseIpAddress(text);
  if (!address) return {};
  const auto bytes = [](const auto& array) { return std::vector<unsigned char>(array.begin(), array.end()); };
  return address->is_v4() ? bytes(address->to_v4().to_bytes()) : bytes(address->to_v6().to_bytes());
}

// `entry` is one of NO_PROXY, in lower case.
bool Exempts(std::string entry, const HttpUrl& server) {
  if (entry == "*" || IsInNetwork(server.host, entry)) return true;
  if (IsIpAddress(entry)) return false;  // its last group is no port
  if (const size_t colon = entry.rfind(':'); colon != std::string::npos && !entry.ends_with(']')) {
    if (colon + 1 < entry.size() && entry.substr(colon + 1) != server.port) return false;
    entry.resize(colon);
  }
  if (entry.starts_with('[') && entry.ends_with(']')) entry = entry.substr(1, entry.size() - 2);
  if (IsIpAddress(server.host)) return IsInNetwork(server.host, entry);
  if (entry.starts_with("*.")) entry.erase(0, 1);
  if (entry.empty()) return false;
  const std::string host = absl::AsciiStrToLower(server.host);
  return entry.starts_with('.') ? host.ends_with(entry) : host == entry || host.ends_with("." + entry);
}

absl::StatusOr<HttpProxy> ParseProxy(std::string_view text, std::string_view variable, ProxyKinds kinds) {
  const auto wrong = [&](std::string_view why) {
    return absl::InvalidArgumentError(base::StrCat(variable, " ", why));
  };
  HttpProxy proxy;
  if (const size_t end = text.find("://"); end != std::string_view::npos) {
    const std::string scheme = absl::AsciiStrToLower(base::ToAbsl(text.substr(0, end)));
    const bool takes_socks = kinds == ProxyKinds::kHttpAndSocks;
    proxy.socks = takes_socks && (scheme == "socks5" || scheme == "socks5h");
    if (scheme != "http" && !proxy.socks) {
      return wrong(base::StrCat("must be an http:// ", takes_socks ? "or socks5:// " : "",
                                "URL; NO_PROXY can exempt the server"));
    }
    text.remove_prefix(end + 3);
  }
  if (const size_t at = text.rfind('@'); at != std::string_view::npos) {
    const std::string_view login = text.substr(0, at);
    const size_t colon = std::min(login.find(':'), login.size());
    if (!PercentDecode(login.substr(0, colon), &proxy.user) ||
        !PercentDecode(login.substr(std::min(colon + 1, login.size())), &proxy.password)) {
      return wrong("has a wrong escape in its user or password");
    }
    proxy.authorization =
        base::StrCat("Basic ", absl::Base64Escape(base::StrCat(proxy.user, ":", proxy.password)));
    text.remove_prefix(at + 1);
  }
  absl::StatusOr<HttpUrl> url = ParseHttpUrl(base::StrCat("http://", text));
  if (!url.ok()) return wrong("is no URL like http://HOST:PORT");
  proxy.url = *std::move(url);
  if (proxy.socks && !base::UrlParts(text).port) proxy.url.port = "1080";
  return proxy;
}

}  // namespace

bool IsIpAddress(const std::string& host) {
  return !AddressBytes(host).empty();
}

bool IsLoopbackHost(const std::string& host) {
  return absl::EqualsIgnoreCase(host, "localhost") || IsInNetwork(host, "127.0.0.0/8") ||
         IsInNetwork(host, "::1");
}

bool IsInNetwork(const std::string& host, const std::string& network) {
  const size_t slash = network.find('/');
  const std::vector<unsigned char> address = AddressBytes(host);
  const std::vector<unsigned char> first = AddressBytes(network.substr(0, slash));
  if (address.empty() || address.size() != first.size()) return false;
  size_t bits = 8 * first.size();
  if (slash != std::string::npos &&
      (!absl::SimpleAtoi(network.substr(slash + 1), &bits) || bits > 8 * first.size())) {
    return false;
  }
  for (size_t bit = 0; bit < bits; ++bit) {
    if (((address[bit / 8] ^ first[bit / 8]) & (0x80 >> (bit % 8))) != 0) return false;
  }
  return true;
}

absl::StatusOr<std::optional<HttpProxy>> ProxyFor(const HttpUrl& server, const ProxySettings& settings,
                                                  ProxyKinds kinds) {
  const std::string& text = server.Secure() ? settings.https_proxy : settings.http_proxy;
  const std::vector<std::string> exempt =
      absl::StrSplit(absl::AsciiStrToLower(settings.no_proxy), absl::ByAnyChar(", \t"), absl::SkipEmpty());
  const bool direct = text.empty() || !server.socket_path.empty() || IsLoopbackHost(server.host) ||
                      std::any_of(exempt.begin(), exempt.end(),
                                  [&](const std::string& entry) { return Exempts(entry, server); });
  if (direct) return std::optional<HttpProxy>();
  absl::StatusOr<HttpProxy> proxy = ParseProxy(text, server.Secure() ? "HTTPS_PROXY" : "HTTP_PROXY", kinds);
  if (!proxy.ok()) return proxy.status();
  return std::optional<HttpProxy>(*std::move(proxy));
}

}  // namespace kvd::net
