#include "members/member_changes.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.pb.h"
#include "go_format.h"
#include "members/learner.h"
#include "members/member_role.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::Member;
using etcdserverpb::MemberListResponse;

constexpr absl::Duration kRepeat = absl::Milliseconds(500);
// etcd counts a member as healthy after it has been connected for this time, and refuses changes that need it
// before.
constexpr absl::Duration kSettle = absl::Seconds(15);

template <typename Request, typename Response>
Status UntilSettled(Client& client, const Request& request, Response* response) {
  const absl::Time deadline = base::SteadyNow() + kSettle;
  while (true) {
    Status status = client.Call(request, response, Retry::kWrite);
    const bool settling = ErrorOf(status) == Error::kUnhealthy || IsOverloaded(status);
    if (status.ok() || !settling || base::SteadyNow() >= deadline) return status;
    absl::SleepFor(kRepeat);
  }
}

}  // namespace

Status MemberChanges::List(MemberListResponse* response) {
  return client_.Call(MemberListRequestWithRoles(true), response, Retry::kRead);
}

const Member* MemberChanges::FindByUrls(const MemberListResponse& list,
                                        const std::vector<std::string>& urls) {
  for (const Member& member : list.members()) {
    for (const std::string& url : member.peerurls()) {
      if (std::find(urls.begin(), urls.end(), url) != urls.end()) return &member;
    }
  }
  return nullptr;
}

// After a timeout the member may have been added all the same. The list of members shows it.
Status MemberChanges::AddLearner(const std::vector<std::string>& urls, uint64_t* id, bool as_read_replica) {
  etcdserverpb::MemberAddRequest request;
  for (const std::string& url : urls) request.add_peerurls(url);
  request.set_islearner(true);
  if (as_read_replica) AskForReadReplica(&request);
  const absl::Time deadline = base::SteadyNow() + kSettle;
  while (true) {
    etcdserverpb::MemberAddResponse response;
    Status status = UntilSettled(client_, request, &response);
    *id = response.member().id();
    if (status.code() != Code::kDeadlineExceeded || base::SteadyNow() >= deadline) return status;
    MemberListResponse list;
    if (!List(&list).ok()) continue;
    const Member* added = FindByUrls(list, urls);
    if (added == nullptr || !added->islearner() || !added->name().empty()) continue;
    *id = added->id();
    return {};
  }
}

Status MemberChanges::Remove(uint64_t id) {
  etcdserverpb::MemberRemoveRequest request;
  request.set_id(id);
  const absl::Time deadline = base::SteadyNow() + kSettle;
  for (bool repeated = false;; repeated = true) {
    etcdserverpb::MemberRemoveResponse response;
    Status status = UntilSettled(client_, request, &response);
    // A request that has timed out may have removed the member all the same.
    if (repeated && status.code() == Code::kNotFound) return {};
    if (status.code() != Code::kDeadlineExceeded || base::SteadyNow() >= deadline) return status;
  }
}

Exit MemberChanges::CheckKnowsReadReplicas() {
  MemberListResponse list;
  if (const Status status = List(&list); !status.ok()) return FailedCall(status);
  if (KnowsRoles(list)) return Success();
  return Fail(kExitError,
              "the member at the endpoint does not support read replicas; upgrade all members first");
}

Exit MemberChanges::AwaitStart(const std::vector<std::string>& urls, absl::Time deadline) {
  while (true) {
    MemberListResponse list;
    const Member* member = List(&list).ok() ? FindByUrls(list, urls) : nullptr;
    if (member != nullptr && !member->name().empty()) return Success();
    if (base::SteadyNow() >= deadline) {
      return Fail(kExitError, "the new member did not catch up in time; run the command again to go on");
    }
    absl::SleepFor(kRepeat);
  }
}

Status MemberChanges::ClearCorrupt(uint64_t id, bool* had_alarm) {
  etcdserverpb::AlarmRequest request;
  request.set_action(etcdserverpb::AlarmRequest::DEACTIVATE);
  request.set_alarm(etcdserverpb::CORRUPT);
  request.set_memberid(id);
  etcdserverpb::AlarmResponse response;
  Status status = client_.Call(request, &response, Retry::kWrite);
  *had_alarm = response.alarms_size() > 0;
  return status;
}

Exit MemberChanges::TryPromote(uint64_t id, std::string* waiting, const std::string& endpoint) {
  waiting->clear();
  etcdserverpb::MemberPromoteRequest request;
  request.set_id(id);
  etcdserverpb::MemberPromoteResponse response;
  const Status status = endpoint.empty() ? client_.Call(request, &response, Retry::kWrite)
                                         : client_.CallEndpoint(endpoint, request, &response);
  // With --auto-promote-learners the leader may have promoted it already.
  if (status.ok() || ErrorOf(status) == Error::kMemberNotLearner) return Success();
  if (status.code() == Code::kNotFound || ErrorOf(status) == Error::kMemberIsReadReplica) {
    return FailedCall(status);
  }
  *waiting = PromotionError(client_, id, status);
  return Success();
}

Exit MemberChanges::Promote(uint64_t id, absl::Time deadline,
                            absl::FunctionRef<void(const std::string&)> say) {
  std::string last;
  const absl::Time known_by = base::SteadyNow() + kSettle;
  while (true) {
    std::string waiting;
    Exit exit = TryPromote(id, &waiting);
    if (exit.ok() && waiting.empty()) return exit;
    // The leader may not have applied the addition yet, although another member has.
    const absl::Time now = base::SteadyNow();
    if (!exit.ok() && now >= known_by) return exit;
    if (!exit.ok()) waiting = exit.message;
    if (waiting != last) say(waiting);
    last = waiting;
    if (now >= deadline) {
      return Fail(kExitError, base::StrCat("the new member ", Hex(id),
                                           " did not catch up in time; run the command again to go on"));
    }
    absl::SleepFor(kRepeat);
  }
}

std::string MemberChanges::InitialCluster(const Members& members, uint64_t id, const std::string& name) {
  std::vector<std::string> cluster;
  std::set<std::string> labels = {name};
  for (const Member& member : members) {
    if (member.id() != id && IsReadReplica(member)) continue;
    std::string label = member.id() == id ? name : member.name();
    // Equal labels would make one member of two. A member that joins compares only the URLs of the others.
    if (member.id() != id && !label.empty() && !labels.insert(label).second) {
      base::StrAppend(&label, "-", Hex(member.id()));
    }
    for (const std::string& url : member.peerurls()) cluster.push_back(base::StrCat(label, "=", url));
  }
  return absl::StrJoin(cluster, ",");
}

}  // namespace kvd::ctl
