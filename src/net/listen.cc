#include "net/listen.h"

#include <sys/socket.h>

#include <algorithm>
#include <boost/asio/ip/v6_only.hpp>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/child_processes.h"
#include "net/dns/host_lookup.h"
#include "net/ip_address.h"

namespace kvd::net {
namespace {

using ListenEndpoint = boost::asio::ip::tcp::endpoint;

absl::StatusOr<IpAddress> AddressToListenOn(std::string_view host) {
  if (host.empty()) return IpAddress();
  const std::string text = DecodeZone(host);
  if (const auto address = ParseIpAddress(text)) return *address;
  const HostLookup::Result found = AwaitAddresses(text, /*interrupt_fd=*/-1);
  if (!found.ok()) return absl::InvalidArgumentError(found.status().message());
  const std::vector<IpAddress> addresses = ParseIpAddresses(*found);
  if (addresses.empty()) return absl::InvalidArgumentError(base::StrCat("cannot resolve ", host));
  const auto v4 =
      std::find_if(addresses.begin(), addresses.end(), [](const IpAddress& one) { return one.is_v4(); });
  return v4 != addresses.end() ? *v4 : addresses.front();
}

boost::system::error_code BindAndListen(boost::asio::ip::tcp::acceptor& acceptor,
                                        const ListenEndpoint& endpoint, bool v6_only, bool reuse_port) {
  using ReusePort = boost::asio::detail::socket_option::boolean<SOL_SOCKET, SO_REUSEPORT>;
  boost::system::error_code error, ignored;
  acceptor.open(endpoint.protocol(), error);
  CloseOnExec(acceptor);
  if (!error) acceptor.set_option(boost::asio::socket_base::reuse_address(true), error);
  if (!error && reuse_port) acceptor.set_option(ReusePort(true), error);
  // The default is that of the machine: net.ipv6.bindv6only.
  if (!error && endpoint.address().is_v6()) acceptor.set_option(boost::asio::ip::v6_only(v6_only), error);
  if (!error) acceptor.bind(endpoint, error);
  if (!error) acceptor.listen(kListenBacklog, error);
  if (error) acceptor.close(ignored);
  return error;
}

boost::system::error_code ListenEverywhere(boost::asio::ip::tcp::acceptor& acceptor, const IpAddress& named,
                                           uint16_t port, bool reuse_port) {
  const boost::system::error_code both =
      BindAndListen(acceptor, {boost::asio::ip::tcp::v6(), port}, /*v6_only=*/false, reuse_port);
  const bool in_use = both == boost::asio::error::address_in_use;
  if (!both || (in_use && named.is_v6())) return both;
  const boost::system::error_code v4 =
      BindAndListen(acceptor, {boost::asio::ip::tcp::v4(), port}, false, reuse_port);
  if (!v4 && in_use) {
    KVD_LOG(kWarn, "another socket has this port for IPv6; listening on IPv4 only", {"port", port});
  }
  return v4;
}

}  // namespace

absl::Status ListenTcp(boost::asio::ip::tcp::acceptor& acceptor, std::string_view host, uint16_t port,
                       const ListenPolicy& policy) {
  const absl::StatusOr<IpAddress> address = AddressToListenOn(host);
  if (!address.ok()) return address.status();
  const bool split = std::count(policy.split_ports.begin(), policy.split_ports.end(), port) != 0;
  const boost::system::error_code error =
      address->is_unspecified() && !split
          ? ListenEverywhere(acceptor, *address, port, policy.reuse_port)
          : BindAndListen(acceptor, {*address, port}, /*v6_only=*/true, policy.reuse_port);
  if (!error) return absl::OkStatus();
  return error == boost::asio::error::address_in_use ? absl::AlreadyExistsError(error.message())
                                                     : absl::UnavailableError(error.message());
}

}  // namespace kvd::net
