// member leave.
#include <algorithm>
#include <string>
#include <string_view>

#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "base/log.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.pb.h"
#include "members/member_changes.h"
#include "members/member_names.h"
#include "members/obstacle.h"
#include "members/stateful_set.h"

namespace kvd::ctl {
namespace {

// After a restart, members connect only when DNS has their new addresses, which it caches for 30 s. Our pods have a grace period of 60 s.
constexpr absl::Duration kAwaitLeavers = absl::Seconds(45);
constexpr absl::Duration kLeaversPause = absl::Milliseconds(250);

// The member that all endpoints belong to.
Exit FindMemberOfEndpoints(Client& client, etcdserverpb::ResponseHeader* member) {
  etcdserverpb::StatusResponse response;
  const Status status = client.Call(etcdserverpb::StatusRequest(), &response, Retry::kRead);
  if (!status.ok()) return FailedCall(status);
  *member = response.header();
  if (client.endpoints().size() == 1) return Success();
  for (const std::string& endpoint : client.endpoints()) {
    const bool responds = client.Probe(endpoint, &response).ok();
    if (responds && response.header().member_id() == member->member_id()) continue;
    return Fail(kExitError, base::StrCat("no member has left: ",
                                         responds ? "the endpoints belong to several members"
                                                  : base::StrCat(endpoint, " does not respond"),
                                         "; pass only the endpoint of the member that is to leave"));
  }
  return Success();
}

bool IsLoopbackEndpoint(std::string_view endpoint) {
  if (endpoint.starts_with("unix")) return true;
  if (const size_t scheme = endpoint.find("://"); scheme != std::string_view::npos)
    endpoint.remove_prefix(scheme + 3);
  return endpoint.starts_with("127.") || endpoint.starts_with("localhost:") || endpoint.starts_with("[::1]:");
}

Exit FindMemberOfPod(Client& client, const StatefulSetPod& pod, etcdserverpb::ResponseHeader* member) {
  // A member on a loopback address runs in this pod, whatever its name is.
  if (std::all_of(client.endpoints().begin(), client.endpoints().end(), IsLoopbackEndpoint)) {
    return FindMemberOfEndpoints(client, member);
  }
  etcdserverpb::MemberListResponse list;
  if (const Status status = MemberChanges(client).List(&list); !status.ok()) return FailedCall(status);
  *member = list.header();
  int matches = 0;
  for (const etcdserverpb::Member& listed : list.members()) {
    if (!pod.Runs(listed.name(), {listed.peerurls().begin(), listed.peerurls().end()})) continue;
    member->set_member_id(listed.id());
    ++matches;
  }
  if (matches == 1) return Success();
  return Fail(kExitError, base::StrCat("no member has left: ", matches,
                                       " members have the name or the host name of the pod ", pod.name,
                                       "; pass the member's loopback address as the endpoint"));
}

// A StatefulSet that is updated and scaled down at once stops a remaining pod together with the surplus ones. Their
// removal may need the vote of its member.
void AwaitSurplusMembers(Client& client, const StatefulSetPod& pod) {
  const auto is_surplus = [&pod](const etcdserverpb::Member& member) {
    return pod.IsSurplusMember(member.name());
  };
  const absl::Time deadline = base::SteadyNow() + kAwaitLeavers;
  while (pod.replicas > 0 && base::SteadyNow() < deadline) {
    etcdserverpb::MemberListResponse list;
    if (!MemberChanges(client).List(&list).ok()) return;
    if (std::none_of(list.members().begin(), list.members().end(), is_surplus)) return;
    absl::SleepFor(kLeaversPause);
  }
}

Exit CheckIsLeaving(Client& client, const std::string& which, uint64_t leaving) {
  uint64_t id = 0;
  if (Exit exit = FindMemberId(client, which, &id); !exit.ok() || id == leaving) return exit;
  return Fail(kExitBadArgs,
              base::StrCat("no member has left: ", which, " is not the member at the endpoint; ",
                           "`member remove` takes any member"));
}

class LeaveCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("if-scaled-down", &if_scaled_down_,
               "in a pod of a StatefulSet: only if the set is to have fewer pods than this one's number");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    etcdserverpb::ResponseHeader leaving;
    if (if_scaled_down_) {
      const absl::StatusOr<StatefulSetPod> pod = ReadStatefulSetPod(session.options(), session.env());
      if (!pod.ok()) return Fail(kExitError, std::string(pod.status().message()));
      if (!pod->IsSurplus()) {
        AwaitSurplusMembers(session.client(), *pod);
        session.output().SetOne(BoolNode("left", false));
        session.out() << "the member stays: the StatefulSet " << pod->set << " has " << pod->replicas
                      << " replicas, and this is pod " << pod->number << "\n";
        return Success();
      }
      if (Exit found = FindMemberOfPod(session.client(), *pod, &leaving); !found.ok()) return found;
    } else if (Exit found = FindMemberOfEndpoints(session.client(), &leaving); !found.ok()) {
      return found;
    }
    const uint64_t id = leaving.member_id();
    for (const std::string& which : args) {
      if (Exit exit = CheckIsLeaving(session.client(), which, id); !exit.ok()) return exit;
    }
    MemberChanges changes(session.client());
    // A pod ends also if its member stays, which can cost the quorum.
    const absl::Time deadline = base::SteadyNow() + (if_scaled_down_ ? kAwaitLeavers : absl::ZeroDuration());
    Status status = changes.Remove(id);
    while (ErrorOf(status) == Error::kUnhealthy && base::SteadyNow() < deadline) status = changes.Remove(id);
    if (!status.ok()) return RefusedChange(session, status);
    session.output().Set(
        {BoolNode("left", true), IdNode("id", id), IdNode("clusterId", leaving.cluster_id())});
    session.out() << "Member " << base::HexId(id) << " has left the cluster "
                  << base::HexId(leaving.cluster_id()) << "\n";
    return Success();
  }

 private:
  bool if_scaled_down_ = false;
};

}  // namespace

std::vector<CommandEntry> LeaveCommands() {
  return {{"member leave", "[MEMBER]", "remove the member at the endpoint",
           [] { return std::make_unique<LeaveCommand>(); }}};
}

}  // namespace kvd::ctl
