#include "undo/live_cluster.h"

#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "members/member_epoch.h"

namespace kvd::ctl::undo {

absl::Status StatusOfCall(const Status& status) {
  if (status.ok()) return absl::OkStatus();
  return {static_cast<absl::StatusCode>(status.code()), ErrorText(status)};
}

absl::StatusOr<LiveCluster> LiveCluster::Ask(Client& client, const Selection& selection) {
  etcdserverpb::RangeRequest count;
  count.set_key(selection.key());
  count.set_range_end(selection.range_end());
  count.set_count_only(true);
  etcdserverpb::RangeResponse counted;
  const absl::Status read = StatusOfCall(client.Call(count, &counted, Retry::kRead));
  if (absl::IsPermissionDenied(read)) {
    const Selection needed = selection.is_namespace() ? Selection::Prefix(selection.key()) : selection;
    return absl::PermissionDeniedError(
        base::StrCat(read.message(), ": the user must be allowed to read ", needed.description()));
  }
  if (!read.ok()) return read;
  LiveCluster cluster(client);
  cluster.id_ = counted.header().cluster_id();
  cluster.revision_ = counted.header().revision();
  etcdserverpb::StatusResponse status;
  const absl::Status asked = StatusOfCall(client.Call(StatusRequestWithEpoch(), &status, Retry::kRead));
  // Some versions of etcd tell their status only to root.
  if (!asked.ok() && !absl::IsPermissionDenied(asked)) return asked;
  cluster.epoch_ = EpochIn(status);
  cluster.version_ = status.version();
  return cluster;
}

absl::Status LiveCluster::Read(const Selection& selection, int64_t at_revision,
                               absl::FunctionRef<void(const Change&)> visit) const {
  const auto read = [this](const etcdserverpb::RangeRequest& request, etcdserverpb::RangeResponse* response) {
    return StatusOfCall(client_->Transfer(request, response, Retry::kRead));
  };
  return selection.Read(read, at_revision, visit);
}

absl::StatusOr<std::set<uint64_t>> LiveCluster::MemberIds() const {
  etcdserverpb::MemberListResponse response;
  const Status status = client_->Call(etcdserverpb::MemberListRequest(), &response, Retry::kRead);
  if (!status.ok()) return StatusOfCall(status);
  std::set<uint64_t> ids;
  for (const etcdserverpb::Member& member : response.members()) ids.insert(member.id());
  return ids;
}

absl::StatusOr<bool> LiveCluster::HasLease(int64_t lease) const {
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  etcdserverpb::LeaseTimeToLiveResponse response;
  const Status status = client_->Call(request, &response, Retry::kRead);
  if (status.code() == Code::kNotFound) return false;
  if (!status.ok()) return StatusOfCall(status);
  return response.ttl() >= 0;
}

}  // namespace kvd::ctl::undo
