#include "server/bootstrap/founding_rules.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/strings.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/config/start_checks.h"

namespace kvd::server {
namespace {

// Members of kvd and of etcd dial a member that is down ten times a second.
constexpr Duration kListenBeforeFounding = std::chrono::milliseconds(500);
constexpr Duration kAskCaller = std::chrono::seconds(1);

absl::Status RefusedUnlessSkipped(const Config& config, const std::string& message) {
  return UnlessSkipped(config, StartCheck::kBootstrapped, absl::FailedPreconditionError(message));
}

std::set<std::set<std::string>> AddressesOfVoters(const std::vector<Member>& members) {
  std::set<std::set<std::string>> addresses;
  for (const Member& member : members) {
    if (!member.is_learner) addresses.emplace(member.peer_urls.begin(), member.peer_urls.end());
  }
  return addresses;
}

}  // namespace

std::set<std::string> UrlsInSettings(const Config& member) {
  std::set<std::string> urls(member.listed_peers.begin(), member.listed_peers.end());
  const auto add = [&urls](const Urls& more) {
    for (const Url& url : more) urls.insert(url.ToString());
  };
  add(member.advertise_peer_urls);
  add(member.library.join);
  for (const auto& [name, listed] : ParseInitialCluster(member.initial_cluster).value_or(UrlsMap()))
    add(listed);
  return urls;
}

absl::Status CheckMayFound(const Config& config, const BootstrapResult& founding, const RemoteCluster& remote,
                           bool is_listed) {
  const Member& own = *std::ranges::find(founding.members, founding.local_id, &Member::id);
  const bool is_same_cluster = remote.cluster_id == founding.cluster_id;
  // A member that was removed and added again has the same URLs and another ID.
  auto known = std::ranges::find(remote.members, own.id, &Member::id);
  if (known == remote.members.end()) {
    known = std::ranges::find_if(remote.members, [&own](const Member& member) {
      return std::ranges::find_first_of(member.peer_urls, own.peer_urls) != member.peer_urls.end();
    });
  }
  const bool is_known = known != remote.members.end();
  if (is_known && !known->client_urls.empty()) {
    // A new token replaces a cluster member by member, as in etcd. On the same addresses, only one can have a
    // quorum.
    if (!is_same_cluster && known->id != own.id &&
        AddressesOfVoters(remote.members) == AddressesOfVoters(founding.members))
      return absl::OkStatus();
    const std::string message = base::StrCat(
        "member ", base::HexId(known->id),
        " has already been bootstrapped, and its data directory is empty. Check --data-dir, and that its "
        "disk is mounted. If the data are lost: `",
        RecoverCommand(config, remote.members, known->id), "`, which shows how to start it again");
    // With its old ID and no data it could vote twice in one term. A cluster with another ID accepts no such
    // vote.
    return is_same_cluster ? absl::FailedPreconditionError(message) : RefusedUnlessSkipped(config, message);
  }
  const bool is_initial_member = is_known && known->id == own.id;
  if (is_initial_member && (is_listed || is_same_cluster)) return absl::OkStatus();
  // `member add` leaves the name empty. Initial members from DNS have none either, but the ID that follows
  // from their URLs.
  if (is_initial_member || (is_known && known->name.empty() && config.discovery_srv.empty())) {
    return RefusedUnlessSkipped(
        config,
        base::StrCat(
            "the running cluster has added this member as ", base::HexId(known->id),
            "; start it with --initial-cluster-state=existing, and with all members in --initial-cluster"));
  }
  // The other initial members could be a majority of a second, empty cluster. A recovered member is alone
  // before its first service.
  const bool runs =
      remote.members.size() == 1 ||
      std::ranges::any_of(remote.members, [](const Member& member) { return !member.client_urls.empty(); });
  if (!is_listed || !runs) return absl::OkStatus();
  return RefusedUnlessSkipped(
      config,
      base::StrCat(is_same_cluster
                       ? "the cluster runs, and this member has been permanently removed from it"
                       : "a member of the initial cluster belongs to a cluster that runs without this one",
                   ", so no empty cluster is founded; to join it: `",
                   RecoverCommand(config, remote.members, own.id), "`"));
}

bool FoundsAloneInReach(const Config& config, const BootstrapResult& founding) {
  return founding.mode == StartMode::kNew && founding.members.size() == 1 &&
         !config.listen_peer_urls.empty() &&
         config.advertise_peer_urls != DefaultConfig().advertise_peer_urls &&
         !IsSkipped(config, StartCheck::kBootstrapped);
}

absl::Status CheckNotCalled(const Config& config, const BootstrapResult& founding,
                            const BootstrapEnvironment& environment) {
  const absl::StatusOr<std::shared_ptr<Announcer>> port = environment.announce("", /*cluster_id=*/0);
  if (!port.ok()) return port.status();
  if (absl::Status paused = environment.pause(kListenBeforeFounding); !paused.ok()) return paused;
  for (const std::string& url : (*port)->Callers()) {
    const absl::StatusOr<RemoteCluster> remote = environment.fetch_cluster({url}, kAskCaller);
    if (absl::IsCancelled(remote.status())) return remote.status();
    if (!remote.ok()) continue;
    if (absl::Status is_free = CheckMayFound(config, founding, *remote, /*is_listed=*/false); !is_free.ok())
      return is_free;
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
