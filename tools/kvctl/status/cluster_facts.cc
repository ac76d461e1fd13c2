#include "status/cluster_facts.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "base/log.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/care.pb.h"
#include "members/member_epoch.h"
#include "members/member_role.h"
#include "status/member_page.h"

namespace kvd::ctl {
namespace {

constexpr int kExitNoMember = 2;
constexpr absl::Duration kPause = absl::Milliseconds(500);
constexpr absl::Duration kSettling = absl::Seconds(3);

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
    member->epoch = EpochIn(response);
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
             member.epoch == other.epoch;
    };
    if (other.status ? std::ranges::none_of(facts->members, is_same) : other.has_failed)
      facts->unlisted.push_back(std::move(other));
  }
}

// For a member without a report, such as one of etcd. `all` has `member`.
void ReadMetrics(GlobalOptions options, const std::vector<MemberFacts>& all, MemberFacts* member) {
  options.command_timeout = options.dial_timeout;
  const std::string metrics = ReadPage(options, member->endpoint, "/metrics").value_or("");
  const auto has = [&metrics](const std::string& line) {
    return absl::StrContains(metrics, "\n" + line + "\n");
  };
  member->program = ProgramIn(metrics);
  member->lacks_metrics = member->program.empty();
  member->unreached.clear();
  for (const MemberFacts& peer : all) {
    if (has(base::StrCat("etcd_network_active_peers{Local=\"", base::HexId(member->id), "\",Remote=\"",
                         base::HexId(peer.id), "\"} 0")))
      member->unreached.push_back(peer.id);
  }
}

void AskForReports(Session& session, ClusterFacts* facts) {
  facts->reports.clear();
  for (MemberFacts& member : facts->members) {
    member.unread.clear();
    if (!member.status || facts->reports.contains(member.id)) continue;
    kvdpb::ProblemsResponse all;
    const Status status = session.client().CallEndpoint(member.endpoint, kvdpb::ProblemsRequest(), &all);
    if (!status.ok() && status.code() != Code::kUnimplemented) member.unread = ErrorText(status);
    for (const kvdpb::Report& report : all.reports()) facts->reports.emplace(report.member_id(), report);
  }
  for (MemberFacts& member : facts->members) {
    if (!member.status) continue;
    const auto report = facts->reports.find(member.id);
    if (report != facts->reports.end()) member.unread.clear();
    if (report != facts->reports.end() && report->second.has_details()) {
      member.Take(report->second.details());
    } else {
      ReadMetrics(session.options(), facts->members, &member);
    }
  }
}

// Whether each voter that responds reaches the others that do.
bool AreConnected(const std::vector<MemberFacts>& members) {
  const auto counts = [](const MemberFacts& member) { return member.status && !member.is_learner; };
  return std::ranges::none_of(members, [&](const MemberFacts& member) {
    return counts(member) && std::ranges::any_of(members, [&](const MemberFacts& peer) {
             return counts(peer) && std::ranges::count(member.unreached, peer.id) > 0;
           });
  });
}

// A status lists the alarms too, as "memberID:1 alarm:NOSPACE ". A member of kvd that is fenced adds a CORRUPT of its own.
void FindAlarmsInStatus(ClusterFacts* facts) {
  for (const MemberFacts& member : facts->members) {
    if (!member.status) continue;
    for (const std::string& error : member.status->errors()) {
      etcdserverpb::AlarmMember alarm;
      if (!error.starts_with("memberID:") && !error.starts_with("alarm:")) continue;
      if (!google::protobuf::TextFormat::ParseFromString(error, &alarm)) continue;
      if (alarm.alarm() == etcdserverpb::NOSPACE || !facts->reports.contains(member.id))
        facts->alarms.push_back(alarm);
    }
    if (!facts->alarms.empty()) return;
  }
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
               facts->reports.at(member.id).serves() && member.status->leader() != 0;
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
  const Status listed = call(request, &alarms);
  facts->alarms = {alarms.alarms().begin(), alarms.alarms().end()};
  if (listed.ok()) return;
  FindAlarmsInStatus(facts);
  // etcd lists them only for an administrator.
  if (listed.code() != Code::kPermissionDenied) facts->alarms_error = ErrorText(listed);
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
  AskForReports(session, facts);
  // A member that has just started serves before all others have connected to it.
  const absl::Time settled = base::SteadyNow() + kSettling;
  while (!AreConnected(facts->members) && base::SteadyNow() < settled) {
    absl::SleepFor(kPause);
    AskForReports(session, facts);
  }
  // Another member has reached it.
  for (MemberFacts& member : facts->members)
    member.has_failed |= !member.status && facts->reports.contains(member.id);
  ReadTogether(session.client(), facts);
  return Success();
}

}  // namespace kvd::ctl
