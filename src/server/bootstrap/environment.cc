#include <algorithm>
#include <memory>

#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "base/cause.h"
#include "base/file_system.h"
#include "base/json.h"
#include "base/strings.h"
#include "common/errors/error.h"
#include "kvdpb/care.pb.h"
#include "kvdpb/peers.pb.h"
#include "net/dns/host_lookup.h"
#include "net/startup/blocking_loop.h"
#include "server/bootstrap/announcement.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/discovery.h"
#include "server/bootstrap/founding_rules.h"
#include "server/bootstrap/member_network.h"
#include "server/bootstrap/member_tls.h"
#include "server/config/sd_notify.h"
#include "server/membership/initial_members.h"
#include "server/membership/read_replicas.h"

namespace kvd::server {
namespace {

constexpr std::string_view kJoinPath = "/members/join";
constexpr size_t kMaxReplyBytes = 4 << 20;
constexpr Duration kPatienceWithNetwork = std::chrono::seconds(30);

absl::StatusOr<RemoteCluster> ReadCluster(const net::PeerResponse& response) {
  auto cluster_id = ParseHexId(response.headers.Get("X-Etcd-Cluster-ID"));
  if (!cluster_id.ok()) return absl::UnavailableError("a peer's response has no cluster ID");
  auto members = MembersFromJson(response.body);
  if (!members.ok())
    return absl::UnavailableError(base::StrCat("a peer's response: ", members.status().message()));
  if (members->empty()) return kNoMember.Mark(absl::UnavailableError("a peer knows no members yet"));
  return RemoteCluster{*cluster_id, *std::move(members)};
}

// The connection settings for requests to other members.
struct PeerClient {
  absl::StatusOr<net::PeerResponse> Call(const std::string& url, const net::PeerRequest& request,
                                         Duration timeout) const {
    const net::HttpCallOptions options{.connect_timeout = std::min(timeout, dial_timeout),
                                       .timeout = timeout,
                                       .max_body_bytes = kMaxReplyBytes};
    return loop->Http(url, request, options, tls, routes);
  }

  std::shared_ptr<net::BlockingLoop> loop;
  std::shared_ptr<const net::TlsContext> tls;
  std::shared_ptr<net::Routes> routes;
  Duration dial_timeout;
};

absl::StatusOr<net::PeerResponse> Get(const PeerClient& client, const std::string& url,
                                      const std::string& path, Duration timeout) {
  net::PeerRequest request;
  request.path = path;
  auto response = client.Call(url, request, timeout);
  if (response.ok() && response->status != 200) {
    const absl::Status error = absl::UnavailableError(base::StrCat(path, ": HTTP status ", response->status));
    const bool waits = response->status == 404 && !response->headers.Get("X-Etcd-Cluster-ID").empty();
    return waits ? kNoMember.Mark(error) : error;
  }
  return response;
}

absl::StatusOr<RemoteCluster> FetchCluster(const PeerClient& client,
                                           const std::vector<std::string>& peer_urls, Duration timeout) {
  absl::Status last = absl::UnavailableError("there is no other member to ask");
  for (const std::string& url : peer_urls) {
    auto response = Get(client, url, "/members", timeout);
    if (absl::IsCancelled(response.status())) return response.status();
    auto cluster = response.ok() ? ReadCluster(*response) : absl::StatusOr<RemoteCluster>(response.status());
    if (cluster.ok()) return cluster;
    const absl::Status& error = cluster.status();
    last = absl::UnavailableError(base::StrCat(url, ": ", error.message()));
    if (base::kUnreachable.Of(error)) last = base::kUnreachable.Mark(last);
    if (base::kUnreachable.Of(error) || base::kConnectionRefused.Of(error) || kNoMember.Of(error))
      last = kNoMember.Mark(last);
    if (absl::IsDeadlineExceeded(error)) last = kSilentMember.Mark(last);
  }
  return last;
}

absl::StatusOr<RemoteMember> FetchMember(const PeerClient& client, const std::string& url, Duration timeout) {
  const absl::StatusOr<net::PeerResponse> response = Get(client, url, "/members/state", timeout);
  if (!response.ok()) return response.status();
  kvdpb::Report report;
  if (!report.ParseFromString(response->body))
    return absl::UnavailableError("a peer's response is no report");
  return RemoteMember{report.cluster_id(), report.member_id(), report.details().history()};
}

absl::StatusOr<std::string> FetchStatusMessage(const PeerClient& client,
                                               const std::vector<std::string>& peer_urls, Duration timeout) {
  kvdpb::FailoverRecord notice;
  notice.mutable_standing();
  net::PeerRequest request;
  request.method = "POST";
  request.path = "/members/successor";
  request.body = notice.SerializeAsString();
  absl::Status last = absl::UnavailableError("there is no URL to ask");
  for (const std::string& url : peer_urls) {
    const absl::StatusOr<net::PeerResponse> response = client.Call(url, request, timeout);
    if (response.ok()) return response->status == 200 ? response->body : std::string();
    last = response.status();
  }
  return last;
}

absl::StatusOr<Announced> FetchAnnouncement(const PeerClient& client,
                                            const std::vector<std::string>& peer_urls, Duration timeout) {
  absl::Status last = absl::UnavailableError("there is no URL to ask");
  for (const std::string& url : peer_urls) {
    for (const bool ready : {true, false}) {
      auto response = Get(client, url,
                          ready ? bootstrap_internal::kReadyPath : bootstrap_internal::kWaitingPath, timeout);
      if (response.ok()) return Announced{std::move(response->body), ready};
      last = response.status();
      if (absl::IsCancelled(last)) return last;
    }
  }
  return last;
}

struct JoinCredentials {
  std::string token = {}, user = {}, password = {};
  std::optional<std::set<std::string>> listed = std::nullopt;  // the peer URLs in the settings
};

// The password goes only to a member that asks for it.
absl::StatusOr<net::PeerResponse> CallToJoin(const PeerClient& client, const std::string& url,
                                             std::string_view path, const Member& own,
                                             const JoinCredentials& credentials, Duration timeout) {
  base::Json body = base::Json::parse(MemberToJson(own));
  if (!credentials.token.empty()) body[kJoinTokenField] = absl::BytesToHexString(credentials.token);
  if (credentials.listed && !credentials.listed->contains(url)) body[kJoinUnlistedField] = true;
  net::PeerRequest request;
  request.method = "POST";
  request.path = std::string(path);
  request.body = body.dump();
  absl::StatusOr<net::PeerResponse> response = client.Call(url, request, timeout);
  if (!response.ok() || response->status != 401 || credentials.password.empty()) return response;
  body[kJoinUserField] = absl::BytesToHexString(credentials.user);
  body[kJoinPasswordField] = absl::BytesToHexString(credentials.password);
  request.body = body.dump();
  return client.Call(url, request, timeout);
}

absl::StatusOr<RemoteCluster> AskToJoin(const PeerClient& client, std::string_view path,
                                        const std::vector<std::string>& own_urls,
                                        const std::vector<std::string>& peer_urls, uint64_t former_id,
                                        Duration timeout, const JoinCredentials& credentials = {}) {
  Member own;
  own.id = former_id;
  own.peer_urls = own_urls;
  absl::Status last = absl::UnavailableError("there is no other member to ask");
  for (const std::string& url : peer_urls) {
    auto response = CallToJoin(client, url, path, own, credentials, timeout);
    if (absl::IsCancelled(response.status())) return response.status();
    if (response.ok() && response->status == 200) return ReadCluster(*response);
    if (response.ok() && response->status == 404 && path != kJoinPath) {
      last = absl::FailedPreconditionError(
          base::StrCat(url, " does not support read replicas; upgrade all members first"));
      continue;
    }
    const std::string why = response.ok() ? base::StrCat(url, " refuses to add this member: ", response->body)
                                          : base::StrCat(url, ": ", response.status().message());
    last = response.ok() && (response->status == 401 || response->status == 412)
               ? absl::FailedPreconditionError(why)
               : absl::UnavailableError(why);
  }
  return last;
}

// GET /version from the first of these peer URLs that answers.
absl::StatusOr<VersionReply> AskVersion(const PeerClient& client, const std::vector<std::string>& peer_urls,
                                        Duration timeout) {
  absl::Status last = absl::UnavailableError("there is no URL to ask");
  for (const std::string& url : peer_urls) {
    auto response = Get(client, url, "/version", timeout);
    if (response.ok()) return VersionReplyFromJson(response->body);
    if (absl::IsCancelled(response.status())) return response.status();
    last = base::Prefixed(url + ": ", response.status());
  }
  return last;
}

absl::StatusOr<std::optional<Version>> FetchVersion(const PeerClient& client,
                                                    const std::vector<std::string>& peer_urls,
                                                    Duration timeout) {
  auto reply = AskVersion(client, peer_urls, timeout);
  if (!reply.ok()) return reply.status();
  // The version of a new cluster is lower than that of its members at first.
  auto server = ParseVersion(reply->server);
  if (server.ok() && *server < kOldestPeerVersion) return server->Cluster();
  if (reply->cluster == "not_decided") return std::nullopt;
  auto version = ParseVersion(reply->cluster);
  if (!version.ok()) return version.status();
  return *version;
}

absl::StatusOr<Version> FetchServerVersion(const PeerClient& client,
                                           const std::vector<std::string>& peer_urls, Duration timeout) {
  auto reply = AskVersion(client, peer_urls, timeout);
  if (!reply.ok()) return reply.status();
  return ParseVersion(reply->server);
}

// etcd since 3.5 and every kvd make a linearizable read for this path.
absl::Status ReadAt(const PeerClient& client, const std::string& url, Duration timeout) {
  constexpr int kMostAttempts = 4;
  net::PeerRequest request;
  request.path = "/downgrade/enabled";
  for (int attempt = 1;; ++attempt) {
    const absl::StatusOr<net::PeerResponse> response = client.Call(url, request, timeout);
    if (!response.ok() || response->status == 200) return response.status();
    if (response->body.find(ErrorText(Error::kLeaderChanged)) == std::string::npos)
      return absl::UnavailableError(base::StrCat(request.path, ": HTTP status ", response->status));
    // etcd ends the reads that wait when it has elected a leader. The first election may have had the vote of
    // a member that is gone since, but only a quorum keeps winning them.
    if (attempt == kMostAttempts) return absl::OkStatus();
  }
}

absl::Status ReadWithQuorum(const PeerClient& client, const std::vector<std::string>& peer_urls,
                            Duration timeout) {
  absl::Status last = absl::UnavailableError("there is no URL to ask");
  for (const std::string& url : peer_urls) {
    last = ReadAt(client, url, timeout);
    if (last.ok() || absl::IsCancelled(last)) break;
  }
  return last;
}

}  // namespace

absl::StatusOr<BootstrapEnvironment> SystemBootstrapEnvironment(const Config& config, int interrupt_fd) {
  auto dns = net::DnsClient::Create({config.discovery_dns_servers, interrupt_fd});
  if (!dns.ok()) {
    return absl::Status(dns.status().code(),
                        base::StrCat("--discovery-dns-servers: ", dns.status().message()));
  }
  std::shared_ptr<net::DnsClient> resolver = *std::move(dns);
  auto loop = std::make_shared<net::BlockingLoop>(interrupt_fd);
  auto tls = PeerTls(config);
  if (!tls.ok()) return tls.status();
  auto discovery_tls = DiscoveryTls(config);
  if (!discovery_tls.ok()) return discovery_tls.status();
  const PeerClient peers{loop, *tls, PeerRoutes(config), PeerDialTimeout(config)};
  BootstrapEnvironment environment;
  environment.fs = &base::PosixFileSystem();
  environment.fetch_cluster = [peers](const std::vector<std::string>& urls, Duration timeout) {
    return FetchCluster(peers, urls, timeout);
  };
  environment.fetch_member = [peers](const std::string& url, Duration timeout) {
    return FetchMember(peers, url, timeout);
  };
  environment.fetch_status_message = [peers](const std::vector<std::string>& urls, Duration timeout) {
    return FetchStatusMessage(peers, urls, timeout);
  };
  environment.fetch_version = [peers](const std::vector<std::string>& urls, Duration timeout) {
    return FetchVersion(peers, urls, timeout);
  };
  environment.fetch_server_version = [peers](const std::vector<std::string>& urls, Duration timeout) {
    return FetchServerVersion(peers, urls, timeout);
  };
  environment.read_with_quorum = [peers](const std::vector<std::string>& urls, Duration timeout) {
    return ReadWithQuorum(peers, urls, timeout);
  };
  environment.announce = [&config, tls = *tls](
                             const std::string& cluster,
                             uint64_t cluster_id) -> absl::StatusOr<std::shared_ptr<Announcer>> {
    return bootstrap_internal::Announcement::Create(config, tls, cluster, cluster_id);
  };
  environment.fetch_announcement = [peers](const std::vector<std::string>& urls, Duration timeout) {
    return FetchAnnouncement(peers, urls, timeout);
  };
  const std::vector<std::string> own = ToStrings(config.advertise_peer_urls);
  // A cluster file keeps the initial members that have left, because the cluster's ID follows from them.
  const std::set<std::string> listed = config.HasClusterFile()
                                           ? std::set(config.listed_peers.begin(), config.listed_peers.end())
                                           : UrlsInSettings(config);
  const JoinCredentials credentials{config.library.token, config.join_user, config.join_password, listed};
  environment.ask_to_join = [peers, own, credentials,
                             path = config.read_replica ? kJoinAsReplicaPath : kJoinPath](
                                const std::vector<std::string>& urls, uint64_t former_id, Duration timeout) {
    return AskToJoin(peers, path, own, urls, former_id, timeout, credentials);
  };
  environment.ask_to_become_replica = [peers, own](const std::vector<std::string>& urls, uint64_t id,
                                                   Duration timeout) {
    return AskToJoin(peers, kBecomeReplicaPath, own, urls, id, timeout);
  };
  environment.resolve = [interrupt_fd](const std::string& host) {
    return net::AwaitAddresses(net::DecodeZone(host), interrupt_fd);
  };
  if (!config.discovery_dns_servers.empty()) {
    environment.resolve = [resolver](const std::string& host) { return resolver->Addresses(host); };
  }
  environment.services = [resolver](const std::string& name) { return resolver->Services(name); };
  environment.discovery = [loop, tls = *discovery_tls](const Config& settings) {
    return NewDiscoveryService(settings, *loop, tls);
  };
  environment.pause = [loop](Duration time) { return loop->Pause(time); };
  if (!config.library.is_embedded) {
    environment.report_wait = [](const std::string& obstacle) {
      SdNotify("STATUS=Waiting: " + absl::StrReplaceAll(obstacle, {{"\n", " "}})).IgnoreError();
    };
  }
  environment.patience = kPatienceWithNetwork;
  return environment;
}

}  // namespace kvd::server
