#include "server/api/maintenance_service.h"

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/strings.h"
#include "common/formats/leader_fields.h"
#include "common/formats/status_epoch.h"
#include "kvdpb/care.pb.h"
#include "server/api/call_helpers.h"
#include "server/api/downgrade.h"
#include "server/api/snapshot_stream.h"
#include "server/membership/version.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {
namespace {

// Only kvctl asks for the fields that etcd does not have.
bool AsksForOwnFields(std::string_view request) {
  for (FieldReader asked(request); asked.Next();) {
    if (asked.field() == kStatusEpochField) return true;
  }
  return false;
}

uint64_t HoldMilliseconds(base::Nanos hold) {
  return static_cast<uint64_t>(std::chrono::ceil<std::chrono::milliseconds>(hold).count());
}

}  // namespace

void MaintenanceService::Register(Handlers& handlers) {
  handlers.AddUnary("/etcdserverpb.Maintenance/Alarm", As<etcdserverpb::AlarmRequest>,
                    std::bind_front(&MaintenanceService::Alarm, this));
  handlers.AddUnary("/etcdserverpb.Maintenance/Status", AsBytes,
                    std::bind_front(&MaintenanceService::Status, this));
  handlers.AddUnary("/etcdserverpb.Maintenance/HashKV", As<etcdserverpb::HashKVRequest>,
                    std::bind_front(&MaintenanceService::HashKv, this));
  handlers.AddUnary("/etcdserverpb.Maintenance/Hash", AsBytes,
                    std::bind_front(&MaintenanceService::Hash, this));
  handlers.AddUnary("/etcdserverpb.Maintenance/Defragment", AsBytes,
                    std::bind_front(&MaintenanceService::Defragment, this));
  handlers.AddUnary("/etcdserverpb.Maintenance/MoveLeader", As<etcdserverpb::MoveLeaderRequest>,
                    std::bind_front(&MaintenanceService::MoveLeader, this));
  handlers.AddUnary("/etcdserverpb.Maintenance/Downgrade", As<etcdserverpb::DowngradeRequest>,
                    [this](const net::UnaryCall& call, const auto& request, const Caller& caller) {
                      ReplyDowngrade(gate_, call, caller, request);
                    });
  handlers.AddServerStream("/etcdserverpb.Maintenance/Snapshot", AsBytes,
                           [this](const Handlers::Stream& call, std::string_view, const Caller& caller) {
                             return Snapshot(call, caller);
                           });
  handlers.AddUnary(
      "/kvdpb.Care/Problems", As<kvdpb::ProblemsRequest>,
      [this](const net::UnaryCall& call, const kvdpb::ProblemsRequest& request, const Caller& caller) {
        const Error refused = gate_.maintenance().Problems(
            caller, request.with_verdict(), [this, call](const kvdpb::ProblemsResponse& all) {
              call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), all.SerializeAsString()));
            });
        if (refused != Error::kOk) Fail(call, refused);
      });
  handlers.AddUnary(
      "/kvdpb.Care/Failover", As<kvdpb::FailoverRequest>,
      [this](const net::UnaryCall& call, const kvdpb::FailoverRequest& request, const Caller& caller) {
        const Error refused = gate_.maintenance().Failover(
            caller, request, [this, call](const kvdpb::FailoverResponse& response) {
              call.Reply(
                  WithHeader(gate_.Header(gate_.keys().current_revision()), response.SerializeAsString()));
            });
        if (refused != Error::kOk) Fail(call, refused);
      });
  handlers.AddUnary(
      "/kvdpb.Care/Repair", As<kvdpb::RepairRequest>,
      [this](const net::UnaryCall& call, const kvdpb::RepairRequest& request, const Caller& caller) {
        const ErrorOr<uint64_t> repairs = gate_.maintenance().Repair(caller, request.source());
        if (!repairs.ok()) return Fail(call, repairs.error());
        kvdpb::RepairResponse response;
        response.set_repairs(*repairs);
        call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), response.SerializeAsString()));
      });
}

void MaintenanceService::Alarm(const net::UnaryCall& call, const etcdserverpb::AlarmRequest& request,
                               const Caller& caller) {
  // Members of etcd stop at an entry that raises an alarm of a type that they do not know. To list and to
  // clear such an alarm is harmless.
  if (request.action() == etcdserverpb::AlarmRequest::ACTIVATE &&
      !etcdserverpb::AlarmType_IsValid(request.alarm())) {
    return call.Fail(net::StatusCode::kInvalidArgument,
                     absl::StrCat("etcdserver: unknown alarm type ", static_cast<int>(request.alarm())));
  }
  gate_.Propose(caller, RequestField::kAlarm, call.request(), [this, call](ApplyOutcome&& outcome) {
    if (outcome.error != Error::kOk) return Fail(call, outcome.error);
    call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), std::move(outcome.body)));
  });
}

void MaintenanceService::Status(const net::UnaryCall& call, std::string_view, const Caller& caller) {
  const ErrorOr<MemberStatus> member = gate_.maintenance().Status(caller);
  if (!member.ok()) return Fail(call, member.error());
  etcdserverpb::StatusResponse status;
  status.set_version(std::string(kEtcdVersion));
  status.set_dbsize(static_cast<int64_t>(member->size_bytes));
  status.set_leader(member->leader);
  status.set_raftindex(member->commit_index);
  status.set_raftterm(member->term);
  status.set_raftappliedindex(member->applied_index);
  if (member->leader == 0) status.add_errors(std::string(ErrorText(Error::kNoLeader)));
  if (gate_.phase() == Gate::Phase::kOutOfService)
    status.add_errors(std::string(ErrorText(Error::kOutOfService)));
  for (const server::Alarm& alarm : member->alarms) {
    status.add_errors(
        absl::StrCat("memberID:", alarm.member, " alarm:", base::ToAbsl(AlarmName(alarm.type)), " "));
  }
  status.set_dbsizeinuse(static_cast<int64_t>(member->size_bytes));
  status.set_islearner(member->is_learner);
  const std::shared_ptr<const ClusterView> view = gate_.cluster().View();
  if (view->version) status.set_storageversion(StorageVersion(*view->version).ToString());
  status.set_dbsizequota(static_cast<int64_t>(member->max_size_bytes));
  status.mutable_downgradeinfo()->set_enabled(view->downgrade.enabled);
  if (view->downgrade.enabled)
    status.mutable_downgradeinfo()->set_targetversion(view->downgrade.target_version);
  std::string body = status.SerializeAsString();
  if (AsksForOwnFields(call.request())) {
    AppendUint64Field(body, kStatusEpochField, member->epoch);
    AppendUint64Field(body, kLeaderPriorityField, member->leader_priority);
    if (!member->leader_problem.empty()) AppendBytesField(body, kLeaderProblemField, member->leader_problem);
    AppendUint64Field(body, kLeaderHoldField, HoldMilliseconds(member->leader_hold));
  }
  call.Reply(WithHeader(gate_.Header(gate_.keys().current_revision()), std::move(body)));
}

void MaintenanceService::HashKv(const net::UnaryCall& call, const etcdserverpb::HashKVRequest& request,
                                const Caller& caller) {
  const Error refused = gate_.maintenance().HashKv(
      caller, request.revision(), [call] { return !call.cancelled(); },
      [this, call](const storage::HashResult& hash) {
        if (hash.error != storage::StoreError::kNone) return Fail(call, ToError(hash.error));
        std::string body;
        AppendUint64Field(body, 2, hash.hash);
        AppendInt64Field(body, 3, hash.compact_revision);
        AppendInt64Field(body, 4, hash.hash_revision);
        call.Reply(WithHeader(gate_.Header(hash.current_revision), std::move(body)));
      });
  if (refused != Error::kOk) Fail(call, refused);
}

void MaintenanceService::Hash(const net::UnaryCall& call, std::string_view, const Caller& caller) {
  const Error refused = gate_.maintenance().HashAll(
      caller, [call] { return !call.cancelled(); },
      [this, call](const storage::HashResult& hash) {
        std::string body;
        AppendUint64Field(body, 2, hash.hash);
        call.Reply(WithHeader(gate_.Header(hash.current_revision), std::move(body)));
      });
  if (refused != Error::kOk) Fail(call, refused);
}

// The storage engine frees space by itself. This only makes it start soon.
void MaintenanceService::Defragment(const net::UnaryCall& call, std::string_view, const Caller& caller) {
  const Error error = gate_.maintenance().Defragment(caller, [call](const absl::Status& result) {
    if (result.ok()) return call.Reply(std::string());
    if (absl::IsDataLoss(result)) return Fail(call, Error::kDamaged);
    // Clients would repeat the call after kUnavailable.
    const absl::StatusCode code =
        absl::IsUnavailable(result) ? absl::StatusCode::kFailedPrecondition : result.code();
    call.Fail(static_cast<net::StatusCode>(code), "etcdserver: " + std::string(result.message()));
  });
  if (error != Error::kOk) return Fail(call, error);
  KVD_LOG(kInfo, "starting to defragment", {"note", "the backend compacts in the background"});
}

void MaintenanceService::MoveLeader(const net::UnaryCall& call,
                                    const etcdserverpb::MoveLeaderRequest& request, const Caller& caller) {
  auto done = [call, asks = AsksForOwnFields(call.request())](Error error, std::optional<base::Nanos> hold) {
    if (error != Error::kOk) return Fail(call, error);
    std::string body;
    if (asks && hold) AppendVarintField(body, kLeaderHoldField, HoldMilliseconds(*hold));
    call.Reply(std::move(body));
  };
  gate_.maintenance().MoveLeader(caller, request.targetid(), std::move(done));
}

std::shared_ptr<net::StreamHandler> MaintenanceService::Snapshot(const std::shared_ptr<net::StreamCall>& call,
                                                                 const Caller& caller) {
  if (RefuseForMemory(*call)) return nullptr;
  auto stream = std::make_shared<SnapshotStream>(gate_, lists_, call);
  if (Error error = stream->Begin(caller); error != Error::kOk) {
    Finish(*call, error);
    return nullptr;
  }
  return stream;
}

}  // namespace kvd::server
