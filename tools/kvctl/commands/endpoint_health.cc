#include "commands/endpoint_health.h"

#include "base/steady_time.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/care.pb.h"
#include "status/cluster_facts.h"

namespace kvd::ctl {
namespace {

// Empty if there is no alarm.
std::string AlarmError(Client& client, const std::string& endpoint) {
  etcdserverpb::AlarmRequest request;
  request.set_action(etcdserverpb::AlarmRequest::GET);
  etcdserverpb::AlarmResponse response;
  const Status status = client.CallEndpoint(endpoint, request, &response);
  if (status.code() == Code::kPermissionDenied) return "";
  if (!status.ok()) return "Unable to fetch the alarm list";
  std::string names;
  for (const auto& alarm : response.alarms()) {
    names += base::StrCat(" ", etcdserverpb::AlarmType_Name(alarm.alarm()));
  }
  return names.empty() ? "" : "Active Alarm(s):" + names;
}

// A full disk raises no alarm, because the other members may have space. Empty if the member takes writes, or is etcd.
std::string WriteError(Client& client, const std::string& endpoint) {
  const kvdpb::ProblemsResponse response = AskProblems(client, endpoint);
  if (response.reports().empty()) return "";
  const kvdpb::Report& own = response.reports(0);
  if (!own.has_details() || own.details().takes_writes()) return "";
  std::string error = "the member takes no writes.";
  for (const kvdpb::Problem& problem : own.problems()) base::StrAppend(&error, " ", problem.what());
  return error;
}

}  // namespace

EndpointHealth CheckEndpointHealth(Client& client, const std::string& endpoint, absl::Duration timeout) {
  const absl::Time start = base::SteadyNow();
  etcdserverpb::RangeRequest request;
  request.set_key("health");
  etcdserverpb::RangeResponse response;
  const Status status = client.CallEndpoint(endpoint, request, &response, timeout);
  const absl::Duration took = base::SteadyNow() - start;
  // Permission denied also proves that a quorum has responded.
  const bool served = status.ok() || status.code() == Code::kPermissionDenied;
  std::string error = served ? AlarmError(client, endpoint) : ErrorText(status);
  if (served && error.empty()) error = WriteError(client, endpoint);
  return {endpoint, served && error.empty(), took, error};
}

}  // namespace kvd::ctl
