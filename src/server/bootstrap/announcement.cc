#include "server/bootstrap/announcement.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "server/bootstrap/member_network.h"
#include "server/membership/initial_members.h"

namespace kvd::server::bootstrap_internal {
namespace {

// The URLs come from the network, and each one is queried in every round of the wait.
constexpr size_t kMaxCallers = 64;
constexpr size_t kMaxNoticeBytes = 4096;

// The sender of a notice, or of a request of the Raft transport, with its cluster's ID in place of its own.
absl::StatusOr<Member> CallerOf(const net::HttpRequest& request) {
  if (request.path == kInitialMemberNoticePath && request.body.size() <= kMaxNoticeBytes) {
    return MemberFromJson(request.body);
  }
  const absl::StatusOr<uint64_t> cluster_id = ParseHexId(request.Header("x-etcd-cluster-id"));
  if (!cluster_id.ok()) return cluster_id.status();
  const absl::StatusOr<Urls> urls = ParseUrlList(request.Header("x-peerurls"));
  if (!urls.ok()) return urls.status();
  Member caller;
  caller.id = *cluster_id;
  caller.peer_urls = ToStrings(*urls);
  return caller;
}

}  // namespace

void Announcement::Publish(const char* path, InitialMemberState from, const std::string& cluster) {
  door_.RegisterHttp("GET", path, [this, from, cluster](const std::shared_ptr<net::HttpCall>& call) {
    net::HttpResponse response;
    if (state_.load() >= from) {
      response.body = net::Message(cluster);
    } else {
      response.status = 404;
    }
    call->Reply(std::move(response));
  });
}

void Announcement::NoteCaller(const net::HttpRequest& request) {
  const absl::StatusOr<Member> caller = CallerOf(request);
  if (!caller.ok() || (caller->id != cluster_id_ && cluster_id_ != 0 && !has_own_ca_)) return;
  const absl::StatusOr<Urls> urls = ParseUrls(caller->peer_urls);
  if (!urls.ok()) return;
  const base::MutexLock lock(mutex_);
  for (const Url& url : *urls) {
    // A request must not make this member connect to a Unix domain socket, unless this cluster uses them.
    if (callers_.size() < kMaxCallers && (unix_peers_ || !url.IsUnix())) callers_.insert(url.ToString());
  }
}

void Announcement::SetObstacle(const std::string& obstacle) {
  const base::MutexLock lock(mutex_);
  obstacle_ = obstacle;
}

std::vector<std::string> Announcement::Callers() const {
  const base::MutexLock lock(mutex_);
  return {callers_.begin(), callers_.end()};
}

absl::StatusOr<std::shared_ptr<Announcement>> Announcement::Create(const Config& config,
                                                                   std::shared_ptr<const net::TlsContext> tls,
                                                                   const std::string& cluster,
                                                                   uint64_t cluster_id) {
  const bool unix_peers = std::any_of(config.advertise_peer_urls.begin(), config.advertise_peer_urls.end(),
                                      [](const Url& url) { return url.IsUnix(); });
  std::shared_ptr<Announcement> made(
      new Announcement(cluster_id, unix_peers, config.peer_tls.issuer.has_value(), ListenPolicyOf(config)));
  made->Publish(kWaitingPath, InitialMemberState::kWaiting, cluster);
  made->Publish(kReadyPath, InitialMemberState::kReady, cluster);
  made->door_.RegisterHttp("GET", std::string(kObstaclePath),
                           [self = made.get()](const std::shared_ptr<net::HttpCall>& call) {
                             net::HttpResponse response;
                             {
                               const base::MutexLock lock(self->mutex_);
                               response.body = net::Message(self->obstacle_);
                             }
                             call->Reply(std::move(response));
                           });
  made->door_.SetHttpFilter([self = made.get()](const std::shared_ptr<net::HttpCall>& call) {
    self->NoteCaller(call->request());
    // Tells this member's status 404 from that of a proxy (net/client/routes.h).
    call->AddHeader("X-Etcd-Cluster-ID", base::HexId(self->cluster_id_));
    return false;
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
