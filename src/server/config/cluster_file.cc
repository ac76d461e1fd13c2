#include "server/config/cluster_file.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/time/time.h"
#include "base/json_text.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "net/dns/host_lookup.h"
#include "server/config/config.h"
#include "server/config/input_text.h"
#include "server/config/yaml_tree.h"

namespace kvd::server {
namespace {

absl::Status WrongFile(const auto&... parts) {
  return absl::InvalidArgumentError(base::StrCat(parts...));
}

bool IsWord(std::string_view text, std::string_view signs) {
  return !text.empty() && std::ranges::all_of(text, [signs](char c) {
    return absl::ascii_isalnum(c) || signs.find(c) != std::string_view::npos;
  });
}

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

absl::Status TakeEntry(const std::string& key, const YamlNode& value, ClusterFile& file) {
  if (key == "token") {
    file.token = value.text;
  } else if (key == "peer-ca" || key == "client-ca") {
    (key == "peer-ca" ? file.peer_ca : file.client_ca).pem = value.text;
  } else if (key == "certificate-lifetime") {
    absl::Duration lifetime;
    if (!absl::ParseDuration(value.text, &lifetime) || lifetime < absl::Seconds(10) ||
        lifetime > absl::Hours(876'000))
      return WrongFile("certificate-lifetime must be a duration from 10s to 876000h");
    file.peer_ca.lifetime = file.client_ca.lifetime = absl::ToChronoSeconds(lifetime);
  } else if (key == "members" || key == "settings") {
    if (value.kind != YamlNode::Kind::kMap && value.kind != YamlNode::Kind::kNull)
      return WrongFile(key, " needs indented lines of NAME: VALUE");
    for (const auto& [name, entry] : value.entries) {
      if (entry.value->kind != YamlNode::Kind::kScalar) return WrongFile(Quoted(name), " needs one value");
      if (key == "settings") {
        file.settings[name] = entry.value->text;
      } else if (absl::Status added = file.AddFounder(name, entry.value->text); !added.ok()) {
        return added;
      }
    }
  } else if (key != "format") {
    return WrongFile("unknown key; flags of kvd belong below settings");
  }
  return absl::OkStatus();
}

absl::Status ParseClusterFile(const std::string& text, ClusterFile& file) {
  const absl::StatusOr<YamlFile> yaml = ParseYaml(text);
  if (!yaml.ok()) return yaml.status();
  if (yaml->documents.empty() || !yaml->documents[0]->entries.contains("format"))
    return WrongFile("it is empty, or not from `kvutl init`");
  if (!yaml->remarks.empty()) return WrongFile(yaml->remarks[0]);
  if (yaml->rest_line != 0) return WrongFile("a second document begins at line ", yaml->rest_line);
  const auto& entries = yaml->documents[0]->entries;
  if (entries.at("format").value->text != "1") return WrongFile("this version reads only format 1");
  for (const auto& [key, entry] : entries) {
    if (const absl::Status taken = TakeEntry(key, *entry.value, file); !taken.ok())
      return WrongFile("line ", entry.line, ": ", taken.message());
  }
  for (const auto& [key, is_missing] :
       {std::pair("token", file.token.empty()), std::pair("members", file.founders.empty()),
        std::pair("peer-ca", file.peer_ca.pem.empty()), std::pair("client-ca", file.client_ca.pem.empty())}) {
    if (is_missing) return WrongFile("it has no ", key, ", and may be cut off");
  }
  for (const net::Issuer* ca : {&file.peer_ca, &file.client_ca}) {
    if (const absl::Status usable = ca->Issue().status(); !usable.ok())
      return WrongFile("it is damaged or cut off: ", usable.message());
  }
  return file.peer_ca.Cas() == file.client_ca.Cas() ? WrongFile("peer-ca and client-ca must differ")
                                                    : absl::OkStatus();
}

}  // namespace

std::string ClusterFile::Address::ClientUrl() const {
  return base::StrCat("https://", host.find(':') == std::string::npos ? host : "[" + host + "]", ":", port);
}

absl::Status ClusterFile::AddFounder(const std::string& name, const std::string& address) {
  if (!IsWord(name, "-_."))
    return WrongFile("the name ", Quoted(name), " may have only letters, digits, -, _ and .");
  const std::string bracketed =
      base::UrlParts(address).flaw == base::UrlParts::Flaw::kColons ? "[" + address + "]" : address;
  const base::UrlParts parts(bracketed);
  const Address found{std::string(parts.host), parts.port.value_or(Address().port)};
  if (parts.authority != bracketed || parts.user || parts.flaw != base::UrlParts::Flaw::kNone ||
      !IsWord(parts.host, "-.:") || parts.host.find_first_not_of("0.:") == std::string_view::npos ||
      found.port == 0 || found.port == UINT16_MAX)
    return WrongFile("the address of ", name, " must be HOST or HOST:PORT, not ", Quoted(address));
  for (const auto& [other, at] : founders) {
    if (other == name) return WrongFile("two members have the name ", name);
    if (at.host == found.host && std::abs(at.port - found.port) < 2)
      return WrongFile(other, " and ", name, " have the same address");
  }
  founders[name] = found;
  return absl::OkStatus();
}

absl::StatusOr<ClusterFile> ClusterFile::Read(const std::string& path) {
  struct stat facts {};
  if (stat(path.c_str(), &facts) != 0) return absl::ErrnoToStatus(errno, "the cluster file " + path);
  ClusterFile file;
  file.peer_ca = {"peer-ca", "", "kvd member"};
  file.client_ca = {"client-ca", "", "kvd member"};
  const absl::StatusOr<std::string> text = SystemHostAccess().read_file(path);
  absl::Status read = text.ok() ? ParseClusterFile(*text, file) : text.status();
  if (read.ok() && (facts.st_mode & (S_IROTH | S_IWOTH)) != 0)
    read = WrongFile("it has the keys of the CAs, and all users can read or write it; run `chmod 600 ", path,
                     "`");
  if (!read.ok()) return WrongFile("the cluster file ", path, ": ", read.message());
  return file;
}

std::string ClusterFile::Text() const {
  std::string text = "# A cluster of kvd. Whoever has this file has full access to it.\nformat: 1\n";
  const auto add = [&text](const std::string& key, std::string_view value) {
    base::AppendJsonString(text.append(key).append(": "), value);
    text += '\n';
  };
  add("token", token);
  text += "members:\n";
  for (const auto& [name, address] : founders)
    add("  " + name, base::UrlParts(address.ClientUrl()).authority);
  text += "settings:\n";
  for (const auto& [name, value] : settings) add("  " + name, value);
  add("certificate-lifetime", absl::FormatDuration(absl::FromChrono(peer_ca.lifetime)));
  // Last, so that a file that is cut off has no usable key.
  for (const net::Issuer* ca : {&peer_ca, &client_ca})
    base::StrAppend(&text, ca->label, ": |\n  ",
                    absl::StrReplaceAll(absl::StripAsciiWhitespace(ca->pem), {{"\n", "\n  "}}), "\n");
  return text;
}

absl::StatusOr<ClusterFile::Place> ClusterFile::FindOwn(const std::string& name) const {
  // The address of a name may change, and one behind NAT cannot be bound.
  const auto place = [](const std::string& member, const Address& at) {
    return Place{member, at, IsOwnAddress(at.host) ? at.host : "0.0.0.0"};
  };
  if (founders.contains(name)) return place(name, founders.at(name));
  std::set<std::string> local;
  absl::Status resolved;
  Address further;
  for (const auto& [founder, at] : founders) {
    const net::HostLookup::Result addresses = net::AwaitAddresses(at.host, /*interrupt_fd=*/-1);
    resolved.Update(addresses.status());
    for (const std::string& address : addresses.value_or(std::vector<std::string>())) {
      if (name.empty() && IsOwnAddress(address)) local.insert(founder);
      if (further.host.empty()) further = {SourceFor(address), at.port};
    }
  }
  if (local.size() == 1) return place(*local.begin(), founders.at(*local.begin()));
  if (!local.empty())
    return WrongFile(
        "several members of the cluster file have an address of this machine; choose one with --name");
  if (name.empty() && !resolved.ok())
    return WrongFile("cannot tell whether this machine is in the cluster file: ", resolved.message(),
                     "; --name decides it");
  if (further.host.empty()) return WrongFile("this machine has no route to a member of the cluster file");
  return place(name.empty() ? further.host : name, further);
}

}  // namespace kvd::server
