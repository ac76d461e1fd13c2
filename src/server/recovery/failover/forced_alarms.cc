#include "server/recovery/failover/forced_alarms.h"

#include <set>
#include <string_view>

#include "base/log.h"
#include "base/strings.h"
#include "common/formats/parse_request.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/config/start_checks.h"
#include "server/disk/log_membership.h"
#include "server/lease/lease_record.h"
#include "server/replica/alarms.h"
#include "server/replica/fence.h"
#include "server/requests/log_entry.h"

namespace kvd::server {
namespace {

struct RaisedAlarms {
  std::set<Alarm> alarms;
  bool fenced = false;
};

void FollowAlarms(const LogRequest& request, int64_t fence, RaisedAlarms& raised) {
  if (request.field == RequestField::kAlarm) {
    etcdserverpb::AlarmRequest change;
    if (!ParseRequest(request.request, &change)) return;
    const Alarm alarm{change.memberid(), static_cast<AlarmType>(change.alarm())};
    if (change.action() == etcdserverpb::AlarmRequest::ACTIVATE) raised.alarms.insert(alarm);
    if (change.action() == etcdserverpb::AlarmRequest::DEACTIVATE) raised.alarms.erase(alarm);
  } else if (request.field == RequestField::kLeaseGrant) {
    etcdserverpb::LeaseGrantRequest grant;
    if (ParseRequest(request.request, &grant) && grant.id() == fence) raised.fenced = true;
  } else if (request.field == RequestField::kLeaseRevoke) {
    etcdserverpb::LeaseRevokeRequest revoke;
    if (ParseRequest(request.request, &revoke) && revoke.id() == fence) raised.fenced = false;
  }
}

RaisedAlarms AlarmsAtEndOfLog(int64_t fence, const storage::Store& store, const raft::MemoryLog& log) {
  RaisedAlarms raised;
  store.ForEachInTable(storage::Table::kAlarm, [&raised](std::string_view key, std::string_view) {
    if (Alarm alarm; Alarms::Decode(key, &alarm)) raised.alarms.insert(alarm);
  });
  std::string record;
  raised.fenced = store.GetTable(storage::Table::kLease, EncodeLeaseKey(fence), &record);
  for (const raft::Entry& entry : EntriesBetween(log, raft::Index(store.applied().index), log.LastIndex())) {
    LogRequest request;
    if (entry.type == raft::EntryType::kNormal && DecodeLogEntry(entry.data.view(), &request)) {
      FollowAlarms(request, fence, raised);
    }
  }
  return raised;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> PlanEndOfAlarms(const Config& config, uint64_t member_id,
                                                         const storage::Store& store,
                                                         const raft::MemoryLog& log) {
  const RaisedAlarms raised = AlarmsAtEndOfLog(FenceOf(member_id), store, log);
  if (raised.fenced || raised.alarms.contains({member_id, AlarmType::kCorrupt})) {
    const absl::Status refused = UnlessSkipped(
        config, StartCheck::kCorruption,
        absl::FailedPreconditionError(base::StrCat(
            "--force-new-cluster: the cluster has found that the data of member ", base::HexId(member_id),
            " differ from those of the others. Start the other members. If a majority is lost for good, run "
            "`kvctl failover`. If all are lost, restore a backup with `kvutl recover` on one machine")));
    if (!refused.ok()) return refused;
  }
  std::vector<std::string> entries;
  for (const Alarm& alarm : raised.alarms) {
    if (alarm.type != AlarmType::kCorrupt) continue;
    etcdserverpb::AlarmRequest disarm;
    disarm.set_action(etcdserverpb::AlarmRequest::DEACTIVATE);
    disarm.set_memberid(alarm.member);
    disarm.set_alarm(static_cast<etcdserverpb::AlarmType>(alarm.type));
    entries.push_back(EncodeLogEntry(0, RequestField::kAlarm, disarm.SerializeAsString()));
  }
  // Last, because no lease is revoked under a CORRUPT alarm.
  if (raised.fenced) {
    entries.push_back(EncodeLogEntry(0, RequestField::kLeaseRevoke, FenceRevokeRequest(member_id)));
  }
  return entries;
}

}  // namespace kvd::server
