#include "client/channel/addresses.h"

#include <netdb.h>
#include <poll.h>
#include <sys/un.h>

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "net/client/proxy.h"

namespace kvd::channel {
namespace {

Address SocketAddress(const std::string& path) {
  const bool abstract = path.starts_with('@');
  sockaddr_un local = {};
  local.sun_family = AF_UNIX;
  path.copy(local.sun_path, sizeof(local.sun_path) - 1);
  if (abstract) local.sun_path[0] = '\0';
  Address address;
  std::memcpy(&address.socket, &local, sizeof(local));
  address.size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  address.target = abstract ? "unix-abstract:" : "unix:";
  for (const unsigned char c : path.substr(abstract ? 1 : 0)) {
    absl::StrAppendFormat(&address.target, "%%%02X", c);  // the target is a URI
  }
  return address;
}

absl::StatusOr<Address> TcpAddress(const std::string& ip, const std::string& port) {
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
  addrinfo* parsed = nullptr;
  if (getaddrinfo(ip.c_str(), port.c_str(), &hints, &parsed) != 0) {
    return absl::NotFoundError(base::StrCat("the network interface of ", ip, " was not found"));
  }
  Address address;
  std::memcpy(&address.socket, parsed->ai_addr, parsed->ai_addrlen);
  address.size = parsed->ai_addrlen;
  freeaddrinfo(parsed);
  address.target = address.socket.ss_family == AF_INET
                       ? base::StrCat("ipv4:", ip, ":", port)
                       : base::StrCat("ipv6:[", absl::StrReplaceAll(ip, {{"%", "%25"}}), "]:", port);
  return address;
}

// A family that has no route then delays the other one only once.
void AlternateFamilies(std::vector<Address>& addresses) {
  for (auto next = addresses.begin() + 1; next != addresses.end(); ++next) {
    const auto other = std::find_if(next, addresses.end(), [&next](const Address& address) {
      return address.socket.ss_family != (next - 1)->socket.ss_family;
    });
    if (other == addresses.end()) return;
    std::rotate(next, other, other + 1);
  }
}

}  // namespace

AddressLookup::AddressLookup(Endpoint endpoint) : endpoint_(std::move(endpoint)), names_(nullptr) {
  if (!endpoint_.socket_path.empty() || net::IsIpAddress(endpoint_.host)) return;
  names_ = net::HostLookup::Start(net::HostLookup::Kind::kAddressesOfName, endpoint_.host,
                                  net::NameOrigin::kSettings);
  if (names_.ok() && (*names_)->has_earlier_result()) {
    use_earlier_result_ = base::SteadyNow() + absl::FromChrono(net::HostLookup::kPatience);
  }
}

bool AddressLookup::Wait(absl::Time deadline) const {
  if (!names_.ok() || *names_ == nullptr) return true;
  const absl::Duration left = std::min(deadline, use_earlier_result_) - base::SteadyNow();
  const timespec limit = absl::ToTimespec(std::max(left, absl::ZeroDuration()));
  pollfd ended = {.fd = (*names_)->fd(), .events = POLLIN, .revents = 0};
  return ppoll(&ended, 1, &limit, nullptr) > 0 || base::SteadyNow() >= use_earlier_result_;
}

Addresses AddressLookup::Get() const {
  if (!endpoint_.socket_path.empty()) return std::vector<Address>{SocketAddress(endpoint_.socket_path)};
  if (!names_.ok()) return names_.status();
  const std::string literal = endpoint_.zone.empty() ? endpoint_.host : endpoint_.host + "%" + endpoint_.zone;
  const net::HostLookup::Result found =
      *names_ == nullptr ? std::vector<std::string>{literal} : (*names_)->Get();
  if (!found.ok()) return found.status();
  std::vector<Address> addresses;
  for (const std::string& ip : *found) {
    absl::StatusOr<Address> address = TcpAddress(ip, endpoint_.port);
    if (!address.ok()) return address.status();
    addresses.push_back(*std::move(address));
  }
  AlternateFamilies(addresses);
  return addresses;
}

}  // namespace kvd::channel
