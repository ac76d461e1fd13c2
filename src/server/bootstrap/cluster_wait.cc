#include "server/bootstrap/cluster_wait.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/strings.h"

namespace kvd::server::bootstrap_internal {
namespace {

constexpr Duration kAsk = std::chrono::seconds(1);
constexpr Duration kAskToJoin = std::chrono::seconds(15);
constexpr Duration kPause = std::chrono::milliseconds(500);

bool ShareUrl(const std::vector<std::string>& some, const std::vector<std::string>& others) {
  return std::any_of(some.begin(), some.end(), [&](const std::string& url) {
    return std::find(others.begin(), others.end(), url) != others.end();
  });
}

const Member* FindByUrls(const RemoteCluster& cluster, const std::vector<std::string>& peer_urls) {
  for (const Member& member : cluster.members) {
    if (ShareUrl(member.peer_urls, peer_urls)) return &member;
  }
  return nullptr;
}

class ClusterWait {
 public:
  ClusterWait(const Config& config, const UrlsMap& founders, uint64_t new_cluster_id,
              const BootstrapEnvironment& environment)
      : config_(config),
        founders_(founders),
        new_cluster_id_(new_cluster_id),
        environment_(environment),
        own_urls_(ToStrings(config.advertise_peer_urls)),
        is_founder_(founders.contains(config.name)) {}

  absl::StatusOr<std::optional<Admission>> Run() {
    std::vector<std::string> others;
    for (const auto& [name, urls] : founders_) {
      if (name == config_.name) continue;
      for (const Url& url : urls) others.push_back(url.ToString());
    }
    std::shared_ptr<void> announcement;
    if (is_founder_ && !others.empty()) {
      absl::StatusOr<std::shared_ptr<void>> made = environment_.announce(ToString(founders_));
      if (!made.ok()) return made.status();
      announcement = *std::move(made);
    }
    std::string reported;
    for (;;) {
      absl::Status obstacle;
      absl::StatusOr<RemoteCluster> running = environment_.fetch_cluster(others, kAsk);
      if (running.ok()) {
        absl::StatusOr<std::optional<Admission>> admission = Enter(*std::move(running));
        if (admission.ok()) return admission;
        obstacle = admission.status();
      } else if (is_founder_ && !absl::IsCancelled(running.status())) {
        obstacle = AwaitedFounder();
        if (obstacle.ok()) return std::nullopt;
      } else {
        obstacle = running.status();
      }
      if (absl::IsCancelled(obstacle)) return obstacle;
      if (std::string text(obstacle.message()); text != reported) {
        KVD_LOG(kInfo, "waiting for the cluster of --initial-cluster", {"reason", text});
        reported = std::move(text);
      }
      if (absl::Status paused = environment_.pause(kPause); !paused.ok()) return paused;
    }
  }

 private:
  // Nothing: the cluster is being formed, and this member has a part in that.
  absl::StatusOr<std::optional<Admission>> Enter(RemoteCluster running) const {
    const Member* own = FindByUrls(running, own_urls_);
    // A member that has started has client URLs.
    if (own == nullptr || !own->client_urls.empty()) {
      std::vector<std::string> others;
      for (const Member& member : running.members) {
        if (&member != own) others.insert(others.end(), member.peer_urls.begin(), member.peer_urls.end());
      }
      absl::StatusOr<RemoteCluster> joined = environment_.ask_to_join(others, kAskToJoin);
      if (!joined.ok()) return joined.status();
      running = *std::move(joined);
      own = FindByUrls(running, own_urls_);
      if (own == nullptr) return absl::UnavailableError("the cluster has not added this member");
    } else if (running.cluster_id == new_cluster_id_ &&
               own->id == BootstrapMemberId(own_urls_, config_.initial_cluster_token)) {
      return std::nullopt;
    }
    const uint64_t local_id = own->id;
    return Admission{std::move(running), local_id};
  }

  // OK if all other founders wait to form this cluster. Otherwise names one that does not.
  absl::Status AwaitedFounder() const {
    const std::string cluster = ToString(founders_);
    for (const auto& [name, urls] : founders_) {
      if (name == config_.name) continue;
      const absl::StatusOr<std::string> theirs = environment_.fetch_announcement(ToStrings(urls), kAsk);
      if (absl::IsCancelled(theirs.status())) return theirs.status();
      if (!theirs.ok()) {
        return absl::UnavailableError(base::StrCat("member \"", name, "\" does not answer"));
      }
      if (*theirs != cluster) {
        return absl::UnavailableError(
            base::StrCat("member \"", name, "\" has another --initial-cluster: ", *theirs));
      }
    }
    return absl::OkStatus();
  }

  const Config& config_;
  const UrlsMap& founders_;
  const uint64_t new_cluster_id_;
  const BootstrapEnvironment& environment_;
  const std::vector<std::string> own_urls_;
  const bool is_founder_;
};

}  // namespace

absl::StatusOr<std::optional<Admission>> AwaitCluster(const Config& config, const UrlsMap& founders,
                                                      uint64_t new_cluster_id,
                                                      const BootstrapEnvironment& environment) {
  return ClusterWait(config, founders, new_cluster_id, environment).Run();
}

}  // namespace kvd::server::bootstrap_internal
