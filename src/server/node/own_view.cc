#include "server/node/own_view.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "base/strings.h"
#include "server/membership/version.h"
#include "server/node/cluster/epoch_keeper.h"

namespace kvd::server {
namespace {

// etcd tells no version in its response. A cluster with such a member has the version of the oldest one.
std::string ApiVersionOfEtcd(const ClusterView& view) {
  if (!view.version || view.version->minor >= ServerVersion().minor) return "";
  return base::StrCat(view.version->major, ".", view.version->minor);
}

health::MemberFacts ViewOfMember(const NodeCore& core, const ClusterView& view, const Member& member,
                                 const Responses& responses, bool has_asked_all) {
  health::MemberFacts facts;
  facts.id = member.id;
  facts.name = member.name;
  facts.endpoint = member.client_urls.empty() ? "" : member.client_urls.front();
  facts.peer_urls = member.peer_urls;
  facts.is_learner = member.is_learner;
  facts.is_read_replica = member.is_read_replica;
  const auto response = responses.find(member.id);
  const bool is_connected = core.network.ActiveSince(member.id).has_value();
  // Read replicas need not reach one another. The voters report one that is down.
  const bool is_out_of_sight = member.is_learner && view.IsLocalLearner();
  if (response == responses.end() && !is_connected && (has_asked_all || !is_out_of_sight)) return facts;
  // Unless it names its leader, it is taken to follow the same one. That this member knows none says nothing about it.
  const uint64_t leader = core.replica.driver().leader();
  if (response == responses.end() && has_asked_all && leader == raft::kNoNode) return facts;
  etcdserverpb::StatusResponse& status = facts.status.emplace();
  status.set_leader(leader);
  if (response == responses.end()) {
    if (has_asked_all) facts.unread = "it is connected, but does not respond at its peer URL.";
    return facts;
  }
  const std::optional<kvdpb::Report>& report = response->second;
  status.set_version(report ? std::string(kEtcdVersion) : ApiVersionOfEtcd(view));
  if (report) {
    facts.Take(report->details());
    facts.epoch = report->details().history();
    status.set_leader(report->details().leader());
  }
  return facts;
}

// A leader has a quorum. So if this member seems to reach none, it only cannot open connections to the others.
void CountVotersOfLeader(uint64_t leader, std::vector<health::MemberFacts>& members) {
  const auto runs = [](const health::MemberFacts& member) { return !member.is_learner && member.status; };
  if (leader == raft::kNoNode || 2 * std::ranges::count_if(members, runs) >
                                     std::ranges::count(members, false, &health::MemberFacts::is_learner))
    return;
  for (health::MemberFacts& member : members) {
    if (member.is_learner || member.status) continue;
    member.status.emplace().set_leader(leader);
    member.unread = "it does not respond at its peer URL.";
  }
}

}  // namespace

health::ClusterFacts ViewOfCluster(const NodeCore& core, const EpochKeeper& epoch, const Responses& responses,
                                   bool has_asked_all) {
  const std::shared_ptr<const ClusterView> view = core.cluster.View();
  health::ClusterFacts facts;
  for (const auto& [id, member] : view->members) {
    facts.members.push_back(ViewOfMember(core, *view, member, responses, has_asked_all));
    if (const auto response = responses.find(id); response != responses.end() && response->second)
      facts.reports[id] = *response->second;
  }
  CountVotersOfLeader(core.replica.driver().leader(), facts.members);
  std::ranges::sort(facts.members, {}, &health::MemberFacts::name);
  for (const Alarm& alarm : core.alarms.List(AlarmType::kNone)) {
    if (!HasEffect(alarm.type)) continue;
    etcdserverpb::AlarmMember& listed = facts.alarms.emplace_back();
    listed.set_memberid(alarm.member);
    listed.set_alarm(static_cast<etcdserverpb::AlarmType>(alarm.type));
  }
  // This stands for a linearizable read, which would wait for seconds just when the verdict is needed.
  const bool is_led = std::ranges::any_of(facts.members, [](const health::MemberFacts& member) {
    return !member.is_learner && member.status && member.status->leader() != 0;
  });
  if (!is_led) facts.read_error = ErrorText(Error::kNoLeader);
  if (epoch.refused_members() > 0) facts.refuser = core.member_id;
  return facts;
}

}  // namespace kvd::server
