#include "server/replica/state_machine.h"

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/log.h"
#include "base/mutant.h"
#include "server/auth/auth_store.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/replica/alarms.h"
#include "server/replica/batch_tables.h"
#include "storage/meta.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

TableRows RowsOf(const storage::Store& store, storage::Table table) {
  TableRows rows;
  store.ForEachInTable(table, [&](std::string_view key, std::string_view value) {
    rows.emplace_back(std::string(key), std::string(value));
  });
  return rows;
}

void LoadAlarms(const TableRows& rows, Alarms& alarms) {
  alarms.Reset();
  for (const auto& [key, value] : rows) {
    Alarms::Alarm alarm;
    if (!Alarms::Decode(key, &alarm)) {
      KVD_LOG(kWarn, "ignoring an alarm in the store that cannot be read", {"size", key.size()});
      continue;
    }
    if (!HasEffect(alarm.type)) {
      KVD_LOG(kWarn, "an alarm of an unknown type in the store has no effect; 'alarm disarm' removes it",
              {"type", static_cast<int>(alarm.type)}, {"from", base::HexId(alarm.member)});
    }
    alarms.Raise(alarm);
  }
}

}  // namespace

absl::Status LoadTables(const storage::Store& store, Cluster& cluster, Alarms& alarms, AuthStore& auth,
                        absl::FunctionRef<void(const LeaseRecord&)> on_lease) {
  // No part gets a table that was read only in part. Without its users, a member would admit every client.
  using storage::Table;
  const storage::DamageProbe probe;
  std::map<Table, TableRows> rows;
  for (const Table table : {Table::kMembers, Table::kMembersRemoved, Table::kCluster, Table::kAlarm,
                            Table::kAuth, Table::kAuthUsers, Table::kAuthRoles, Table::kLease}) {
    rows[table] = RowsOf(store, table);
  }
  if (probe.found()) return probe.status();
  absl::Status loaded =
      cluster.Load(rows.at(Table::kMembers), rows.at(Table::kMembersRemoved), rows.at(Table::kCluster));
  if (!loaded.ok()) return loaded;
  LoadAlarms(rows.at(Table::kAlarm), alarms);
  loaded = auth.Load([&rows](AuthTable table, AuthStore::Visit visit) {
    for (const auto& [key, value] : rows.at(BatchAuthTables::TableOf(table))) visit(key, value);
  });
  if (!loaded.ok()) return loaded;
  for (const auto& [key, value] : rows.at(Table::kLease)) {
    absl::StatusOr<LeaseRecord> record = DecodeLeaseRecord(value);
    if (!record.ok()) return record.status();
    if (record->id < 0 && KVD_MUTANT("lease_that_cannot_be_loaded")) return absl::DataLossError("planted");
    on_lease(*record);
  }
  return absl::OkStatus();
}

absl::Status LoadTables(const StateMachine& machine) {
  absl::Status loaded = LoadTables(machine.store, machine.cluster, machine.alarms, machine.auth,
                                   [&machine](const LeaseRecord& lease) { machine.lessor.Recover(lease); });
  if (!loaded.ok()) return loaded;
  const storage::DamageProbe probe;
  std::string clock;
  const bool has_clock = machine.store.GetTable(storage::Table::kMeta, storage::kLeaseClockKey, &clock);
  machine.lessor.RecoverClock(has_clock ? DecodeLeaseClock(clock) : std::nullopt,
                              machine.store.applied().term);
  machine.store.ForEachLeasedKey(
      [&machine](std::string_view key, int64_t lease) { machine.lessor.Attach(lease, key); });
  return probe.status();
}

}  // namespace kvd::server
