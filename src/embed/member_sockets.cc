// The sockets that the settings of an embedded member do not name.
#include <fcntl.h>
#include <netdb.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <array>

#include "base/file_system.h"
#include "base/strings.h"
#include "client/connection.h"
#include "embed/member_config.h"

namespace kvd::embed {
namespace {

// The system gives the port of a bound socket to nobody else, and SO_REUSEADDR lets the member listen there. 0: see errno.
uint16_t HoldFreePort(const server::Url& url, MemberConfig* member) {
  sockaddr_in6 any{};  // has its family and port where sockaddr_in has them
  any.sin6_family = url.host.starts_with('[') ? AF_INET6 : AF_INET;
  const int fd =
      member->ports
          .emplace_back(std::make_unique<Descriptor>(socket(any.sin6_family, SOCK_STREAM | SOCK_CLOEXEC, 0)))
          ->fd;
  const int on = 1;
  socklen_t size = sizeof any;
  const bool holds = bind(fd, reinterpret_cast<sockaddr*>(&any), size) == 0 &&
                     setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
                     getsockname(fd, reinterpret_cast<sockaddr*>(&any), &size) == 0;
  return holds ? ntohs(any.sin6_port) : 0;
}

}  // namespace

Status PickFreePorts(MemberConfig* member) {
  server::Config& config = member->config;
  const auto alone = [&config] { return server::ToString({{config.name, config.advertise_peer_urls}}); };
  const bool is_alone = config.initial_cluster == alone();
  for (const auto& side : {std::array{&config.listen_peer_urls, &config.advertise_peer_urls},
                           std::array{&config.listen_client_urls, &config.advertise_client_urls}}) {
    uint16_t port = 0;
    for (server::Urls* urls : side) {
      for (server::Url& url : *urls) {
        if (url.IsUnix() || url.Port() != 0) continue;
        if (port == 0) port = HoldFreePort(url, member);
        if (port == 0) return FromAbsl(absl::ErrnoToStatus(errno, "cannot find a free port"));
        url.host = base::StrCat(url.host.substr(0, url.host.rfind(':') + 1), port);
      }
    }
  }
  if (is_alone) config.initial_cluster = alone();
  return {};
}

Status AddSharedSocket(MemberConfig* member) {
  if (member->memory != nullptr || !member->ports.empty())
    return {Code::kInvalidArgument, "a shared store needs a directory, and cannot use port 0"};
  server::Config& config = member->config;
  const std::string directory = SharedDir(config);
  if (IsOfOtherUser(config) && !base::PosixFileSystem().Exists(directory + "/lock").value_or(false))
    return RefusalOfRoot(config);
  if (const absl::Status made = base::PosixFileSystem().CreateDirs(directory); !made.ok())
    return FromAbsl(made);
  member->shared_dir = std::make_unique<Descriptor>(open(directory.c_str(), O_DIRECTORY | O_CLOEXEC));
  if (member->shared_dir->fd < 0 || fchmod(member->shared_dir->fd, S_IRWXU) != 0)
    return FromAbsl(absl::ErrnoToStatus(errno, directory));
  // gRPC splits a path at commas, and the address of a socket has at most 107 bytes.
  member->socket = base::StrCat("/proc/self/fd/", member->shared_dir->fd, "/socket");
  if (const std::string path = directory + "/socket"; path.size() < sizeof(sockaddr_un::sun_path)) {
    if (config.listen_client_urls.empty()) config.advertise_client_urls = {{"unix", "", path}};
    if (path.find(',') == std::string::npos) member->socket = path;  // works without /proc
  }
  config.listen_client_urls.push_back({"unix", "", member->socket});
  return {};
}

}  // namespace kvd::embed
