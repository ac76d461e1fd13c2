#include "members/learner.h"

#include "absl/strings/str_cat.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::StatusRequest;
using etcdserverpb::StatusResponse;

// Empty if it is not known.
std::string Lack(Client& client, uint64_t id) {
  const std::string name = base::StrCat("member ", absl::Hex(id));
  etcdserverpb::MemberListRequest request;
  etcdserverpb::MemberListResponse list;
  if (!client.Call(request, &list, Retry::kRead).ok()) return "";
  for (const etcdserverpb::Member& member : list.members()) {
    if (member.id() != id) continue;
    if (member.name().empty()) return base::StrCat(name, " has not started");
    StatusResponse cluster;
    if (!client.Call(StatusRequest(), &cluster, Retry::kRead).ok()) return "";
    for (const std::string& url : member.clienturls()) {
      StatusResponse learner;
      if (!client.Probe(url, &learner).ok()) continue;
      // The cluster's index is the older of the two figures.
      if (learner.raftappliedindex() >= cluster.raftindex()) return "";
      return base::StrCat(name, " has applied ", learner.raftappliedindex(), " of ", cluster.raftindex(),
                          " log entries");
    }
    return base::StrCat(name, " does not respond");
  }
  return "";
}

}  // namespace

std::string PromotionError(Client& client, uint64_t id, const Status& status) {
  std::string text = ErrorText(status);
  if (ErrorOf(status) != Error::kLearnerNotReady) return text;
  const std::string lack = Lack(client, id);
  return lack.empty() ? text : base::StrCat(text, ": ", lack);
}

}  // namespace kvd::ctl
