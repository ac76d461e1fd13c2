#include "server/start/questions.h"

#include "base/log.h"
#include "base/strings.h"
#include "net/startup/blocking_loop.h"
#include "server/bootstrap/member_network.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/config/start_checks.h"
#include "server/node/integrity/member_hash.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/snapshot_checks.h"
#include "server/recovery/failover/forced_alarms.h"
#include "server/recovery/quorum_search.h"
#include "server/start/identity_check.h"
#include "server/start/refusals.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

constexpr size_t kMaxAnswerBytes = 64 << 10;

absl::StatusOr<MemberHash> AskForHash(const Config& config, uint64_t cluster_id, const Member& member,
                                      int64_t revision, const HashRequests& requests,
                                      const std::shared_ptr<net::Routes>& routes, net::BlockingLoop& loop) {
  // As long as etcd waits.
  const base::Nanos timeout =
      std::chrono::seconds(5) + 2 * std::chrono::milliseconds(config.election_timeout_ms);
  net::PeerRequest request;
  request.path = std::string(peer_path::kHashKv);
  request.headers.Add("Content-Type", "application/json");
  request.headers.Add("X-Etcd-Cluster-ID", base::HexId(cluster_id));
  request.body = HashRequest(revision);
  const net::HttpCallOptions options{
      .connect_timeout = timeout, .timeout = timeout, .max_body_bytes = kMaxAnswerBytes};
  absl::Status last = absl::UnavailableError("the member has no peer URL");
  for (const std::string& url : member.peer_urls) {
    auto answer = loop.Http(url, request, options, requests.tls, routes);
    if (absl::IsCancelled(answer.status())) return answer.status();
    if (answer.ok() && answer->status == 200) return ReadMemberHash(answer->body);
    last = answer.ok()
               ? absl::UnavailableError(base::StrCat("HTTP status ", answer->status, ": ", answer->body))
               : answer.status();
  }
  return last;
}

// The feature gate InitialCorruptCheck. As in etcd, a member that does not respond, or has compacted to
// another revision, only causes a warning.
absl::Status CompareWithPeers(const Config& config, const StartFacts& facts, const storage::Store& store,
                              const HashRequests& requests) {
  if (!config.features.initial_corrupt_check) return absl::OkStatus();
  const std::string local_id = base::HexId(facts.own.member_id);
  KVD_LOG(kInfo, "starting initial corruption check", {"local-member-id", local_id});
  const storage::DamageProbe probe;
  const storage::HashResult local = store.HashKv(0);
  if (probe.found()) return absl::OkStatus();  // the member starts, and repairs itself
  if (local.error != storage::StoreError::kNone) {
    return absl::InternalError(base::StrCat(local_id, " failed to fetch hash"));
  }
  net::BlockingLoop loop(requests.cancel_fd);
  const std::shared_ptr<net::Routes> routes = PeerRoutes(config);
  int different = 0;
  for (const Member& member : facts.members) {
    if (member.id == facts.own.member_id || member.is_read_replica) continue;
    const auto remote =
        AskForHash(config, facts.own.cluster_id, member, local.hash_revision, requests, routes, loop);
    if (absl::IsCancelled(remote.status())) return remote.status();
    const std::string remote_id = base::HexId(member.id);
    if (!remote.ok()) {
      KVD_LOG(kWarn, "cannot fetch hash from remote peer", {"remote-peer-id", remote_id},
              {"revision", local.hash_revision}, {"error", remote.status()});
    } else if (remote->compact_revision != local.compact_revision) {
      KVD_LOG(kWarn, "found different compact revision values from remote peer",
              {"remote-peer-id", remote_id}, {"local-member-compact-revision", local.compact_revision},
              {"remote-peer-compact-revision", remote->compact_revision});
    } else if (remote->hash != local.hash && AreOfOneKind(*remote, ToMemberHash(local))) {
      ++different;
      KVD_LOG(kWarn, "found different hash values from remote peer", {"remote-peer-id", remote_id},
              {"revision", local.hash_revision}, {"local-member-hash", local.hash},
              {"remote-peer-hash", remote->hash});
    }
  }
  if (different > 0) {
    return UnlessSkipped(
        config, StartCheck::kCorruption,
        absl::DataLossError(base::StrCat(
            local_id, " found data inconsistency with peers; to get the data of the other members: `",
            RecoverCommand(config, facts.members, facts.own.member_id), "`")));
  }
  KVD_LOG(kInfo, "initial corruption checking passed; no corruption", {"local-member-id", local_id});
  return absl::OkStatus();
}

// For a member of the library that is alone, and has addresses to join.
absl::Status CheckJoinsNoOtherStore(const Config& config, const StartFacts& facts,
                                    const BootstrapEnvironment& environment) {
  if (facts.members.size() != 1 || AwaitsFirstService(facts.failover)) return absl::OkStatus();
  // Stores that began without a port have equal IDs, so only the URLs tell.
  const std::vector<std::string> own_urls = ToStrings(config.advertise_peer_urls);
  for (const std::string& url : ToStrings(config.library.join)) {
    const absl::StatusOr<RemoteCluster> other = environment.fetch_cluster({url}, std::chrono::seconds(1));
    if (!other.ok() || std::ranges::count(other->members, own_urls, &Member::peer_urls) > 0) continue;
    // A recovered member has to run, to stop the members that it has superseded.
    if (other->cluster_id == facts.own.cluster_id && std::ranges::count(facts.failover.join_urls(), url) > 0)
      continue;
    return absl::FailedPreconditionError(base::StrCat(config.data_dir,
                                                      " has a store of its own, which cannot join that at ",
                                                      url, "; join with an empty directory"));
  }
  return absl::OkStatus();
}

absl::Status AddEndOfAlarms(const Config& config, const StartFacts& facts, MemberDisk& disk,
                            const storage::Store& store) {
  const storage::DamageProbe probe;
  absl::StatusOr<std::vector<std::string>> entries =
      PlanEndOfAlarms(config, facts.own.member_id, store, *facts.log);
  if (probe.found()) return WithAdvice(config, disk, probe.status());
  if (!entries.ok()) return entries.status();
  for (std::string& data : *entries) disk.AddForcedEntry(std::move(data));
  return absl::OkStatus();
}

absl::StatusOr<StartAnswers> SearchOthers(const Config& config, const StartFacts& facts,
                                          const storage::Store& store,
                                          const BootstrapEnvironment& environment) {
  const StartSearch search = SearchFor(config, facts);
  if (search == StartSearch::kNone) return StartAnswers();
  if (search == StartSearch::kOtherSide) {
    const absl::Status alone = CheckNoOtherSideServes(
        config, facts.own, SuccessionIn(store, facts.own.cluster_id), facts.members, environment);
    if (!alone.ok()) return alone;
    return StartAnswers();
  }
  Ancestry known{.peer_urls = UrlsToAsk(config, facts.failover)};
  if (search == StartSearch::kAnyQuorum) {
    known.Add(facts.members);
    known.Add(SuccessionIn(store, facts.own.cluster_id));
  }
  const absl::StatusOr<std::string> url =
      FindQuorum(config, facts.own.cluster_id, known.peer_urls, environment);
  if (!url.ok()) return url.status();
  return StartAnswers{.quorum_url = *url};
}

}  // namespace

absl::StatusOr<StartAnswers> AskOthers(const Config& config, const StartFacts& facts, MemberDisk& disk,
                                       const BootstrapEnvironment& environment, const HashRequests& hashes) {
  const bool is_forced = IsForced(config, facts);
  absl::Status status = CheckJoinsNoOtherStore(config, facts, environment);
  if (status.ok() && !is_forced) status = CheckIsNoClone(config, facts.own, facts.members, environment);
  if (status.ok() && !is_forced && disk.has_etcd_files()) {
    status = UnlessSkipped(config, StartCheck::kVersions,
                           CheckVersionsOfOthers(facts.own.member_id, facts.members, environment));
  }
  if (!status.ok()) return status;
  if (!facts.database_damage.empty()) return StartAnswers();

  // Only now, because this converts the database of an etcd, which takes time and disk space.
  const absl::StatusOr<const storage::Store*> store = disk.InspectStore();
  status = store.status();
  if (status.ok() && (*store)->applied().index > 0) status = CheckTables(**store, config.max_learners);
  if (!status.ok()) return WithAdvice(config, disk, status);
  status = is_forced ? AddEndOfAlarms(config, facts, disk, **store)
                     : CompareWithPeers(config, facts, **store, hashes);
  if (!status.ok()) return status;
  // Last, so that the others have little time to elect a leader before this member runs.
  return SearchOthers(config, facts, **store, environment);
}

}  // namespace kvd::server
