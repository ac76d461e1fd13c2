#include "server/bootstrap/cluster_search.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/strings.h"

namespace kvd::server::bootstrap_internal {
namespace {

constexpr Duration kSurveyTimeout = std::chrono::seconds(1);
constexpr Duration kJoinTimeout = std::chrono::seconds(15);

}  // namespace

ClusterSearch::ClusterSearch(const Config& config, const Founding& founding,
                             const BootstrapEnvironment& environment)
    : config_(config),
      environment_(environment),
      own_urls_(ToStrings(config.advertise_peer_urls)),
      skipped_(own_urls_.begin(), own_urls_.end()) {
  for (const auto& [name, urls] : founding.initial_members) {
    for (const std::string& url : ToStrings(urls)) {
      // A cluster file keeps the initial members that have left, because the cluster's ID follows from them.
      // They may still run the side from before a recovery.
      if (name == config.name) {
        skipped_.insert(url);
      } else if (!config.HasClusterFile() || std::ranges::count(config.listed_peers, url) > 0) {
        listed_.insert(url);
      }
    }
  }
  for (const Url& url : founding.join_at) listed_.insert(url.ToString());
  if (founding.join_at.empty()) Learn(config.listed_peers);
}

void ClusterSearch::Learn(const std::vector<std::string>& peer_urls) {
  for (const std::string& url : peer_urls) {
    if (!listed_.contains(url) && !skipped_.contains(url)) unlisted_.insert(url);
  }
}

const Member* ClusterSearch::FindOwn(const RemoteCluster& cluster) const {
  for (const Member& member : cluster.members) {
    const auto shared = std::find_first_of(member.peer_urls.begin(), member.peer_urls.end(),
                                           own_urls_.begin(), own_urls_.end());
    if (shared != member.peer_urls.end()) return &member;
  }
  return nullptr;
}

absl::StatusOr<std::vector<ClusterSearch::View>> ClusterSearch::Survey() {
  std::vector<std::string> urls(listed_.begin(), listed_.end());
  urls.insert(urls.end(), unlisted_.begin(), unlisted_.end());
  std::vector<View> views;
  silence_.clear();
  for (const std::string& url : urls) {
    absl::StatusOr<RemoteCluster> cluster = environment_.fetch_cluster({url}, kSurveyTimeout);
    if (absl::IsCancelled(cluster.status())) return cluster.status();
    if (!cluster.ok()) {
      base::StrAppend(&silence_, "; ", DescribeSilence(config_, "a member", cluster.status()));
      continue;
    }
    const Member* own = FindOwn(*cluster);
    if (own != nullptr && used_ids_.insert(own->id).second) former_id_ = own->id;
    for (const Member& member : cluster->members) {
      if (&member != own && !member.is_read_replica) Learn(member.peer_urls);
    }
    views.push_back({url, *std::move(cluster)});
  }
  return views;
}

absl::StatusOr<Admission> ClusterSearch::Join(const std::vector<View>& views) {
  for (const View& view : views) {
    if (view.cluster.cluster_id == views.front().cluster.cluster_id) continue;
    return absl::UnavailableError(base::StrCat("the members at ", views.front().url, " and ", view.url,
                                               " belong to different clusters"));
  }
  absl::Status failure;
  for (const View& view : views) {
    absl::StatusOr<Admission> admission = JoinAt(view);
    if (admission.ok() || absl::IsCancelled(admission.status())) return admission;
    if (failure.ok() || absl::IsFailedPrecondition(failure)) failure = admission.status();
  }
  return failure;
}

absl::StatusOr<Admission> ClusterSearch::JoinAt(const View& view) {
  absl::StatusOr<RemoteCluster> joined = environment_.ask_to_join({view.url}, former_id_, kJoinTimeout);
  if (!joined.ok()) return joined.status();
  const Member* own = FindOwn(*joined);
  if (own == nullptr) return absl::UnavailableError("the cluster has not added this member");
  const uint64_t local_id = own->id;
  return Admission{*std::move(joined), local_id};
}

}  // namespace kvd::server::bootstrap_internal
