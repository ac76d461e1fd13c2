#include "tables.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/lease/lease_record.h"
#include "server/membership/json.h"

namespace kvd::sim {
namespace {

using storage::Table;

// A member that has got a snapshot in etcd's format lacks the ends of the leases until the leader repeats them.
std::string WithoutEnd(std::string_view lease) {
  server::LeaseRecord record = server::DecodeLeaseRecord(lease).value();
  record.end.reset();
  return server::EncodeLeaseRecord(record);
}

std::string TablesOf(server::Node& node) {
  std::string out = server::MembersToJson(node.cluster().View()->Members());
  std::vector<int64_t> leases = node.lessor().Leases();
  std::sort(leases.begin(), leases.end());
  for (int64_t lease : leases) {
    absl::StrAppend(&out, " lease ", lease, ":");
    const ErrorOr<server::Lessor::Info> info = node.lessor().TimeToLive(lease, /*with_keys=*/true);
    for (const std::string& key : info->keys) absl::StrAppend(&out, " ", key);
  }
  for (const server::Alarm& alarm : node.alarms().List(server::AlarmType::kNone)) {
    absl::StrAppend(&out, " alarm ", static_cast<int>(alarm.type), " of ", alarm.member);
  }
  absl::StrAppend(&out, " auth ", node.auth().enabled(), " at ", node.auth().revision());
  for (Table table : {Table::kLease, Table::kAlarm, Table::kMembers, Table::kMembersRemoved, Table::kCluster,
                      Table::kAuth, Table::kAuthUsers, Table::kAuthRoles}) {
    absl::StrAppend(&out, " table ", std::string(1, static_cast<char>(table)));
    node.store().ForEachInTable(table, [&out, table](std::string_view key, std::string_view value) {
      absl::StrAppend(&out, " ", std::string(key), "=",
                      table == Table::kLease ? WithoutEnd(value) : std::string(value));
    });
  }
  return out;
}

// The part of `text` around a position.
std::string Around(const std::string& text, size_t at) {
  const size_t from = at - std::min<size_t>(at, 100);
  return absl::CHexEscape(text.substr(from, 300));
}

}  // namespace

void CompareTables(SimCluster& cluster, Verdict& verdict) {
  std::optional<std::string> first;
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (!cluster.alive(i)) continue;
    const std::string tables = TablesOf(cluster.node(i));
    if (!first) first = tables;
    if (tables == *first) continue;
    const auto differs = std::mismatch(tables.begin(), tables.end(), first->begin(), first->end()).first;
    const auto at = static_cast<size_t>(differs - tables.begin());
    return verdict.Fail("tables", absl::StrCat("member ", i, " has ... ", Around(tables, at),
                                               " ..., another ... ", Around(*first, at), " ..."));
  }
}

}  // namespace kvd::sim
