#include "embed/fork_guard.h"

#include <fcntl.h>
#include <netdb.h>
#include <pthread.h>
#include <sys/un.h>

#include <algorithm>
#include <filesystem>
#include <mutex>

#include "embed/descriptor.h"
#include "embed/member_config.h"

namespace kvd::embed {
namespace {

std::mutex guards_mutex;

// Never destroyed, because a member may be a global.
std::set<const ForkGuard*>& Guards() {
  static auto* const all = new std::set<const ForkGuard*>;
  return *all;
}

}  // namespace

ForkGuard::ForkGuard(const server::Config& config) {
  [[maybe_unused]] static const int registered =
      pthread_atfork([] { guards_mutex.lock(); }, [] { guards_mutex.unlock(); }, InChild);
  std::error_code ignored;
  for (const std::string& directory : {config.MemberDir(), config.WalDir(), SharedDir(config)})
    directories_.insert(std::filesystem::weakly_canonical(directory, ignored) / "");
  directories_.erase("");
  for (const server::Urls& urls : {config.listen_peer_urls, config.listen_client_urls,
                                   config.listen_client_http_urls, config.listen_metrics_urls})
    urls_.insert(urls_.end(), urls.begin(), urls.end());
  const std::lock_guard lock(guards_mutex);
  Guards().insert(this);
}

ForkGuard::~ForkGuard() {
  const std::lock_guard lock(guards_mutex);
  Guards().erase(this);
}

// An accepted connection has the address of its listener.
bool ForkGuard::Owns(int fd) const {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  if (getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) {
    std::error_code ignored;
    const std::string file = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), ignored);
    return std::ranges::any_of(directories_,
                               [&](const std::string& directory) { return file.starts_with(directory); });
  }
  int type = 0;
  socklen_t type_size = sizeof type;
  if (getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &type_size) != 0 || type != SOCK_STREAM) return false;
  char host[NI_MAXHOST] = "", port[NI_MAXSERV] = "";
  getnameinfo(reinterpret_cast<sockaddr*>(&address), size, host, sizeof host, port, sizeof port,
              NI_NUMERICHOST | NI_NUMERICSERV);
  return std::ranges::any_of(urls_, [&](const server::Url& url) {
    if (url.IsUnix())
      return address.ss_family == AF_UNIX &&
             url.host + url.path == reinterpret_cast<sockaddr_un*>(&address)->sun_path;
    const std::string name = url.Hostname() == "localhost" ? "127.0.0.1" : url.Hostname();
    return std::to_string(url.Port()) == port && (name == host || name == "0.0.0.0" || name == "::");
  });
}

// The numbers stay in use, because the child has copies of the objects that own them. glibc allows malloc here.
void ForkGuard::InChild() {
  guards_mutex.unlock();
  if (Guards().empty()) return;
  const Descriptor nothing(open("/", O_PATH | O_CLOEXEC));
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc/self/fd", error), end; !error && entry != end;
       entry.increment(error)) {
    const int fd = std::stoi(entry->path().filename());
    if (std::ranges::any_of(Guards(), [fd](const ForkGuard* guard) { return guard->Owns(fd); }))
      dup3(nothing.fd, fd, O_CLOEXEC);
  }
  Guards().clear();
}

}  // namespace kvd::embed
