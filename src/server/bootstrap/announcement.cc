#include "server/bootstrap/announcement.h"

#include <utility>

#include "base/strings.h"

namespace kvd::server::bootstrap_internal {

absl::StatusOr<std::shared_ptr<Announcement>> Announcement::Create(const Config& config,
                                                                   std::shared_ptr<const net::TlsContext> tls,
                                                                   std::string cluster) {
  std::shared_ptr<Announcement> made(new Announcement());
  made->door_.RegisterHttp("GET", kAnnouncementPath,
                           [cluster = std::move(cluster)](const std::shared_ptr<net::HttpCall>& call) {
                             net::HttpResponse response;
                             response.body = net::Message(cluster);
                             call->Reply(std::move(response));
                           });
  for (const Url& url : config.listen_peer_urls) {
    const net::ListenOptions listen{.grpc = false, .tls = url.IsSecure() ? tls : nullptr};
    const absl::Status listening = url.IsUnix()
                                       ? made->door_.ListenUnix(url.host + url.path, listen)
                                       : made->door_.Listen(url.Hostname(), url.Port(), listen).status();
    if (!listening.ok()) {
      return absl::Status(listening.code(),
                          base::ToAbsl(base::StrCat("cannot listen for peers on ", url.ToString(), ": ",
                                                    listening.message())));
    }
  }
  made->door_.Start();
  return made;
}

}  // namespace kvd::server::bootstrap_internal
