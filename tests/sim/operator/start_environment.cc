#include "operator/start_environment.h"

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kvdpb/care.pb.h"
#include "kvdpb/peers.pb.h"
#include "server/membership/initial_members.h"
#include "server/membership/read_replicas.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::sim {
namespace {

using server::Duration;
using server::InitialMemberState;
using server::RemoteCluster;
using Response = AddressNetwork::Response;
using UrlList = std::vector<std::string>;

constexpr char kAnnouncementPath[] = "/announcement";
constexpr int kHttpOk = 200;
constexpr int kHttpWaiting = 202;

// The peer port of an initial member without data.
class WaitingPort final : public server::Announcer {
 public:
  WaitingPort(AddressNetwork& network, size_t machine, const std::string& url, std::string cluster,
              uint64_t cluster_id)
      : cluster_(std::move(cluster)), cluster_id_(cluster_id) {
    AddressNetwork::Listener listener;
    listener.machine = machine;
    listener.serve = [this](const server::PeerRequest& request, const AddressNetwork::Done& respond) {
      respond(Response{Serve(request), 0});
    };
    listener.on_raft_request = [this](uint64_t of_cluster, const std::string& from) {
      NoteCaller(of_cluster, from);
    };
    listening_ = network.Listen(url, std::move(listener));
  }

  void SetState(InitialMemberState state) override { state_ = state; }
  UrlList Callers() const override { return {callers_.begin(), callers_.end()}; }

 private:
  server::PeerAnswer Serve(const server::PeerRequest& request) {
    if (request.path == server::kInitialMemberNoticePath) {
      const absl::StatusOr<server::Member> caller = server::MemberFromJson(request.body);
      if (caller.ok()) NoteCaller(caller->id, caller->peer_urls.front());
    }
    if (request.path != kAnnouncementPath || state_ == InitialMemberState::kNone) return {404, ""};
    return {state_ == InitialMemberState::kReady ? kHttpOk : kHttpWaiting, cluster_};
  }
  void NoteCaller(uint64_t of_cluster, const std::string& url) {
    if (of_cluster == cluster_id_) callers_.insert(url);
  }

  const std::string cluster_;
  const uint64_t cluster_id_;
  InitialMemberState state_ = InitialMemberState::kNone;
  std::set<std::string> callers_;
  std::shared_ptr<void> listening_;
};

// Sends requests and waits for their responses.
class BlockingClient {
 public:
  BlockingClient(AddressNetwork& network, size_t machine, std::weak_ptr<BlockingCall> call)
      : network_(network), machine_(machine), call_(std::move(call)), yielding_(*call_.lock()) {}

  absl::Status Pause(Duration time) const {
    network_.world().outside().PostAfter(time, [call = call_] { Wake(call); });
    return yielding_.Yield() ? absl::OkStatus() : absl::CancelledError();
  }

  // The first response of these URLs that `read` accepts.
  template <typename Read>
  auto Ask(const UrlList& urls, const server::PeerRequest& request, Read read) const {
    decltype(read(Response())) result = absl::UnavailableError("there is no other member to ask");
    for (const std::string& url : urls) {
      auto response = std::make_shared<absl::StatusOr<Response>>();
      network_.Call(machine_, url, request, [response, call = call_](absl::StatusOr<Response> arrived) {
        *response = std::move(arrived);
        Wake(call);
      });
      if (!yielding_.Yield()) return result = absl::CancelledError();
      result = response->ok() ? read(**response) : response->status();
      if (result.ok()) break;
    }
    return result;
  }

 private:
  static void Wake(const std::weak_ptr<BlockingCall>& call) {
    if (const std::shared_ptr<BlockingCall> waiting = call.lock()) waiting->Resume();
  }

  AddressNetwork& network_;
  const size_t machine_;
  const std::weak_ptr<BlockingCall> call_;
  BlockingCall& yielding_;  // also while it is being destroyed
};

server::PeerRequest RequestFor(std::string_view path, Duration timeout) {
  return {.method = "GET", .path = std::string(path), .body = "", .timeout = timeout};
}

absl::Status StatusIn(const Response& response) {
  return response.answer.status == kHttpOk ? absl::OkStatus() : absl::UnavailableError(response.answer.body);
}

absl::StatusOr<RemoteCluster> ClusterIn(const Response& response) {
  const server::PeerAnswer& answer = response.answer;
  if (answer.status == 412) return absl::FailedPreconditionError(answer.body);
  if (answer.status != kHttpOk) return absl::UnavailableError(absl::StrCat(answer.status, " ", answer.body));
  absl::StatusOr<std::vector<server::Member>> members = server::MembersFromJson(answer.body);
  if (!members.ok() || members->empty()) return absl::UnavailableError("a peer knows no members yet");
  return RemoteCluster{response.cluster_id, *std::move(members)};
}

absl::StatusOr<server::RemoteMember> MemberIn(const Response& response) {
  kvdpb::Report report;
  if (response.answer.status != kHttpOk || !report.ParseFromString(response.answer.body))
    return absl::UnavailableError("no report");
  return server::RemoteMember{report.cluster_id(), report.member_id(), report.details().history()};
}

absl::StatusOr<std::optional<server::Version>> ClusterVersionIn(const Response& response) {
  const absl::StatusOr<server::VersionReply> reply = server::VersionReplyFromJson(response.answer.body);
  if (!reply.ok()) return absl::UnavailableError("no version");
  if (reply->cluster == "not_decided") return std::nullopt;
  return *server::ParseVersion(reply->cluster);
}

absl::StatusOr<server::Announced> AnnouncementIn(const Response& response) {
  const int status = response.answer.status;
  if (status != kHttpOk && status != kHttpWaiting) return absl::UnavailableError("no announcement");
  return server::Announced{response.answer.body, status == kHttpOk};
}

}  // namespace

server::BootstrapEnvironment SimulatedEnvironment(AddressNetwork& network, size_t machine,
                                                  const server::Config& config, base::FileSystem& fs,
                                                  const std::shared_ptr<BlockingCall>& call) {
  const BlockingClient client(network, machine, call);
  const std::string url = config.advertise_peer_urls.front().ToString();
  server::BootstrapEnvironment environment;
  environment.fs = &fs;
  environment.fetch_cluster = [client](const UrlList& urls, Duration timeout) {
    return client.Ask(urls, RequestFor(server::peer_path::kMembers, timeout), ClusterIn);
  };
  environment.fetch_member = [client](const std::string& at, Duration timeout) {
    return client.Ask({at}, RequestFor(server::peer_path::kState, timeout), MemberIn);
  };
  environment.fetch_status_message = [client](const UrlList& urls, Duration timeout) {
    kvdpb::FailoverRecord notice;
    notice.mutable_standing();
    const server::PeerRequest request{"POST", std::string(server::peer_path::kSuccessor),
                                      notice.SerializeAsString(), timeout};
    return client.Ask(urls, request, [](const Response& response) -> absl::StatusOr<std::string> {
      return response.answer.status == kHttpOk ? response.answer.body : "";
    });
  };
  environment.fetch_version = [client](const UrlList& urls, Duration timeout) {
    return client.Ask(urls, RequestFor(server::peer_path::kVersion, timeout), ClusterVersionIn);
  };
  environment.read_with_quorum = [client](const UrlList& urls, Duration timeout) {
    return client.Ask(urls, RequestFor(server::peer_path::kDowngradeEnabled, timeout), StatusIn);
  };
  environment.fetch_announcement = [client](const UrlList& urls, Duration timeout) {
    return client.Ask(urls, RequestFor(kAnnouncementPath, timeout), AnnouncementIn);
  };
  const auto ask_at = [client, url](std::string_view path) {
    return [client, url, path](const UrlList& urls, uint64_t id, Duration timeout) {
      server::Member own;
      own.id = id;
      own.peer_urls = {url};
      server::PeerRequest request = RequestFor(path, timeout);
      request.method = "POST";
      request.body = server::MemberToJson(own);
      return client.Ask(urls, request, ClusterIn);
    };
  };
  environment.ask_to_join =
      ask_at(config.read_replica ? server::kJoinAsReplicaPath : server::peer_path::kJoin);
  environment.ask_to_become_replica = ask_at(server::kBecomeReplicaPath);
  environment.announce = [&network, machine, url](
                             const std::string& cluster,
                             uint64_t cluster_id) -> absl::StatusOr<std::shared_ptr<server::Announcer>> {
    return std::make_shared<WaitingPort>(network, machine, url, cluster, cluster_id);
  };
  environment.resolve = [](const std::string& host) { return UrlList{host}; };
  environment.pause = [client](Duration time) { return client.Pause(time); };
  return environment;
}

}  // namespace kvd::sim
