#include "server/start/identity_check.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "base/log.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "server/bootstrap/own_urls.h"
#include "server/bootstrap/recovery_advice.h"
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

std::string UpdateCommand(const Config& config, uint64_t id) {
  if (config.library.is_embedded)
    return base::StrCat("Admin::UpdateMember(0x", base::HexId(id), ", NEW-URLS)");
  return base::StrCat("kvctl member update ", base::HexId(id),
                      " --peer-urls=", base::ShellWord(Join(config.advertise_peer_urls)));
}

// Whether one of `urls` differs from one of the member at most in its scheme and the case of its host.
bool HasAnyAddress(const Member& member, const Urls& urls) {
  for (const Url& known : ParseUrls(member.peer_urls).value_or(Urls())) {
    for (const Url& url : urls) {
      if (absl::EqualsIgnoreCase(known.host, url.host) && known.path == url.path) return true;
    }
  }
  return false;
}

// The settings spell the URLs differently, all members have moved, or the data come from another cluster. The
// message does not name --force-new-cluster, because that loses writes on any member but the newest.
absl::Status NoAddressMatches(const Config& config, const Member& owner, uint64_t cluster_id,
                              const std::vector<Member>& members) {
  const std::string whose = base::StrCat("the data directory ", config.data_dir, " belongs to member ",
                                         base::HexId(owner.id), " (\"", owner.name, "\") of cluster ",
                                         base::HexId(cluster_id), " (", AllPeerUrls(members), ")");
  std::string text = whose + ", and --initial-cluster names other members";
  const std::string join =
      base::StrCat("--data-dir is wrong, or it is left from another cluster; to join this one: `",
                   RecoverCommand(config, {}, 0), "`");
  const bool is_same_address = HasAnyAddress(owner, config.advertise_peer_urls);
  if (is_same_address || owner.name == config.name) {
    base::StrAppend(
        &text,
        " or URLs. If you have changed the URLs in the settings, start each member with its former ones, "
        "here ",
        absl::StrJoin(owner.peer_urls, ","), ": nothing is lost. Then change one member at a time: run `",
        UpdateCommand(config, owner.id), "`, and restart it with the new URLs. ",
        is_same_address ? "For https, see \"Turn on peer TLS\" in docs/tls.md"
                        : "If all addresses have changed, and the former ones cannot be used, see \"When all "
                          "addresses change\" in docs/troubleshooting.md. Otherwise " +
                              join);
  } else {
    base::StrAppend(&text, ": ", join);
  }
  return UnlessSkipped(config, StartCheck::kCluster, absl::FailedPreconditionError(text));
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
                           const std::vector<Member>& members, bool is_forced) {
  const auto owner =
      std::find_if(members.begin(), members.end(), [&](const Member& m) { return m.id == local_id; });
  if (owner == members.end()) return CheckInitialId(config, local_id, cluster_id);
  // The data of a read replica may be all that is left of a cluster.
  const absl::Status role = is_forced ? absl::OkStatus() : CheckRole(*owner, config.read_replica);
  if (!role.ok()) return absl::FailedPreconditionError(base::StrCat(config.data_dir, ": ", role.message()));
  const auto is_advertised = [&](const Member& member) {
    return HasAnyUrl(member, config.advertise_peer_urls);
  };
  if (is_advertised(*owner)) return absl::OkStatus();
  // The other members are about to be removed, so their addresses say nothing.
  if (is_forced && owner->name == config.name) return absl::OkStatus();

  absl::Status fits;
  // The list may be out of date, and the cluster refuses an address that is still taken. Without `cluster`,
  // the name of a member of the library is its address, and so tells nothing.
  const bool may_have_moved =
      RegistersPeerUrls(config, members) && (config.library.is_open || owner->name == config.name);
  if (std::any_of(members.begin(), members.end(), is_advertised)) {
    if (may_have_moved) return absl::OkStatus();
    fits = OfAnotherMember(config, *owner, cluster_id);
  } else if (NamesOnlyStrangers(config, members)) {
    fits = NoAddressMatches(config, *owner, cluster_id, members);
  }
  if (!fits.ok() || is_forced || RegistersPeerUrls(config, members)) return fits;
  const std::vector<std::string> advertised = ToStrings(config.advertise_peer_urls);
  KVD_LOG(kWarn,
          "this member advertises other peer URLs than the cluster knows; the others do not reach it there "
          "until they are told",
          {"registered", owner->peer_urls}, {"advertised", advertised},
          {"command", UpdateCommand(config, local_id)});
  return absl::OkStatus();
}

absl::Status CheckIsNoClone(const Config& config, const RemoteMember& own, const std::vector<Member>& members,
                            const BootstrapEnvironment& environment) {
  const auto owner = std::ranges::find(members, own.member_id, &Member::id);
  // A store without a peer port reaches no other member.
  if (owner == members.end() || HasAnyUrl(*owner, config.advertise_peer_urls) ||
      config.listen_peer_urls.empty())
    return absl::OkStatus();
  for (const std::string& url : owner->peer_urls) {
    if (url.starts_with(kNoUrl)) continue;
    const absl::StatusOr<RemoteMember> other = environment.fetch_member(
        url, std::chrono::seconds(1) + std::chrono::milliseconds(config.election_timeout_ms));
    if (absl::IsCancelled(other.status())) return other.status();
    // Unrelated stores have the same IDs if they were founded at one address.
    if (!other.ok() || other->cluster_id != own.cluster_id || other->member_id != own.member_id ||
        (other->epoch != 0 && own.epoch != 0 && other->epoch != own.epoch))
      continue;
    return UnlessSkipped(config, StartCheck::kMember,
                         absl::FailedPreconditionError(base::StrCat(
                             config.data_dir, " is a clone of the member ", base::HexId(own.member_id),
                             " (\"", owner->name, "\"), which runs at ", url,
                             ". To move that member here, stop it first. For a second cluster with its data, "
                             "restore a backup")));
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
