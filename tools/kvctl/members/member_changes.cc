#include "members/member_changes.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "base/strings.h"
#include "command.h"
#include "etcdserverpb/rpc.grpc.pb.h"
#include "go_format.h"
#include "members/learner.h"
#include "members/member_role.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::Cluster;
using etcdserverpb::Maintenance;
using etcdserverpb::Member;
using etcdserverpb::MemberListResponse;

constexpr absl::Duration kRepeat = absl::Milliseconds(500);
// etcd counts a member as healthy after it has been connected for this time, and refuses changes that need it
// before.
constexpr absl::Duration kSettle = absl::Seconds(15);

template <typename Stub, typename Request, typename Response>
grpc::Status UntilSettled(Client& client,
                          grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                          const Request& request, Response* response) {
  const absl::Time deadline = absl::Now() + kSettle;
  while (true) {
    grpc::Status status = client.Call(method, request, response, Retry::kWrite);
    const bool settling = IsUnhealthyCluster(status) || IsOverloaded(status);
    if (status.ok() || !settling || absl::Now() >= deadline) return status;
    absl::SleepFor(kRepeat);
  }
}

}  // namespace

bool IsUnhealthyCluster(const grpc::Status& status) {
  return ErrorText(status) == "etcdserver: unhealthy cluster";
}

grpc::Status MemberChanges::List(MemberListResponse* response) {
  return client_.Call(&Cluster::Stub::MemberList, MemberListRequestWithRoles(true), response, Retry::kRead);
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
grpc::Status MemberChanges::AddLearner(const std::vector<std::string>& urls, uint64_t* id,
                                       bool as_read_replica) {
  etcdserverpb::MemberAddRequest request;
  for (const std::string& url : urls) request.add_peerurls(url);
  request.set_islearner(true);
  if (as_read_replica) AskForReadReplica(&request);
  const absl::Time deadline = absl::Now() + kSettle;
  while (true) {
    etcdserverpb::MemberAddResponse response;
    grpc::Status status = UntilSettled(client_, &Cluster::Stub::MemberAdd, request, &response);
    *id = response.member().id();
    if (status.error_code() != grpc::StatusCode::DEADLINE_EXCEEDED || absl::Now() >= deadline) return status;
    MemberListResponse list;
    if (!List(&list).ok()) continue;
    const Member* added = FindByUrls(list, urls);
    if (added == nullptr || !added->islearner() || !added->name().empty()) continue;
    *id = added->id();
    return grpc::Status::OK;
  }
}

grpc::Status MemberChanges::Remove(uint64_t id) {
  etcdserverpb::MemberRemoveRequest request;
  request.set_id(id);
  const absl::Time deadline = absl::Now() + kSettle;
  for (bool repeated = false;; repeated = true) {
    etcdserverpb::MemberRemoveResponse response;
    grpc::Status status = UntilSettled(client_, &Cluster::Stub::MemberRemove, request, &response);
    // A request that has timed out may have removed the member all the same.
    if (repeated && status.error_code() == grpc::StatusCode::NOT_FOUND) return grpc::Status::OK;
    if (status.error_code() != grpc::StatusCode::DEADLINE_EXCEEDED || absl::Now() >= deadline) return status;
  }
}

Exit MemberChanges::CheckKnowsReadReplicas() {
  MemberListResponse list;
  if (const grpc::Status status = List(&list); !status.ok()) return FailedCall(status);
  if (KnowsRoles(list)) return Success();
  return Fail(kExitError,
              "the member at the endpoint does not support read replicas; upgrade all members first");
}

Exit MemberChanges::AwaitStart(const std::vector<std::string>& urls, absl::Time deadline) {
  while (true) {
    MemberListResponse list;
    const Member* member = List(&list).ok() ? FindByUrls(list, urls) : nullptr;
    if (member != nullptr && !member->name().empty()) return Success();
    if (absl::Now() >= deadline) {
      return Fail(kExitError, "the new member did not catch up in time; run the command again to go on");
    }
    absl::SleepFor(kRepeat);
  }
}

grpc::Status MemberChanges::ClearCorrupt(uint64_t id, bool* had_alarm) {
  etcdserverpb::AlarmRequest request;
  request.set_action(etcdserverpb::AlarmRequest::DEACTIVATE);
  request.set_alarm(etcdserverpb::CORRUPT);
  request.set_memberid(id);
  etcdserverpb::AlarmResponse response;
  grpc::Status status = client_.Call(&Maintenance::Stub::Alarm, request, &response, Retry::kWrite);
  *had_alarm = response.alarms_size() > 0;
  return status;
}

Exit MemberChanges::TryPromote(uint64_t id, std::string* waiting) {
  waiting->clear();
  etcdserverpb::MemberPromoteRequest request;
  request.set_id(id);
  etcdserverpb::MemberPromoteResponse response;
  const grpc::Status status = client_.Call(&Cluster::Stub::MemberPromote, request, &response, Retry::kWrite);
  // With --auto-promote-learners the leader may have promoted it already.
  if (status.ok() || ErrorText(status) == "etcdserver: can only promote a learner member") return Success();
  if (status.error_code() == grpc::StatusCode::NOT_FOUND ||
      ErrorText(status) == "etcdserver: a read replica cannot be promoted") {
    return FailedCall(status);
  }
  *waiting = PromotionError(client_, id, status);
  return Success();
}

Exit MemberChanges::Promote(uint64_t id, absl::Time deadline,
                            absl::FunctionRef<void(const std::string&)> say) {
  std::string last;
  const absl::Time known_by = absl::Now() + kSettle;
  while (true) {
    std::string waiting;
    Exit exit = TryPromote(id, &waiting);
    if (exit.ok() && waiting.empty()) return exit;
    // The leader may not have applied the addition yet, although another member has.
    const absl::Time now = absl::Now();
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
