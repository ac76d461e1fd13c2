#include "server/config/own_place.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "base/strings.h"
#include "net/dns/host_lookup.h"
#include "server/config/url.h"

namespace kvd::server {
namespace {

std::string NumericHost(const sockaddr* address) {
  char text[NI_MAXHOST];
  const bool is_ip = address != nullptr && (address->sa_family == AF_INET || address->sa_family == AF_INET6);
  return is_ip && getnameinfo(address, sizeof(sockaddr_in6), text, sizeof text, nullptr, 0, NI_NUMERICHOST) ==
                      0
             ? text
             : "";
}

// Debian gives the name of a machine the address 127.0.1.1.
bool IsOwnAddress(const std::string& address) {
  bool found = address.starts_with("127.");
  ifaddrs* all = nullptr;
  if (getifaddrs(&all) != 0) return found;
  for (const ifaddrs* one = all; one != nullptr; one = one->ifa_next)
    found |= NumericHost(one->ifa_addr) == address;
  freeifaddrs(all);
  return found;
}

// Sends nothing. Empty if there is no route.
std::string SourceFor(const std::string& address) {
  addrinfo* target = nullptr;
  if (getaddrinfo(address.c_str(), "2380", nullptr, &target) != 0) return "";
  sockaddr_storage source{};
  socklen_t size = sizeof source;
  const int probe = socket(target->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (connect(probe, target->ai_addr, target->ai_addrlen) == 0)
    getsockname(probe, reinterpret_cast<sockaddr*>(&source), &size);
  close(probe);
  freeaddrinfo(target);
  return NumericHost(reinterpret_cast<sockaddr*>(&source));
}

// The address of a name may change, and one behind NAT cannot be bound.
Place PlaceAt(const std::string& name, const ClusterFile::Address& at) {
  return {name, at, IsOwnAddress(at.host) ? at.host : "0.0.0.0"};
}

absl::StatusOr<Place> FurtherPlace(const ClusterFile::Members& stored, const ClusterFile::Members& listed,
                                   const std::string& name) {
  absl::Status resolved;
  for (const ClusterFile::Members* members : {&stored, &listed}) {
    for (const auto& [other, at] : *members) {
      const net::HostLookup::Result addresses = net::AwaitAddresses(at.host, /*interrupt_fd=*/-1);
      resolved.Update(addresses.status());
      for (const std::string& address : addresses.value_or(std::vector<std::string>())) {
        const std::string source = SourceFor(address);
        if (!source.empty()) return PlaceAt(name.empty() ? source : name, {source, at.port});
      }
    }
  }
  return absl::InvalidArgumentError(base::StrCat(
      "this machine has no route to a member of the cluster file", resolved.ok() ? "" : ": ",
      resolved.message(), "; `kvutl cluster-file` on a member prints a file with the current addresses"));
}

}  // namespace

ClusterFile::Members AddressesOf(const std::vector<Member>& members) {
  ClusterFile::Members addresses;
  for (const Member& member : members) {
    for (const Url& url : ParseUrls(member.peer_urls).value_or(Urls())) {
      if (url.scheme != "https" || !member.IsStarted()) continue;
      addresses[addresses.contains(member.name) ? url.Hostname() : member.name] = {url.Hostname(),
                                                                                   url.Port() - 1};
      break;
    }
  }
  return addresses;
}

ClusterFile::Members AddressesOfVoters(std::vector<Member> members) {
  std::erase_if(members, [](const Member& member) { return member.is_learner; });
  return AddressesOf(members);
}

absl::StatusOr<Place> FindLocalEntry(const ClusterFile::Members& members) {
  std::set<std::string> local;
  absl::Status resolved;
  for (const auto& [name, at] : members) {
    const net::HostLookup::Result addresses = net::AwaitAddresses(at.host, /*interrupt_fd=*/-1);
    resolved.Update(addresses.status());
    if (addresses.ok() && std::ranges::any_of(*addresses, IsOwnAddress)) local.insert(name);
  }
  if (local.size() == 1) return PlaceAt(*local.begin(), members.at(*local.begin()));
  if (!local.empty())
    return absl::InvalidArgumentError(
        "several members of the cluster file have an address of this machine; choose one with --name");
  return resolved.ok() ? absl::NotFoundError("no member has an address of this machine")
                       : absl::UnavailableError(resolved.message());
}

absl::StatusOr<Place> FindOwnPlace(const ClusterFile::Members& stored, const ClusterFile::Members& listed,
                                   const std::string& name) {
  if (!name.empty()) {
    const auto in_data = stored.find(name), in_file = listed.find(name);
    // The file has the new address of a machine that has moved.
    if (in_file != listed.end() &&
        (in_data == stored.end() || in_data->second == in_file->second || FindLocalEntry({*in_file}).ok()))
      return PlaceAt(name, in_file->second);
    return in_data != stored.end() ? PlaceAt(name, in_data->second) : FurtherPlace(stored, listed, name);
  }
  absl::StatusOr<Place> in_data = FindLocalEntry(stored);
  if (in_data.ok() || absl::IsInvalidArgument(in_data.status())) return in_data;
  absl::StatusOr<Place> in_file = FindLocalEntry(listed);
  if (in_file.ok() || absl::IsInvalidArgument(in_file.status())) return in_file;
  if (absl::IsUnavailable(in_data.status()))
    return absl::InvalidArgumentError(
        base::StrCat("cannot tell which member this machine is: ", in_data.status().message(),
                     "; choose the member with --name"));
  // An unknown name in the file is usually that of a lost machine. bootstrap/cluster_wait.cc checks this guess.
  return FurtherPlace(stored, listed, name);
}

}  // namespace kvd::server
