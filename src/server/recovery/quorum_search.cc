#include "server/recovery/quorum_search.h"

#include <algorithm>
#include <chrono>

#include "absl/strings/str_join.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "server/bootstrap/founding_rules.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/config/start_checks.h"
#include "server/recovery/recovered_member.h"
#include "server/recovery/split_brain.h"

namespace kvd::server {
namespace {

// Errors: kCancelled.
absl::StatusOr<bool> ConfirmsQuorum(const std::vector<std::string>& urls, const Config& member,
                                    const BootstrapEnvironment& environment) {
  // If this member has led until now, the others first need an election, or two.
  const Duration election = std::chrono::milliseconds(member.election_timeout_ms);
  const absl::Status read = environment.read_with_quorum(urls, std::chrono::seconds(1) + 4 * election);
  if (absl::IsCancelled(read)) return read;
  return read.ok();
}

// Errors: those of BootstrapEnvironment::fetch_cluster.
absl::StatusOr<bool> HasQuorumAt(const std::string& url, const Config& member, uint64_t cluster_id,
                                 const BootstrapEnvironment& environment) {
  const std::vector<std::string> own = ToStrings(member.advertise_peer_urls);
  if (std::ranges::count(own, url) > 0) return false;
  const Duration election = std::chrono::milliseconds(member.election_timeout_ms);
  const absl::StatusOr<RemoteCluster> cluster =
      environment.fetch_cluster({url}, std::chrono::seconds(1) + election);
  if (!cluster.ok()) return cluster.status();
  // Another cluster may have got the address of a former member.
  if (cluster->cluster_id != cluster_id && std::ranges::count(ToStrings(member.library.join), url) == 0 &&
      !HasMemberAt(cluster->members, std::set(own.begin(), own.end())))
    return false;
  return ConfirmsQuorum({url}, member, environment);
}

absl::Status CheckIsLost(const std::string& url, const absl::Status& error, const Config& member,
                         const std::vector<Member>& members, const std::vector<std::string>& given_up) {
  const bool is_embedded = member.library.is_embedded;
  // A program has no operator who could stop a member that hangs. That member shuts down when it wakes up.
  if (kNoMember.Of(error) || (is_embedded && kSilentMember.Of(error)) ||
      IsSkipped(member, StartCheck::kLeader))
    return absl::OkStatus();
  // An unrelated program may have got the address that a member had long ago.
  bool is_member = UrlsInSettings(member).contains(url);
  bool is_given_up = std::ranges::count(given_up, url) > 0;
  for (const Member& known : members) {
    if (std::ranges::count(known.peer_urls, url) == 0) continue;
    is_member = true;
    is_given_up = is_given_up || std::ranges::count(given_up, known.name) > 0;
  }
  if (!is_member || is_given_up) return absl::OkStatus();
  return absl::FailedPreconditionError(
      base::StrCat("the state of a member is unknown, and it may be part of a quorum: ", error.message(),
                   ". Nothing has changed. Correct that, stop that member, or go on without its data with ",
                   is_embedded ? "the flag --skip-start-checks=leader for this call"
                               : "--give-up=" + base::ShellWord(url)));
}

}  // namespace

std::set<std::string> UrlsToAsk(const Config& config, const FailoverRecord& record) {
  Ancestry ancestry;
  ancestry.Add(record);
  ancestry.peer_urls.insert(record.old_urls().begin(), record.old_urls().end());
  for (const Url& url : config.library.join) ancestry.peer_urls.insert(url.ToString());
  for (const Url& url : config.advertise_peer_urls) ancestry.peer_urls.erase(url.ToString());
  return ancestry.peer_urls;
}

absl::StatusOr<std::string> FindQuorum(const Config& member, uint64_t cluster_id,
                                       const std::set<std::string>& urls,
                                       const BootstrapEnvironment& environment) {
  for (const std::string& url : urls) {
    const absl::StatusOr<bool> has_quorum = HasQuorumAt(url, member, cluster_id, environment);
    if (absl::IsCancelled(has_quorum.status())) return has_quorum.status();
    if (has_quorum.value_or(false)) return url;
  }
  return "";
}

absl::Status CheckNoQuorum(const Config& member, const Ancestry& ancestry, const std::vector<Member>& members,
                           const std::optional<std::vector<std::string>>& given_up, GoOn go_on) {
  const absl::StatusOr<BootstrapEnvironment> network = SystemBootstrapEnvironment(member);
  if (!network.ok()) return network.status();
  absl::Status unknown;
  for (const std::string& url : ancestry.peer_urls) {
    if (absl::Status wanted = go_on(); !wanted.ok()) return wanted;
    const absl::StatusOr<bool> has_quorum = HasQuorumAt(url, member, ancestry.cluster_id, *network);
    if (!has_quorum.ok() && given_up)
      unknown.Update(CheckIsLost(url, has_quorum.status(), member, members, *given_up));
    if (!has_quorum.value_or(false)) continue;
    return absl::FailedPreconditionError(
        base::StrCat("the member at ", url,
                     " has a quorum, and a recovery would split its cluster. Nothing has changed. A member "
                     "joins a running "
                     "cluster without a recovery (\"A disk is lost\" in docs/recovery.md). To replace the "
                     "data of the whole "
                     "cluster, stop all members first"));
  }
  return unknown;
}

absl::Status CheckNoOtherSideServes(const Config& config, const RemoteMember& own,
                                    const Succession& succession, const std::vector<Member>& members,
                                    const BootstrapEnvironment& environment) {
  kvdpb::Standing ours;
  ours.set_cluster_id(own.cluster_id);
  ours.set_history(own.epoch);
  *ours.mutable_succession() = succession;
  std::vector<std::string> other_side;
  std::set<std::string> may_be_own;  // members of etcd send no status message
  for (const Member& member : members) {
    if (own.epoch == 0 || member.id == own.member_id || member.is_learner) continue;
    const absl::StatusOr<std::string> body =
        environment.fetch_status_message(member.peer_urls, std::chrono::seconds(1));
    if (absl::IsCancelled(body.status())) return body.status();
    FailoverRecord message;
    if (!body.ok() || !message.ParseFromString(*body)) continue;
    const kvdpb::Standing& other = message.standing();
    if (other.history() == own.epoch && other.has_leader()) return absl::OkStatus();
    if (BarsStart(ours, other)) other_side = member.peer_urls;
    if (other.history() == own.epoch || !message.has_standing())
      may_be_own.insert(member.peer_urls.begin(), member.peer_urls.end());
  }
  if (other_side.empty()) return absl::OkStatus();
  const absl::StatusOr<std::string> quorum = FindQuorum(config, own.cluster_id, may_be_own, environment);
  if (!quorum.ok() || !quorum->empty()) return quorum.status();
  // A member that has just lost its quorum, as in a restore of the others, still reports a leader.
  const absl::StatusOr<bool> serves = ConfirmsQuorum(other_side, config, environment);
  if (!serves.value_or(false)) return serves.status();
  const absl::StatusOr<RemoteCluster> theirs = environment.fetch_cluster(other_side, std::chrono::seconds(1));
  return UnlessSkipped(
      config, StartCheck::kCluster,
      absl::FailedPreconditionError(base::StrCat(
          "the member at ", absl::StrJoin(other_side, ","),
          " serves a recovery or a copy of this cluster, so this start could cause a split brain. "
          "This member cannot tell how many revisions only it has; its data are unchanged. "
          "To keep them, stop the members of that side (`systemctl disable --now kvd`), and start this "
          "member again. To join that side without them: `",
          RecoverCommand(config, theirs.value_or(RemoteCluster()).members, 0), "`")));
}

}  // namespace kvd::server
