#include "server/bootstrap/bootstrap.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "base/cause.h"
#include "base/check.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/client/http_client.h"
#include "server/bootstrap/cluster_wait.h"
#include "server/bootstrap/discovery.h"
#include "server/bootstrap/founding_rules.h"
#include "server/bootstrap/own_urls.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/bootstrap/replica_start.h"
#include "server/bootstrap/retry.h"
#include "server/bootstrap/srv_cluster.h"
#include "server/bootstrap/url_matcher.h"
#include "server/config/start_checks.h"

namespace kvd::server {
namespace {

using bootstrap_internal::Admission;
using bootstrap_internal::AwaitCluster;
using bootstrap_internal::MembersFromSrv;
using bootstrap_internal::Retrying;
using bootstrap_internal::UrlMatcher;

constexpr Duration kAskBeforeNew = std::chrono::seconds(1);
constexpr Duration kAskBeforeJoin = std::chrono::seconds(10);
constexpr Duration kAskVersion = std::chrono::seconds(5);
constexpr Duration kUndecidedPause = std::chrono::milliseconds(200);
constexpr int kAskUndecided = 25;
constexpr size_t kQuoted = 200;  // bytes of a foreign text that a message quotes

absl::Status Refused(std::string_view message) {
  return absl::FailedPreconditionError(base::ToAbsl(message));
}

// The part of the members' IDs that does not come from their URLs.
const std::string& TokenOf(const Config& config) {
  if (!config.discovery_url.empty()) return config.discovery_url;
  return config.discovery.endpoints.empty() ? config.initial_cluster_token : config.discovery.token;
}

UrlsMap StaticMap(const Config& config) {
  auto map = ParseInitialCluster(config.initial_cluster);
  KVD_CHECK(map.ok(), "the settings have been validated");
  return *std::move(map);
}

// The members by name, without those that a discovery service will add.
absl::StatusOr<UrlsMap> InitialMap(const Config& config, const BootstrapEnvironment& environment) {
  if (config.ShouldDiscover()) return UrlsMap{{config.name, config.advertise_peer_urls}};
  if (!config.discovery_srv.empty()) return MembersFromSrv(config, environment);
  return StaticMap(config);
}

absl::StatusOr<std::vector<Member>> MembersOf(const UrlsMap& map, const std::string& token) {
  std::vector<Member> members;
  for (const auto& [name, urls] : map) {
    Member member;
    member.name = name;
    member.peer_urls = ToStrings(urls);
    member.id = BootstrapMemberId(member.peer_urls, token);
    for (const Member& other : members) {
      if (other.id == member.id) {
        return Refused(base::StrCat("member exists with identical ID ", base::HexId(member.id), " (\"",
                                    other.name, "\" and \"", name, "\")"));
      }
    }
    members.push_back(std::move(member));
  }
  std::sort(members.begin(), members.end(), [](const Member& a, const Member& b) { return a.id < b.id; });
  return members;
}

// The URLs of `urls` that are not in `others`, as "name=url".
std::string Missing(const std::string& name, const Urls& urls, const Urls& others) {
  std::vector<std::string> missing;
  for (const Url& url : urls) {
    if (std::find(others.begin(), others.end(), url) == others.end()) {
      missing.push_back(base::StrCat(name, "=", url.ToString()));
    }
  }
  return absl::StrJoin(missing, ",");
}

absl::Status CheckLocalName(const Config& config, const UrlsMap& map) {
  if (map.count(config.name) != 0) return absl::OkStatus();
  return Refused(
      base::StrCat("couldn't find local name \"", config.name, "\" in the initial cluster configuration"));
}

absl::Status CheckDuplicates(std::string_view what, const UrlsMap& map) {
  std::set<std::string> seen;
  for (const auto& [name, urls] : map) {
    for (const Url& url : urls) {
      if (!seen.insert(url.ToString()).second) {
        return Refused(base::StrCat(what, " cluster ", ToString(map), " has duplicate url"));
      }
    }
  }
  return absl::OkStatus();
}

absl::Status CheckAdvertised(const Config& config, const UrlsMap& map,
                             const BootstrapEnvironment& environment, bool& may_pass) {
  const Urls& initial = map.at(config.name);
  const Urls& advertised = config.advertise_peer_urls;
  UrlMatcher matcher(environment);
  if (matcher.Same(ToStrings(initial), ToStrings(advertised))) return absl::OkStatus();
  may_pass = !matcher.failure().ok();
  if (std::string missing = Missing(config.name, initial, advertised); !missing.empty()) {
    return Refused(
        base::StrCat("--initial-cluster has ", missing,
                     " but missing from --initial-advertise-peer-urls=", Join(advertised),
                     matcher.failure().ok() ? "" : base::StrCat(" (", matcher.failure().message(), ")")));
  }
  return Refused(base::StrCat("--initial-advertise-peer-urls has ", Missing(config.name, advertised, initial),
                              " but missing from --initial-cluster=", ToString(map)));
}

// What each other member that responds reports. One alone may be out of date. `timeout` is for each URL until the
// first response. Errors: kCancelled; if nobody responds, that of an unreachable member, or else the
// last one.
absl::StatusOr<std::vector<RemoteCluster>> ViewsOfOthers(const std::vector<Member>& members,
                                                         std::string_view local_name, Duration timeout,
                                                         const BootstrapEnvironment& environment) {
  std::vector<std::vector<std::string>> others;
  for (const Member& member : members) {
    if (member.name != local_name) others.push_back(member.peer_urls);
  }
  std::sort(others.begin(), others.end());
  std::vector<RemoteCluster> views;
  absl::Status last = absl::UnavailableError("there is no other member to ask");
  for (const std::vector<std::string>& urls : others) {
    absl::StatusOr<RemoteCluster> view =
        environment.fetch_cluster(urls, views.empty() ? timeout : kAskBeforeNew);
    if (absl::IsCancelled(view.status())) return view.status();
    if (view.ok()) {
      views.push_back(*std::move(view));
    } else if (!base::kUnreachable.Of(last)) {
      last = view.status();
    }
  }
  if (views.empty()) return last;
  return views;
}

const Member* ByName(const std::vector<Member>& members, std::string_view name) {
  for (const Member& member : members) {
    if (member.name == name) return &member;
  }
  return nullptr;
}

absl::Status CheckListedMembers(const Config& config, const BootstrapResult& founding,
                                const BootstrapEnvironment& environment) {
  const auto views = ViewsOfOthers(founding.members, config.name, kAskBeforeNew, environment);
  if (!views.ok()) return absl::IsCancelled(views.status()) ? views.status() : absl::OkStatus();
  for (const RemoteCluster& remote : *views) {
    if (absl::Status is_free = CheckMayFound(config, founding, remote, /*is_listed=*/true); !is_free.ok())
      return is_free;
  }
  return absl::OkStatus();
}

// For the refusal of a member without data, as after a recovery. `running` is empty if no listed member responds.
std::string AdviceToJoin(const Config& config, const RemoteCluster& running) {
  if (JoinsWithoutKvctl(config)) return "";
  const std::vector<std::string> urls = ToStrings(config.advertise_peer_urls);
  const auto own = std::ranges::find_if(running.members, [&urls](const Member& member) {
    return std::ranges::find_first_of(member.peer_urls, urls) != member.peer_urls.end();
  });
  const bool is_listed = own != running.members.end();
  return base::StrCat(is_listed                 ? "; for the settings with which this member joins: `"
                      : running.members.empty() ? "; if the cluster has other members by now: `"
                                                : "; the cluster runs without this member. To join it: `",
                      RecoverCommand(config, running.members, is_listed ? own->id : 0), "`");
}

// The registered members. Each entry must have the ID that belongs to its URLs.
absl::StatusOr<UrlsMap> ReadEntries(const Config& config,
                                    const std::vector<DiscoveryService::Entry>& entries) {
  UrlsMap all;
  for (const DiscoveryService::Entry& entry : entries) {
    auto map = ParseInitialCluster(entry.value);
    const std::string registered_id = absl::CEscape(entry.id.substr(0, kQuoted));
    if (!map.ok() || map->size() != 1) {
      return Refused(base::StrCat("discovery: invalid peer URL (", registered_id, " has registered \"",
                                  absl::CEscape(entry.value.substr(0, kQuoted)), "\")"));
    }
    const auto& [name, urls] = *map->begin();
    const std::string id = base::HexId(BootstrapMemberId(ToStrings(urls), TokenOf(config)));
    if (id != entry.id) {
      return Refused(base::StrCat("discovery: member \"", name, "\" has registered as ", registered_id,
                                  ", but its peer URLs and this token make it ", id,
                                  ": all members must be given the same discovery URL or token"));
    }
    if (!all.emplace(name, urls).second) {
      return Refused(base::StrCat("discovery: found duplicate name \"", name, "\""));
    }
  }
  return all;
}

// Empty unless this member has registered, and another one that has registered runs.
std::string AdviceAfterDiscovery(const Config& config, DiscoveryService& service,
                                 const BootstrapEnvironment& environment) {
  const absl::StatusOr<DiscoveryService::Listing> listing = service.List();
  const absl::StatusOr<UrlsMap> map = listing.ok() ? ReadEntries(config, listing->entries) : listing.status();
  if (!map.ok() || !map->contains(config.name)) return "";
  const auto views = ViewsOfOthers(MembersOf(*map, TokenOf(config)).value_or(std::vector<Member>()),
                                   config.name, kAskBeforeNew, environment);
  return views.ok() ? AdviceToJoin(config, views->front()) : "";
}

absl::StatusOr<UrlsMap> Discover(const Config& config, uint64_t local_id, const UrlsMap& self,
                                 const BootstrapEnvironment& environment) {
  std::unique_ptr<DiscoveryService> service = environment.discovery(config);
  auto entries = JoinDiscovery(*service, base::HexId(local_id), ToString(self), environment.pause);
  auto map = entries.ok() ? ReadEntries(config, *entries) : absl::StatusOr<UrlsMap>(entries.status());
  if (map.ok() && map->count(config.name) == 0) {
    map = Refused(base::StrCat("discovery: \"", config.name, "\" is listed under another name"));
  }
  if (!map.ok() && !absl::IsCancelled(map.status())) {
    return Refused(base::StrCat("failed to join discovery cluster (", map.status().message(), ")",
                                entries.ok() ? "" : AdviceAfterDiscovery(config, *service, environment)));
  }
  return map;
}

// The checks that need no other member.
absl::Status CheckMap(const Config& config, const UrlsMap& map, const BootstrapEnvironment& environment) {
  if (map.empty()) return Refused("initial cluster unset and no discovery endpoints found");
  if (absl::Status status = CheckLocalName(config, map); !status.ok()) return status;
  const auto check = [&](bool& may_pass) { return CheckAdvertised(config, map, environment, may_pass); };
  if (absl::Status status = Retrying(environment, check); !status.ok()) return status;
  return CheckDuplicates("initial", map);
}

uint64_t IdOfCluster(const std::vector<Member>& members) {
  std::vector<uint64_t> ids;
  ids.reserve(members.size());
  for (const Member& member : members) ids.push_back(member.id);
  return ClusterIdOf(std::move(ids));
}

absl::StatusOr<BootstrapResult> StartNew(const Config& config, const BootstrapEnvironment& environment,
                                         DataDir& dir) {
  auto map = InitialMap(config, environment);
  if (!map.ok()) return map.status();
  if (absl::Status status = CheckMap(config, *map, environment); !status.ok()) return status;
  auto members = MembersOf(*map, TokenOf(config));
  if (!members.ok()) return members.status();

  BootstrapResult result;
  result.mode = StartMode::kNew;
  result.local_id = ByName(*members, config.name)->id;
  if (config.ShouldDiscover()) {
    // A registration cannot be undone, so everything else that could fail comes first.
    if (absl::Status usable = dir.Prepare(); !usable.ok()) return usable;
    map = Discover(config, result.local_id, *map, environment);
    if (!map.ok()) return map.status();
    if (absl::Status status = CheckDuplicates("discovery", *map); !status.ok()) return status;
    members = MembersOf(*map, TokenOf(config));
    if (!members.ok()) return members.status();
  }
  result.cluster_id = IdOfCluster(*members);
  result.members = *std::move(members);
  if (absl::Status is_free = CheckListedMembers(config, result, environment); !is_free.ok()) return is_free;
  if (!config.discovery_srv.empty()) {
    // The names are numbers that differ from member to member, but all logs must begin with the same entries.
    for (Member& member : result.members) member.name.clear();
  }
  KVD_LOG(kInfo, "starting local member", {"local-member-id", base::HexId(result.local_id)},
          {"cluster-id", base::HexId(result.cluster_id)});
  return result;
}

// Whether this version can join the cluster: at least one other member knows the cluster version, and no
// version is too old or too new.
bool Compatible(const RemoteCluster& remote, uint64_t local_id, const BootstrapEnvironment& environment,
                bool* undecided, bool* unreachable) {
  bool known = false;
  *undecided = *unreachable = false;
  for (const Member& member : remote.members) {
    if (member.id == local_id || member.is_read_replica) continue;
    auto version = environment.fetch_version(member.peer_urls, kAskVersion);
    if (version.ok() && !version->has_value()) {
      *undecided = true;
      continue;
    }
    if (!version.ok()) {
      if (base::kUnreachable.Of(version.status())) *unreachable = true;
      KVD_LOG(kWarn, "failed to get version of remote peer", {"remote-member-id", base::HexId(member.id)},
              {"error", version.status()});
      continue;
    }
    // A new cluster has kMinClusterVersion until its leader knows the versions of all members.
    const bool too_old = **version < kOldestPeerVersion && **version != kMinClusterVersion;
    if (too_old || **version > ServerVersion().Cluster()) {
      KVD_LOG(kWarn, "cluster version of remote member is not compatible",
              {"remote-member-id", base::HexId(member.id)}, {"cluster-version", (*version)->ToString()},
              {"local-member-version", ServerVersion().ToString()});
      *unreachable = false;
      return false;
    }
    known = true;
  }
  return known;
}

absl::Status CheckCompatible(const Config& config, uint64_t local_id, const RemoteCluster& remote,
                             const BootstrapEnvironment& environment, bool& may_pass) {
  // A new cluster decides its version soon after its start.
  bool undecided = false;
  for (int asked = 1; !Compatible(remote, local_id, environment, &undecided, &may_pass); ++asked) {
    if (!undecided || asked == kAskUndecided) {
      std::string text = "incompatible with current running cluster";
      for (const Member& member : remote.members) {
        if (member.id == local_id || !HasWildcard(member.peer_urls)) continue;
        base::StrAppend(
            &text, "; the member ", base::HexId(member.id), " advertises ",
            absl::StrJoin(member.peer_urls, ","),
            ", which no other machine can reach. Give it the address of its machine as its peer URL");
      }
      return UnlessSkipped(config, StartCheck::kVersions, Refused(text));
    }
    if (absl::Status status = environment.pause(kUndecidedPause); !status.ok()) return status;
  }
  return absl::OkStatus();
}

// The one of `ours` that is `existing`, or null. Only URLs without an equal text are resolved, so that the
// name of a dead member causes no delay.
const Member* FindMatch(const std::vector<Member>& ours, const RemoteCluster& remote, const Member& existing,
                        UrlMatcher& matcher) {
  const auto equal = [](const Member& a, const Member& b) {
    return std::is_permutation(a.peer_urls.begin(), a.peer_urls.end(), b.peer_urls.begin(),
                               b.peer_urls.end());
  };
  for (const Member& our : ours) {
    if (equal(our, existing)) return &our;
  }
  for (const Member& our : ours) {
    const bool taken = std::any_of(remote.members.begin(), remote.members.end(),
                                   [&](const Member& other) { return equal(our, other); });
    if (!taken && matcher.Same(existing.peer_urls, our.peer_urls)) return &our;
  }
  return nullptr;
}

// Matches the members of the settings with those of the running cluster, by peer URLs, and returns the
// cluster's entry for this member. The errors are etcd's.
absl::StatusOr<const Member*> FindLocal(const std::vector<Member>& ours, const RemoteCluster& remote,
                                        const std::string& name, const BootstrapEnvironment& environment,
                                        bool& may_pass) {
  if (ours.size() != remote.members.size()) return Refused("member count is unequal");
  const Member* local = nullptr;
  for (const Member& existing : remote.members) {
    UrlMatcher matcher(environment);
    const Member* match = FindMatch(ours, remote, existing, matcher);
    if (match == nullptr) {
      if (!matcher.failure().ok()) may_pass = true;
      return Refused(base::StrCat("PeerURLs: no match found for existing member (", base::HexId(existing.id),
                                  ", [", absl::StrJoin(existing.peer_urls, " "), "]), last resolver error (",
                                  matcher.failure().message(), ")"));
    }
    if (match->name == name) local = &existing;
  }
  if (local == nullptr) {
    return Refused(base::StrCat("the running cluster has no member with the peer URLs of \"", name, "\""));
  }
  return local;
}

// Joins a cluster that has `local_id` as a member that has not started.
absl::StatusOr<BootstrapResult> JoinAs(const Config& config, uint64_t local_id, const RemoteCluster& remote,
                                       const BootstrapEnvironment& environment) {
  const auto check = [&](bool& may_pass) {
    return CheckCompatible(config, local_id, remote, environment, may_pass);
  };
  if (absl::Status status = Retrying(environment, check); !status.ok()) return status;

  BootstrapResult result;
  result.mode = StartMode::kJoin;
  result.local_id = local_id;
  result.cluster_id = remote.cluster_id;
  result.members = remote.members;
  std::sort(result.members.begin(), result.members.end(),
            [](const Member& a, const Member& b) { return a.id < b.id; });
  KVD_LOG(kInfo, "joining a running cluster", {"local-member-id", base::HexId(result.local_id)},
          {"cluster-id", base::HexId(result.cluster_id)});
  return result;
}

// The ID of this member in `remote`, if none of `views` shows that it has started.
absl::StatusOr<uint64_t> UnusedId(const Config& config, const std::vector<Member>& ours,
                                  const RemoteCluster& remote, const std::vector<RemoteCluster>& views,
                                  const BootstrapEnvironment& environment, bool& may_pass) {
  std::vector<Member> listed = ours;
  RemoteCluster running = remote;
  bootstrap_internal::IgnoreOtherReplicas(config.name, listed, running.members);
  auto local = FindLocal(listed, running, config.name, environment, may_pass);
  if (!local.ok()) {
    return Refused(base::StrCat("error validating peerURLs of cluster ", base::HexId(remote.cluster_id), ": ",
                                local.status().message(), AdviceToJoin(config, remote)));
  }
  const uint64_t id = (*local)->id;
  for (const RemoteCluster& view : views) {
    for (const Member& member : view.members) {
      if (member.id != id || !member.IsStarted()) continue;
      return Refused(
          base::StrCat("member ", base::HexId(id),
                       " has already been bootstrapped, and its data directory is empty: starting it again "
                       "without its data could lose writes. Check --data-dir, and that its disk is mounted. "
                       "If the data are lost: `",
                       RecoverCommand(config, view.members, id), "`, which shows how to start it again"));
    }
  }
  return id;
}

// The running cluster, and the ID that `member add` has made for this member.
absl::StatusOr<Admission> FindAdmission(const Config& config, const std::vector<Member>& ours,
                                        const BootstrapEnvironment& environment, bool& may_pass) {
  const auto views = ViewsOfOthers(ours, config.name, kAskBeforeJoin, environment);
  if (absl::IsCancelled(views.status())) return views.status();
  if (!views.ok()) {
    may_pass = base::kUnreachable.Of(views.status());
    return absl::Status(views.status().code(),
                        base::ToAbsl(base::StrCat("cannot fetch cluster info from peer urls: ",
                                                  views.status().message(), AdviceToJoin(config, {}))));
  }
  // A member that is behind may lack this one, or have an ID for it that was removed since.
  absl::Status refusal;
  std::map<uint64_t, int> reports;
  Admission best;
  int most = 0;
  for (const RemoteCluster& remote : *views) {
    const absl::StatusOr<uint64_t> id = UnusedId(config, ours, remote, *views, environment, may_pass);
    refusal.Update(id.status());
    if (!id.ok() || ++reports[*id] <= most) continue;
    most = reports[*id];
    best = {remote, *id};
  }
  if (most == 0) return refusal;
  return best;
}

absl::StatusOr<BootstrapResult> Join(const Config& config, const BootstrapEnvironment& environment) {
  if (config.ShouldDiscover()) {
    return Refused("discovery URL should not be set when joining existing initial cluster");
  }
  auto map = InitialMap(config, environment);
  if (!map.ok()) return map.status();
  if (absl::Status status = CheckLocalName(config, *map); !status.ok()) return status;
  if (absl::Status status = CheckDuplicates("initial", *map); !status.ok()) return status;
  auto ours = MembersOf(*map, config.initial_cluster_token);
  if (!ours.ok()) return ours.status();
  absl::StatusOr<Admission> admission = Retrying(
      environment, [&](bool& may_pass) { return FindAdmission(config, *ours, environment, may_pass); });
  if (admission.ok()) admission = bootstrap_internal::TakeRole(config, *std::move(admission), environment);
  if (!admission.ok()) return admission.status();
  return JoinAs(config, admission->local_id, admission->cluster, environment);
}

absl::StatusOr<BootstrapResult> AwaitAndEnter(const Config& config,
                                              const bootstrap_internal::Founding& founding,
                                              const BootstrapEnvironment& environment, DataDir& dir) {
  const absl::StatusOr<std::optional<Admission>> admission = AwaitCluster(config, founding, dir, environment);
  if (!admission.ok()) return admission.status();
  if (!admission->has_value()) return StartNew(config, environment, dir);
  return JoinAs(config, (*admission)->local_id, (*admission)->cluster, environment);
}

// --initial-cluster-state=auto.
absl::StatusOr<BootstrapResult> FormOrJoin(const Config& config, const BootstrapEnvironment& environment,
                                           DataDir& dir) {
  const UrlsMap initial_members = StaticMap(config);
  // Everything that can be wrong with the settings ends the start before it waits for others.
  absl::Status usable = initial_members.contains(config.name) ? CheckMap(config, initial_members, environment)
                                                              : CheckDuplicates("initial", initial_members);
  if (!usable.ok()) return usable;
  const absl::StatusOr<std::vector<Member>> members =
      MembersOf(initial_members, config.initial_cluster_token);
  if (!members.ok()) return members.status();
  const Member* own = ByName(*members, config.name);
  return AwaitAndEnter(config, {initial_members, IdOfCluster(*members), own == nullptr ? 0 : own->id},
                       environment, dir);
}

absl::StatusOr<BootstrapResult> Start(const Config& config, const BootstrapEnvironment& environment,
                                      DataDir& dir) {
  if (absl::Status joins = CheckReadReplicaJoins(config); !joins.ok()) return joins;
  switch (config.initial_cluster_state) {
    case ClusterState::kNew:
      return StartNew(config, environment, dir);
    case ClusterState::kExisting:
      return Join(config, environment);
    case ClusterState::kAuto:
      break;
  }
  return FormOrJoin(config, environment, dir);
}

}  // namespace

std::string DescribeSilence(const Config& config, const std::string& who, const absl::Status& error) {
  const bool has_other_ca = config.peer_tls.issuer && absl::StrContains(error.message(), "unknown authority");
  return base::StrCat(who, has_other_ca ? " has another cluster file (" : " does not respond (",
                      error.message(), ")");
}

absl::StatusOr<std::vector<Member>> InitialMembers(const Config& config) {
  return MembersOf(StaticMap(config), config.initial_cluster_token);
}

absl::StatusOr<BootstrapResult> StaticCluster(const Config& config, const BootstrapEnvironment& environment) {
  const UrlsMap map = StaticMap(config);
  if (absl::Status status = CheckMap(config, map, environment); !status.ok()) return status;
  absl::StatusOr<std::vector<Member>> members = MembersOf(map, config.initial_cluster_token);
  if (!members.ok()) return members.status();
  BootstrapResult result;
  result.local_id = ByName(*members, config.name)->id;
  result.cluster_id = IdOfCluster(*members);
  result.members = *std::move(members);
  return result;
}

absl::StatusOr<BootstrapResult> Bootstrap(const Config& config, const BootstrapEnvironment& environment,
                                          const Urls& join_at) {
  DataDir dir(config, *environment.fs);
  auto result = join_at.empty() ? Start(config, environment, dir)
                                : AwaitAndEnter(config, {.join_at = join_at}, environment, dir);
  if (result.ok()) {
    if (absl::Status usable = dir.Prepare(); !usable.ok()) result = usable;
  }
  if (!result.ok()) dir.Undo();
  return result;
}

absl::Status CheckVersionsOfOthers(uint64_t local_id, const std::vector<Member>& members,
                                   const BootstrapEnvironment& environment) {
  for (const Member& member : members) {
    if (member.id == local_id) continue;
    const absl::StatusOr<Version> version = environment.fetch_server_version(member.peer_urls, kAskVersion);
    if (absl::IsCancelled(version.status())) return version.status();
    if (!version.ok() || *version >= kOldestPeerVersion) continue;
    return Refused(base::StrCat(
        "member \"", member.name, "\" (", absl::StrJoin(member.peer_urls, ","), ") runs etcd ",
        version->ToString(),
        ", which exits when it reads log entries of a kvd. Either stop all members and start ",
        "them all as kvd, or upgrade them to etcd 3.5 first. etcd can still start on this data directory"));
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
