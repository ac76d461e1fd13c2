#include "server/disk/log_membership.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/log.h"
#include "common/formats/parse_request.h"
#include "etcdserverpb/etcdserver.pb.h"
#include "membershippb/membership.pb.h"
#include "raft/conf_change.h"
#include "raft/membership.h"
#include "server/membership/cluster.h"
#include "server/requests/log_entry.h"
#include "storage/store.h"

namespace kvd::server {

ImportedMembers MembersIn(const storage::Store& store) {
  ImportedMembers out;
  store.ForEachInTable(storage::Table::kMembers, [&out](std::string_view, std::string_view value) {
    absl::StatusOr<Member> member = MemberFromJson(value);
    if (member.ok()) out.members.push_back(*std::move(member));
  });
  store.ForEachInTable(storage::Table::kMembersRemoved, [&out](std::string_view key, std::string_view) {
    if (const absl::StatusOr<uint64_t> id = ParseHexId(key); id.ok()) out.removed.push_back(*id);
  });
  return out;
}

std::vector<raft::Entry> EntriesBetween(const raft::MemoryLog& log, raft::Index after, raft::Index last) {
  const raft::Index first = std::max<raft::Index>(after + 1, log.FirstIndex());
  std::vector<raft::Entry> entries;
  if (first <= last) log.Entries(first, last + 1, UINT64_MAX, &entries);
  return entries;
}

std::optional<PublishedAttributes> AttributesIn(const raft::Entry& entry) {
  LogRequest logged;
  if (entry.type != raft::EntryType::kNormal || !DecodeLogEntry(entry.data.view(), &logged))
    return std::nullopt;
  if (logged.field == RequestField::kClusterMemberAttrSet) {
    membershippb::ClusterMemberAttrSetRequest set;
    if (!ParseRequest(logged.request, &set)) return std::nullopt;
    const auto& urls = set.member_attributes().client_urls();
    return PublishedAttributes{set.member_id(), {set.member_attributes().name(), {urls.begin(), urls.end()}}};
  }
  if (logged.field != RequestField::kV2Request) return std::nullopt;
  etcdserverpb::Request put;
  if (!ParseRequest(logged.request, &put) || put.method() != "PUT") return std::nullopt;
  const absl::StatusOr<uint64_t> member = MemberIdFromAttributesKey(put.path());
  if (!member.ok()) return std::nullopt;
  absl::StatusOr<MemberAttributes> attributes = MemberAttributesFromJson(put.val());
  if (!attributes.ok()) return std::nullopt;
  return PublishedAttributes{*member, *std::move(attributes)};
}

LogMembership::LogMembership(raft::ConfState conf, const ImportedMembers& stored, int64_t max_learners)
    : conf_(std::move(conf)),
      removed_(stored.removed.begin(), stored.removed.end()),
      max_learners_(max_learners) {
  raft::Normalize(&conf_);
  for (const Member& member : stored.members) members_[member.id] = member;
}

void LogMembership::Apply(const raft::Entry& entry) {
  if (std::optional<PublishedAttributes> published = AttributesIn(entry)) {
    const auto found = members_.find(published->member);
    if (found == members_.end()) return;
    found->second.name = std::move(published->attributes.name);
    found->second.client_urls = std::move(published->attributes.client_urls);
  }
  if (entry.type == raft::EntryType::kNormal) return;
  const std::optional<raft::ConfChangeV2> change = raft::ConfChangeOf(entry);
  if (!change.has_value()) return;
  // Only a change in the older form has a member for the tables.
  std::optional<raft::ConfChange> single;
  if (entry.type == raft::EntryType::kConfChange) single = raft::DecodeConfChange(entry.data.view());
  if (single.has_value() && !IsAllowed(*single)) return;
  absl::StatusOr<raft::ConfState> next = raft::Change(conf_, *change);
  if (!next.ok()) return;
  conf_ = *std::move(next);
  if (single.has_value() && single->node != raft::kNoNode) ChangeMember(*single);
}

bool LogMembership::IsAllowed(const raft::ConfChange& change) const {
  TableRows rows;
  for (const auto& [id, member] : members_) rows.emplace_back(base::HexId(id), MemberToJson(member));
  Cluster cluster(Cluster::Options{max_learners_});
  return !WasRemoved(change.node) && cluster.Load(rows, {}, {}).ok() &&
         cluster.CheckChange(static_cast<ChangeType>(change.type), change.node, change.context) == Error::kOk;
}

// Cluster::Apply would log each change as if it happened now.
void LogMembership::ChangeMember(const raft::ConfChange& change) {
  if (change.type == raft::ConfChangeType::kRemoveNode) {
    members_.erase(change.node);
    removed_.insert(change.node);
    return;
  }
  const absl::StatusOr<ConfChangeContext> context = ConfChangeContextFromJson(change.context);
  if (!context.ok()) return;
  Member& member = members_.try_emplace(change.node, context->member).first->second;
  member.id = change.node;
  member = AfterChange(member, *context);
}

std::vector<Member> LogMembership::Members() const {
  std::vector<Member> list;
  list.reserve(members_.size());
  for (const auto& [id, member] : members_) list.push_back(member);
  return list;
}

const Member* LogMembership::Find(uint64_t id) const {
  const auto found = members_.find(id);
  return found == members_.end() ? nullptr : &found->second;
}

}  // namespace kvd::server
