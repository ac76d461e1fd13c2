#include "server/recovery/failover/rejoin.h"

#include "base/strings.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/quorum_search.h"

namespace kvd::server {

absl::Status RenameDataToRejoin(const Config& config, base::FileSystem& fs, bool was_removed,
                                const std::vector<Member>& members) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  if (PhaseOf(*record) == FailoverPhase::kRejoining) return DataDir(config, fs).RenameOldData({});
  // The recovered cluster also reports this member as removed, but it may have the only copy of some writes.
  if (HasShutDown(*record)) return absl::OkStatus();
  if (was_removed && config.HasClusterFile())
    return base::WriteFileAtomically(fs, MemberPath(config.data_dir, file_name::kRemoved), "");
  return was_removed && (config.initial_cluster_state == ClusterState::kAuto || !config.library.join.empty())
             ? DataDir(config, fs).RenameOldData(members)
             : absl::OkStatus();
}

std::string RemovedMemberDir(const Config& config) {
  return base::JoinPath(config.data_dir, file_name::kRemovedMember);
}

Urls UrlsToJoin(const Config& config, const FailoverRecord& removed) {
  if (PhaseOf(removed) != FailoverPhase::kRejoining) return config.library.join;
  return ParseUrls(std::vector<std::string>(removed.successor_urls().begin(), removed.successor_urls().end()))
      .value_or(Urls());
}

std::string CommandToJoin(const Config& config, base::FileSystem& fs) {
  const FailoverRecord record = ReadFailover(fs, config.MemberDir()).value_or(FailoverRecord());
  if (!HasShutDown(record)) return RecoverCommand(config, ReadPeers(fs, config.MemberDir()), 0);
  Member other;
  other.client_urls.assign(record.standing().client_urls().begin(), record.standing().client_urls().end());
  return RecoverCommand(config, {other}, 0);
}

std::string WhyItStaysDown(const Config& config, FailoverRecord record, uint64_t cluster_id,
                           const std::vector<Member>& members, const BootstrapEnvironment& environment) {
  const std::set<std::string> met(record.successor_urls().begin(), record.successor_urls().end());
  Ancestry ancestry{.peer_urls = UrlsToAsk(config, record)};
  ancestry.Add(members);
  std::erase_if(ancestry.peer_urls, [&met](const std::string& url) { return met.contains(url); });
  std::string url;
  for (const std::set<std::string>& urls : {met, ancestry.peer_urls}) {
    if (url.empty() && environment.fetch_cluster)
      url = FindQuorum(config, cluster_id, urls, environment).value_or("");
  }
  std::vector<Member> running(1);
  running[0].client_urls.assign(record.standing().client_urls().begin(),
                                record.standing().client_urls().end());
  if (!url.empty()) {
    constexpr std::chrono::seconds kTimeout{1};
    running = environment.fetch_cluster({url}, kTimeout).value_or(RemoteCluster{0, running}).members;
    record.clear_successor_urls();
    record.add_successor_urls(url);
    // The count was made for the side that this member has met.
    if (environment.fetch_member(url, kTimeout).value_or(RemoteMember()).epoch != record.standing().history())
      record.clear_own_revisions();
  }
  return base::StrCat(FailoverMessage(record), "; to join it: `", RecoverCommand(config, running, 0), "`");
}

}  // namespace kvd::server
