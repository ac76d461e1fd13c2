#include "server/api/downgrade.h"

#include <memory>
#include <string>
#include <utility>

#include "base/log.h"
#include "etcdserverpb/rpc.pb.h"
#include "membershippb/membership.pb.h"
#include "server/api/call_helpers.h"
#include "server/membership/version_rules.h"

namespace kvd::server {
namespace {

using etcdserverpb::DowngradeRequest;

std::string MajorMinor(const Version& version) {
  return std::to_string(version.major) + "." + std::to_string(version.minor);
}

// "3.6" or "3.6.0".
absl::StatusOr<Version> ParseTarget(const std::string& text) {
  absl::StatusOr<Version> version = ParseVersion(text);
  if (!version.ok()) version = ParseVersion(text + ".0");
  return version;
}

Error CheckTarget(const ClusterView& view, const Version& target) {
  const Version current = view.version->Cluster();
  const bool lowers = target.Cluster() == Version{current.major, current.minor - 1, 0};
  if (!IsOfOlderEtcd(target) || (!lowers && target.Cluster() != current)) {
    return Error::kInvalidDowngradeTargetVersion;
  }
  const bool is_next_step = lowers && view.downgrade.target_version == current.ToString();
  return view.downgrade.enabled && !is_next_step ? Error::kDowngradeInProcess : Error::kOk;
}

// As in etcd, the response has the version from before the call.
void Reply(Gate& gate, const net::UnaryCall& call, const ClusterView& before) {
  std::string body;
  if (before.version) AppendBytesField(body, 2, MajorMinor(*before.version));
  call.Reply(WithHeader(gate.Header(gate.keys().current_revision()), std::move(body)));
}

// The leader would lower the version too, but only some seconds after the response, and only if all members run.
void SetDowngrade(Gate& gate, const net::UnaryCall& call, const Caller& caller, const DowngradeInfo& info) {
  const std::shared_ptr<const ClusterView> before = gate.cluster().View();
  const bool lowers = info.enabled && before->version->ToString() != info.target_version;
  const auto finish = [&gate, call, before](ApplyOutcome&& outcome) {
    if (outcome.error != Error::kOk) return Fail(call, outcome.error);
    Reply(gate, call, *before);
  };
  membershippb::DowngradeInfoSetRequest request;
  request.set_enabled(info.enabled);
  request.set_ver(info.target_version);
  gate.Propose(caller, RequestField::kDowngradeInfoSet, request.SerializeAsString(),
               [&gate, caller, info, lowers, finish](ApplyOutcome&& outcome) {
                 if (outcome.error != Error::kOk || !lowers) return finish(std::move(outcome));
                 membershippb::ClusterVersionSetRequest lower;
                 lower.set_ver(info.target_version);
                 gate.Propose(caller, RequestField::kClusterVersionSet, lower.SerializeAsString(), finish);
               });
}

// It is no error if there is no downgrade to cancel.
void CancelDowngrade(Gate& gate, const net::UnaryCall& call, const Caller& caller) {
  gate.LinearizableRead([&gate, call, caller](Error error) {
    if (error != Error::kOk) return Fail(call, error);
    const std::shared_ptr<const ClusterView> view = gate.cluster().View();
    if (view->downgrade.enabled || (view->version && IsOfOlderEtcd(*view->version)))
      return SetDowngrade(gate, call, caller, ReleasedVersion());
    KVD_LOG(kWarn, "there is no downgrade to cancel");
    Reply(gate, call, *view);
  });
}

void CheckDowngrade(Gate& gate, const net::UnaryCall& call, const std::string& version, bool enable) {
  const absl::StatusOr<Version> target = ParseTarget(version);
  if (!target.ok()) return Fail(call, Error::kWrongDowngradeVersionFormat);
  if (!gate.cluster().View()->version) return Fail(call, Error::kClusterVersionUnavailable);
  gate.LinearizableRead([&gate, call, enable, target = *target](Error error) {
    if (error == Error::kOk) error = CheckTarget(*gate.cluster().View(), target);
    if (error != Error::kOk) return Fail(call, error);
    if (!enable) return Reply(gate, call, *gate.cluster().View());
    SetDowngrade(gate, call, gate.CallerOf(call.context()), {true, target.Cluster().ToString()});
  });
}

}  // namespace

void ReplyDowngrade(Gate& gate, const net::UnaryCall& call, const Caller& caller,
                    const DowngradeRequest& request) {
  if (Error refused = gate.CheckAdmin(caller); refused != Error::kOk) return Fail(call, refused);
  switch (request.action()) {
    case DowngradeRequest::VALIDATE:
    case DowngradeRequest::ENABLE:
      return CheckDowngrade(gate, call, request.version(), request.action() == DowngradeRequest::ENABLE);
    case DowngradeRequest::CANCEL:
      return CancelDowngrade(gate, call, caller);
    default:
      return call.Fail(net::StatusCode::kUnknown, "unknown downgrade request");
  }
}

}  // namespace kvd::server
