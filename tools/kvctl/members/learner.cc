#include "members/learner.h"

#include "absl/strings/str_cat.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.grpc.pb.h"

namespace kvd::ctl {
namespace {

using etcdserverpb::Cluster;
using etcdserverpb::Maintenance;
using etcdserverpb::StatusRequest;
using etcdserverpb::StatusResponse;

constexpr std::string_view kNotInSync =
    "etcdserver: can only promote a learner member which is in sync with leader";

// Empty if it is not known.
std::string Lack(Client& client, uint64_t id) {
  const std::string name = base::StrCat("member ", absl::Hex(id));
  etcdserverpb::MemberListRequest request;
  etcdserverpb::MemberListResponse list;
  if (!client.Call(&Cluster::Stub::MemberList, request, &list, Retry::kRead).ok()) return "";
  for (const etcdserverpb::Member& member : list.members()) {
    if (member.id() != id) continue;
    if (member.name().empty()) return base::StrCat(name, " has not started");
    StatusResponse cluster;
    if (!client.Call(&Maintenance::Stub::Status, StatusRequest(), &cluster, Retry::kRead).ok()) return "";
    for (const std::string& url : member.clienturls()) {
      StatusResponse learner;
      if (!client.Probe(url, &learner).ok()) continue;
      return base::StrCat(name, " has applied ", learner.raftappliedindex(), " of ", cluster.raftindex(),
                          " log entries");
    }
    return base::StrCat(name, " does not respond");
  }
  return "";
}

}  // namespace

std::string PromotionError(Client& client, uint64_t id, const grpc::Status& status) {
  std::string text = ErrorText(status);
  if (text != kNotInSync) return text;
  const std::string lack = Lack(client, id);
  return lack.empty() ? text : base::StrCat(text, ": ", lack);
}

}  // namespace kvd::ctl
