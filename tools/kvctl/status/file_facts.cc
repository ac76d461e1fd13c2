#include "status/file_facts.h"

#include <algorithm>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "server/config/cluster_file.h"
#include "server/membership/initial_members.h"
#include "status/member_page.h"

namespace kvd::ctl {

std::vector<ClusterReport::Problem> AskWaitingMembers(const GlobalOptions& options,
                                                      const std::vector<std::string>& endpoints) {
  if (!options.issuer) return {};
  const absl::StatusOr<server::ClusterFile> file = server::ClusterFile::Read(options.cluster_file);
  if (!file.ok()) return {};
  GlobalOptions as_peer;
  as_peer.issuer = file->peer_ca;
  as_peer.dial_timeout = as_peer.command_timeout = options.dial_timeout;
  std::vector<ClusterReport::Problem> waiting;
  for (const std::string& endpoint : endpoints) {
    const base::UrlParts parts(endpoint);
    if (!parts.port) continue;
    const server::ClusterFile::Address at{std::string(parts.host), *parts.port};
    const std::string obstacle = ReadPage(as_peer, at.PeerUrl(), server::kObstaclePath).value_or("");
    if (obstacle.empty()) continue;
    waiting.push_back({base::StrCat("The member at ", endpoint, " has no data, and waits: ", obstacle, "."),
                       "It goes on by itself once that is corrected. All machines need the same CAs in their "
                       "cluster file, and open ports for clients and peers.",
                       "waitingToJoin"});
  }
  return waiting;
}

void AddFileFacts(const GlobalOptions& options, ClusterFacts& facts) {
  if (!options.issuer) return;
  std::set<std::string> silent(options.endpoints.begin(), options.endpoints.end());
  for (const MemberFacts& member : facts.members) {
    // A machine that is down would only cost a second timeout.
    if (!member.status && absl::StrContains(absl::AsciiStrToLower(member.error), "refused")) {
      silent.insert(member.endpoint);
    } else {
      silent.erase(member.endpoint);
    }
  }
  facts.waiting = AskWaitingMembers(options, {silent.begin(), silent.end()});
  const absl::StatusOr<server::ClusterFile> file = server::ClusterFile::Read(options.cluster_file);
  if (!file.ok()) return;
  for (const auto& [name, at] : file->members) facts.listed_peers.push_back(at.PeerUrl());
}

}  // namespace kvd::ctl
