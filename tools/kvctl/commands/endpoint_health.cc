#include "commands/endpoint_health.h"

#include "base/steady_time.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"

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
  const std::string error = served ? AlarmError(client, endpoint) : ErrorText(status);
  return {endpoint, served && error.empty(), took, error};
}

}  // namespace kvd::ctl
