#include "status/cluster_facts.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/care.pb.h"
#include "members/member_history.h"
#include "members/member_role.h"
#include "status/member_page.h"

namespace kvd::ctl {
namespace {

constexpr int kExitNoMember = 2;
constexpr absl::Duration kPause = absl::Milliseconds(500);
constexpr int kMostPauses = 6;

// Any member can tell, also one without a leader: it then answers from what it has.
Exit FindMembers(Client& client, ClusterFacts* facts) {
  const etcdserverpb::MemberListRequest request = MemberListRequestWithRoles(false);
  etcdserverpb::MemberListResponse response;
  const Status status = client.Call(request, &response, Retry::kRead);
  if (!status.ok()) {
    const char* const advice = embed::ErrorOf(status) == Error::kUserEmpty
                                   ? "\nAuthentication is on, so add --user."
                                   : "\nAre --endpoints right, and do members run there?";
    return Fail(kExitNoMember, "no endpoint says who the members are: " + ErrorText(status) + advice);
  }
  for (const etcdserverpb::Member& member : response.members()) {
    MemberFacts& known = facts->members.emplace_back();
    known.id = member.id();
    known.name = member.name();
    known.endpoint = member.clienturls().empty() ? "" : member.clienturls(0);
    known.peer_urls = {member.peerurls().begin(), member.peerurls().end()};
    known.is_learner = member.islearner();
    known.is_read_replica = IsReadReplica(member);
  }
  std::sort(facts->members.begin(), facts->members.end(),
            [](const MemberFacts& a, const MemberFacts& b) { return a.name < b.name; });
  return Success();
}

// The status has the version of the API. Every release of kvd has its own version among its metrics.
std::string ProgramIn(const std::string& metrics) {
  constexpr std::string_view kBefore = "\nkvd_server_version{version=\"";
  const size_t at = metrics.find(kBefore);
  if (at == std::string::npos) return absl::StrContains(metrics, "\netcd_server_version{") ? "etcd" : "";
  const size_t start = at + kBefore.size();
  return "kvd " + metrics.substr(start, metrics.find('"', start) - start);
}

void AskMember(Client& client, MemberFacts* member) {
  if (member->endpoint.empty()) return;
  etcdserverpb::StatusResponse response;
  Presence presence = Presence::kResponse;
  const Status status = client.Probe(member->endpoint, &response, &presence);
  if (status.ok()) {
    member->history = HistoryIn(response);
    member->status = std::move(response);
  } else {
    member->error = ConnectionError(status);
    member->has_failed = presence != Presence::kNone;
  }
}

// The list of members comes from one endpoint. Another one may have gone its own way.
void AskOtherEndpoints(Client& client, ClusterFacts* facts) {
  for (const std::string& endpoint : client.endpoints()) {
    const auto is_there = [&](const MemberFacts& member) {
      return base::UrlParts(member.endpoint).authority == base::UrlParts(endpoint).authority;
    };
    if (std::ranges::any_of(facts->members, is_there)) continue;
    MemberFacts other;
    other.name = other.endpoint = endpoint;
    AskMember(client, &other);
    const auto is_same = [&other](const MemberFacts& member) {
      return member.status && member.status->header().member_id() == other.status->header().member_id() &&
             member.history == other.history;
    };
    if (other.status ? std::ranges::none_of(facts->members, is_same) : other.has_failed)
      facts->unlisted.push_back(std::move(other));
  }
}

// `all` has `member`. Returns whether it reaches the other voters.
bool ReadMetrics(GlobalOptions options, const std::vector<MemberFacts>& all, MemberFacts* member) {
  if (!member->status) return true;
  options.command_timeout = options.dial_timeout;
  const std::string metrics = ReadPage(options, member->endpoint, "/metrics").value_or("");
  const auto has = [&metrics](const std::string& line) {
    return absl::StrContains(metrics, "\n" + line + "\n");
  };
  member->program = ProgramIn(metrics);
  member->members_in_file = CountInMetrics(metrics, "kvd_cluster_file_members").value_or(0);
  member->awaited_voters = CountInMetrics(metrics, "kvd_cluster_awaited_voters");
  member->is_disputed = has("kvd_digest_disputed 1");
  member->is_damaged = has("kvd_database_damaged 1");
  member->unreached.clear();
  for (const MemberFacts& peer : all) {
    if (member->is_learner || peer.is_learner || !peer.status) continue;
    if (has(base::StrCat("etcd_network_active_peers{Local=\"", base::HexId(member->id), "\",Remote=\"",
                         base::HexId(peer.id), "\"} 0")))
      member->unreached.push_back(peer.id);
  }
  return member->unreached.empty();
}

// A read that needs a majority, and the alarms. Without a majority both would only take time.
void ReadTogether(Client& client, ClusterFacts* facts) {
  const auto voters = [facts](bool answering) {
    return std::count_if(facts->members.begin(), facts->members.end(),
                         [answering](const MemberFacts& member) {
                           return !member.is_learner && (member.status.has_value() || !answering);
                         });
  };
  if (2 * voters(true) <= voters(false)) return;
  etcdserverpb::RangeRequest read;
  read.set_key("health");
  etcdserverpb::RangeResponse answer;
  // The given endpoint may be the one that is out of service.
  const auto serving =
      std::find_if(facts->members.begin(), facts->members.end(), [facts](const MemberFacts& member) {
        return member.status && !member.is_learner && facts->reports.contains(member.id) &&
               facts->reports.at(member.id).serves();
      });
  const auto call = [&](const auto& request, auto* response) {
    return serving == facts->members.end() ? client.Call(request, response, Retry::kRead)
                                           : client.CallEndpoint(serving->endpoint, request, response);
  };
  const Status status = call(read, &answer);
  // Permission denied also proves that a majority has answered.
  if (!status.ok() && status.code() != Code::kPermissionDenied) {
    facts->read_error = ErrorText(status);
  }
  etcdserverpb::AlarmRequest request;
  request.set_action(etcdserverpb::AlarmRequest::GET);
  etcdserverpb::AlarmResponse alarms;
  if (call(request, &alarms).ok()) {
    facts->alarms = {alarms.alarms().begin(), alarms.alarms().end()};
  }
}

}  // namespace

kvdpb::ProblemsResponse AskProblems(Client& client, const std::string& endpoint) {
  kvdpb::ProblemsResponse response;
  const Status status = client.CallEndpoint(endpoint, kvdpb::ProblemsRequest(), &response);
  return status.ok() ? response : kvdpb::ProblemsResponse();
}

Exit AskCluster(Session& session, ClusterFacts* facts) {
  if (Exit exit = FindMembers(session.client(), facts); !exit.ok()) return exit;
  for (MemberFacts& member : facts->members) AskMember(session.client(), &member);
  AskOtherEndpoints(session.client(), facts);
  // A member that has just started serves before all others have connected to it.
  int pauses = kMostPauses;
  for (MemberFacts& member : facts->members) {
    while (!ReadMetrics(session.options(), facts->members, &member) && pauses-- > 0) absl::SleepFor(kPause);
  }
  for (const MemberFacts& member : facts->members) {
    if (!member.status || facts->reports.contains(member.id)) continue;
    const kvdpb::ProblemsResponse all = AskProblems(session.client(), member.endpoint);
    for (const kvdpb::Report& report : all.reports()) facts->reports.emplace(report.member_id(), report);
  }
  // Another member has reached it.
  for (MemberFacts& member : facts->members)
    member.has_failed |= !member.status && facts->reports.contains(member.id);
  ReadTogether(session.client(), facts);
  return Success();
}

}  // namespace kvd::ctl
