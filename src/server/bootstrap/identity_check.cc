// CheckIdentity: whether the settings of a restart fit the data directory.
#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_join.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/recovery.h"
#include "server/config/start_checks.h"
#include "server/membership/read_replicas.h"

namespace kvd::server {
namespace {

bool HasAnyUrl(const Member& member, const Urls& urls) {
  const std::vector<std::string> texts = ToStrings(urls);
  return std::find_first_of(texts.begin(), texts.end(), member.peer_urls.begin(), member.peer_urls.end()) !=
         texts.end();
}

std::string AllPeerUrls(const std::vector<Member>& members) {
  std::vector<std::string> urls;
  for (const Member& member : members)
    urls.insert(urls.end(), member.peer_urls.begin(), member.peer_urls.end());
  return absl::StrJoin(urls, ",");
}

absl::Status OfAnotherMember(const Config& config, const Member& owner, uint64_t cluster_id) {
  return UnlessSkipped(
      config, StartCheck::kMember,
      absl::FailedPreconditionError(base::StrCat(
          "the data directory ", config.data_dir, " belongs to member ", base::HexId(owner.id), " (\"",
          owner.name, "\", ", absl::StrJoin(owner.peer_urls, ","), ") of cluster ", base::HexId(cluster_id),
          ", not to \"", config.name, "\": --name, --initial-advertise-peer-urls or --data-dir is wrong")));
}

// Whether --initial-cluster names other members, and none of them has a URL that the data know.
bool NamesOnlyStrangers(const Config& config, const std::vector<Member>& members) {
  UrlsMap others = ParseInitialCluster(config.initial_cluster).value_or(UrlsMap());
  others.erase(config.name);
  for (const auto& [name, urls] : others) {
    for (const Member& member : members) {
      if (HasAnyUrl(member, urls)) return false;
    }
  }
  return !others.empty();
}

// Either all members have moved, or the data come from another cluster. The name tells which is more likely.
absl::Status NoAddressMatches(const Config& config, const Member& owner, uint64_t cluster_id,
                              const std::vector<Member>& members) {
  const std::string whose = base::StrCat("the data directory ", config.data_dir, " belongs to member ",
                                         base::HexId(owner.id), " (\"", owner.name, "\") of cluster ",
                                         base::HexId(cluster_id), " (", AllPeerUrls(members), ")");
  constexpr std::string_view kMoved =
      " or addresses. If all addresses have changed, these are this member's own data, but the members "
      "cannot "
      "reach each other: start one of them once with --force-new-cluster, then add each other one with "
      "`kvctl "
      "member recover NAME --data-dir=DIR --peer-urls=NEW-URL`. Otherwise ";
  return UnlessSkipped(
      config, StartCheck::kCluster,
      absl::FailedPreconditionError(base::StrCat(
          whose, ", and --initial-cluster names other members", owner.name == config.name ? kMoved : ": ",
          "--data-dir is wrong, or it is left from another cluster; to join this one: `",
          RecoverCommand(config, {}, 0), "`")));
}

// The data do not list their member yet, so this compares with the IDs that follow from --initial-cluster.
absl::Status CheckInitialId(const Config& config, uint64_t local_id, uint64_t cluster_id) {
  const std::vector<Member> initial = InitialMembers(config).value_or(std::vector<Member>());
  const auto owner =
      std::find_if(initial.begin(), initial.end(), [&](const Member& m) { return m.id == local_id; });
  const auto named =
      std::find_if(initial.begin(), initial.end(), [&](const Member& m) { return m.name == config.name; });
  if (owner == initial.end() || named == initial.end() || owner == named) return absl::OkStatus();
  return OfAnotherMember(config, *owner, cluster_id);
}

}  // namespace

absl::Status CheckIdentity(const Config& config, uint64_t local_id, uint64_t cluster_id,
                           const std::vector<Member>& members) {
  const auto owner =
      std::find_if(members.begin(), members.end(), [&](const Member& m) { return m.id == local_id; });
  if (owner == members.end()) return CheckInitialId(config, local_id, cluster_id);
  // The data of a read replica may be all that is left of a cluster.
  const absl::Status role =
      config.force_new_cluster ? absl::OkStatus() : CheckRole(*owner, config.read_replica);
  if (!role.ok()) return absl::FailedPreconditionError(base::StrCat(config.data_dir, ": ", role.message()));
  const auto is_advertised = [&](const Member& member) {
    return HasAnyUrl(member, config.advertise_peer_urls);
  };
  if (is_advertised(*owner)) return absl::OkStatus();
  // The other members are about to be removed, so their addresses say nothing.
  if (config.force_new_cluster && owner->name == config.name) return absl::OkStatus();

  absl::Status fits;
  if (std::any_of(members.begin(), members.end(), is_advertised)) {
    fits = OfAnotherMember(config, *owner, cluster_id);
  } else if (NamesOnlyStrangers(config, members)) {
    fits = NoAddressMatches(config, *owner, cluster_id, members);
  }
  // In libkvd, a sole member registers its new URLs itself.
  if (!fits.ok() || config.force_new_cluster || (config.library.is_open && members.size() == 1)) return fits;
  const std::vector<std::string> advertised = ToStrings(config.advertise_peer_urls);
  KVD_LOG(kWarn,
          "this member advertises other peer URLs than the cluster knows; the others do not reach it there "
          "until they are told",
          {"registered", owner->peer_urls}, {"advertised", advertised},
          {"command", base::StrCat("kvctl member update ", base::HexId(local_id),
                                   " --peer-urls=", absl::StrJoin(advertised, ","))});
  return absl::OkStatus();
}

}  // namespace kvd::server
