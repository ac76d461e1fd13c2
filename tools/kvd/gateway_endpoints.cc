#include "gateway_endpoints.h"

#include <algorithm>
#include <boost/asio/ip/udp.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "net/client/dial.h"
#include "net/dns/dns_client.h"
#include "net/dns/host_lookup.h"
#include "net/tls/tls_context.h"

namespace kvd::proxy {
namespace {

namespace ip = boost::asio::ip;

constexpr base::Nanos kValidationTimeout = std::chrono::seconds(5);

absl::StatusOr<std::vector<ip::address>> AddressesOf(const std::string& host) {
  const net::HostLookup::Result texts =
      net::AwaitAddresses(host.empty() ? "0.0.0.0" : host, /*interrupt_fd=*/-1);
  if (!texts.ok()) {
    return absl::InvalidArgumentError(
        base::StrCat("failed to resolve ", host, ": ", texts.status().message()));
  }
  std::vector<ip::address> addresses;
  boost::system::error_code error;
  for (const std::string& text : *texts) addresses.push_back(ip::make_address(text, error));
  return addresses;
}

// Only an address of this machine can be bound.
bool IsOfThisMachine(const ip::address& address) {
  boost::asio::io_context io;
  ip::udp::socket probe(io);
  const ip::udp::endpoint any_port(address, 0);
  boost::system::error_code error;
  probe.open(any_port.protocol(), error);
  if (!error) probe.bind(any_port, error);
  return !error;
}

// Without `tls` it only connects.
absl::Status TryToConnect(const Endpoint& endpoint, const std::shared_ptr<const net::TlsContext>& tls) {
  boost::asio::io_context io;
  std::optional<absl::Status> result;
  const auto dial =
      net::Dial::Start(io, endpoint.Url(tls == nullptr ? "http" : "https"), {tls}, kValidationTimeout,
                       [&result](const absl::StatusOr<net::Socket>& socket) { result = socket.status(); });
  while (!result && io.run_one() > 0) {
  }
  return result.value_or(absl::UnavailableError("no result"));
}

// A connection passes if it succeeds with one of the contexts. A null context stands for no handshake.
absl::StatusOr<std::vector<std::shared_ptr<const net::TlsContext>>> ValidationContexts(
    const Discovery& discovery) {
  std::vector<std::shared_ptr<const net::TlsContext>> contexts;
  if (discovery.insecure || discovery.trusted_ca_file.empty()) return decltype(contexts){nullptr};
  for (const std::string& name : {discovery.domain, std::string()}) {
    net::TlsOptions options;
    options.trusted_ca_file = discovery.trusted_ca_file;
    options.server_name = name;
    auto context = net::TlsContext::Create(std::move(options));
    if (!context.ok()) return context.status();
    contexts.push_back(*std::move(context));
  }
  return contexts;
}

absl::Status Validate(const Endpoint& endpoint, bool has_tls,
                      const std::vector<std::shared_ptr<const net::TlsContext>>& contexts) {
  absl::Status status = absl::InvalidArgumentError("it has no TLS, and --insecure-discovery is not set");
  for (size_t i = 0; has_tls && i < contexts.size() && !status.ok(); ++i)
    status = TryToConnect(endpoint, contexts[i]);
  return status;
}

}  // namespace

std::string Endpoint::Address() const {
  return host.find(':') == std::string::npos ? base::StrCat(host, ":", port)
                                             : base::StrCat("[", host, "]:", port);
}

net::HttpUrl Endpoint::Url(std::string scheme) const {
  net::HttpUrl url;
  url.scheme = std::move(scheme);
  url.host = host;
  url.port = base::StrCat(port);
  return url;
}

absl::StatusOr<Endpoint> ParseEndpoint(std::string_view text) {
  const base::UrlParts url(text);
  if (!url.port) {
    return absl::InvalidArgumentError(base::StrCat("\"", text, "\" is not host:port"));
  }
  return Endpoint{.host = net::DecodeZone(url.host), .port = *url.port};
}

absl::Status CheckEndpoint(const Endpoint& endpoint, const Endpoint& own) {
  if (endpoint.host.empty() || endpoint.port == 0) {
    return absl::InvalidArgumentError(
        base::StrCat("the endpoint ", endpoint.Address(), " needs a host and a port"));
  }
  const absl::StatusOr<std::vector<ip::address>> targets = AddressesOf(endpoint.host);
  if (!targets.ok() || endpoint.port != own.port) return targets.status();
  const absl::StatusOr<std::vector<ip::address>> listening = AddressesOf(own.host);
  if (!listening.ok()) return listening.status();
  const auto is_own = [&listening](const ip::address& target) {
    return std::any_of(listening->begin(), listening->end(), [&target](const ip::address& address) {
      if (address.is_unspecified()) return IsOfThisMachine(target);
      return target == address || (target.is_unspecified() && address.is_loopback());
    });
  };
  if (std::none_of(targets->begin(), targets->end(), is_own)) return absl::OkStatus();
  return absl::InvalidArgumentError(base::StrCat("SRV or endpoint (", endpoint.Address(),
                                                 ") should not resolve to the gateway listen addr (",
                                                 own.Address(), ")"));
}

absl::StatusOr<std::vector<Endpoint>> DiscoverEndpoints(const Discovery& discovery) {
  const auto contexts = ValidationContexts(discovery);
  if (!contexts.ok()) return contexts.status();
  const auto dns = net::DnsClient::Create({.servers = discovery.dns_servers});
  if (!dns.ok()) return dns.status();
  std::vector<Endpoint> usable;
  std::vector<std::string> found;
  std::string errors;
  for (const bool has_tls : {true, false}) {
    const auto records = (*dns)->Services(base::StrCat("_etcd-client", has_tls ? "-ssl" : "",
                                                       discovery.service_name.empty() ? "" : "-",
                                                       discovery.service_name, "._tcp.", discovery.domain));
    if (!records.ok()) {
      base::StrAppend(&errors, errors.empty() ? "" : " and ", records.status().message());
      continue;
    }
    for (const net::SrvRecord& record : *records) {
      Endpoint endpoint{record.target, record.port, record.priority, record.weight};
      found.push_back(base::StrCat(has_tls ? "https://" : "http://", endpoint.Address()));
      const absl::Status valid =
          discovery.insecure ? absl::OkStatus() : Validate(endpoint, has_tls, *contexts);
      if (valid.ok()) {
        usable.push_back(std::move(endpoint));
      } else {
        KVD_LOG(kWarn, "failed to validate a discovered endpoint", {"endpoint", found.back()},
                {"error", valid});
      }
    }
  }
  if (found.empty()) return absl::NotFoundError(base::StrCat("dns lookup errors: ", errors));
  KVD_LOG(kInfo, "discovered cluster from SRV", {"srv-server", discovery.domain}, {"endpoints", found});
  return usable;
}

}  // namespace kvd::proxy
