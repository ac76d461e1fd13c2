#include "server/disk/etcd_members.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "raft/conf_change.h"
#include "raft/membership.h"
#include "server/disk/log_membership.h"
#include "server/membership/v2_store.h"
#include "storage/image/image_reader.h"

namespace kvd::server {
namespace {

const Member* FindRow(const ImportedMembers& rows, uint64_t id) {
  const auto row = std::find_if(rows.members.begin(), rows.members.end(),
                                [id](const Member& member) { return member.id == id; });
  return row == rows.members.end() ? nullptr : &*row;
}

bool IsFormer(const ImportedMembers& rows, uint64_t id) {
  return std::find(rows.removed.begin(), rows.removed.end(), id) != rows.removed.end();
}

// The records of the members, as etcd changes them in its v2 store.
class MemberRecords {
 public:
  MemberRecords(std::string_view v2_store, const ImportedMembers& rows)
      : rows_(rows), removed_(RemovedOfV2Store(v2_store)) {
    for (Member& member : MembersOfV2Store(v2_store)) records_[member.id] = std::move(member);
  }

  void Apply(const raft::Entry& entry) {
    if (std::optional<PublishedAttributes> published = AttributesIn(entry)) {
      if (Member* member = Find(published->member)) {
        member->name = std::move(published->attributes.name);
        member->client_urls = std::move(published->attributes.client_urls);
      }
    } else if (entry.type == raft::EntryType::kConfChange) {
      if (const auto change = raft::DecodeConfChange(entry.data.view())) Change(*change);
    }
  }

  // Null if the member is unknown.
  Member* Find(uint64_t id) {
    if (const auto record = records_.find(id); record != records_.end()) return &record->second;
    const Member* row = FindRow(rows_, id);
    return row == nullptr ? nullptr : &(records_[id] = *row);
  }

 private:
  void Change(const raft::ConfChange& change) {
    if (removed_.contains(change.node)) return;
    if (change.type == raft::ConfChangeType::kRemoveNode) {
      if (records_.erase(change.node) > 0) removed_.insert(change.node);
      return;
    }
    absl::StatusOr<ConfChangeContext> context = ConfChangeContextFromJson(change.context);
    if (!context.ok() || context->is_promote) return;
    if (change.type != raft::ConfChangeType::kUpdateNode) {
      if (HasBeenMember(rows_, change.node)) records_.try_emplace(change.node, std::move(context->member));
    } else if (!IsUsedByOthers(change.node, context->member.peer_urls)) {
      if (Member* member = Find(change.node)) member->peer_urls = std::move(context->member.peer_urls);
    }
  }

  bool IsUsedByOthers(uint64_t id, const std::vector<std::string>& urls) const {
    return std::any_of(records_.begin(), records_.end(), [&](const auto& other) {
      const std::vector<std::string>& used = other.second.peer_urls;
      return other.first != id &&
             std::find_first_of(used.begin(), used.end(), urls.begin(), urls.end()) != used.end();
    });
  }

  const ImportedMembers& rows_;
  std::set<uint64_t> removed_;
  std::map<uint64_t, Member> records_;
};

}  // namespace

absl::StatusOr<ImportedMembers> ReadMemberRows(base::FileSystem& fs, const std::string& path) {
  const auto file = fs.Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  const auto database = storage::image::ImageReader::Open(**file);
  if (!database.ok()) return database.status();
  ImportedMembers rows;
  const absl::Status members = (*database)->ForEach("members", [&](std::string_view, std::string_view value) {
    if (absl::StatusOr<Member> row = MemberFromJson(value); row.ok()) rows.members.push_back(*std::move(row));
    return absl::OkStatus();
  });
  const absl::Status removed =
      (*database)->ForEach("members_removed", [&](std::string_view key, std::string_view) {
        if (const absl::StatusOr<uint64_t> id = ParseHexId(key); id.ok()) rows.removed.push_back(*id);
        return absl::OkStatus();
      });
  for (const absl::Status& read : {members, removed}) {
    if (!read.ok() && !absl::IsNotFound(read)) return read;
  }
  return rows;
}

bool HasBeenMember(const ImportedMembers& rows, uint64_t id) {
  return FindRow(rows, id) != nullptr || IsFormer(rows, id);
}

raft::ConfState TrueConfState(raft::ConfState conf, absl::Span<const raft::Entry> entries,
                              raft::Index applied, const ImportedMembers& rows) {
  std::vector<std::pair<raft::Index, raft::ConfChange>> changes;
  std::map<raft::NodeId, raft::Index> removed_at;
  for (const raft::Entry& entry : entries) {
    // etcd writes only this form.
    if (entry.type != raft::EntryType::kConfChange) continue;
    std::optional<raft::ConfChange> change = raft::DecodeConfChange(entry.data.view());
    if (!change || change->type == raft::ConfChangeType::kUpdateNode) continue;
    // The rows of etcd 3.4 can be ahead of `applied`, so later removals count too.
    if (change->type == raft::ConfChangeType::kRemoveNode) removed_at[change->node] = entry.index;
    if (entry.index <= applied) changes.emplace_back(entry.index, *std::move(change));
  }
  raft::Normalize(&conf);
  for (const auto& [index, change] : changes) {
    const raft::NodeId id = change.node;
    const Member* row = FindRow(rows, id);
    const bool may_be_added = IsFormer(rows, id) ? index < removed_at[id] : row != nullptr;
    if (change.type == raft::ConfChangeType::kRemoveNode) {
      std::erase(conf.voters, id);
      std::erase(conf.learners, id);
    } else if (ConfChangeContextFromJson(change.context).value_or(ConfChangeContext()).is_promote) {
      if (std::erase(conf.learners, id) > 0) conf.voters.push_back(id);
    } else if (may_be_added && !raft::IsMember(conf, id)) {
      const bool is_learner =
          row != nullptr ? row->is_learner : change.type == raft::ConfChangeType::kAddLearnerNode;
      (is_learner ? conf.learners : conf.voters).push_back(id);
    }
    raft::Normalize(&conf);
  }
  return conf;
}

absl::StatusOr<ImportedMembers> TrueMembers(const raft::ConfState& conf, std::string_view v2_store,
                                            absl::Span<const raft::Entry> entries,
                                            const ImportedMembers& rows) {
  MemberRecords records(v2_store, rows);
  for (const raft::Entry& entry : entries) records.Apply(entry);
  ImportedMembers out;
  for (const uint64_t id : raft::Members(conf)) {
    const Member* record = records.Find(id);
    if (record == nullptr) {
      return absl::DataLossError(
          base::StrCat("neither etcd's database nor its log holds the URLs of member ", base::HexId(id)));
    }
    Member& member = out.members.emplace_back(*record);
    const Member* row = FindRow(rows, id);
    member.is_learner = raft::IsLearner(conf, id);
    // The v2 store lacks the role of a read replica, and the name of an initial member that has not started.
    member.is_read_replica = member.is_learner && row != nullptr && row->is_read_replica;
    if (member.name.empty() && row != nullptr) member.name = row->name;
  }
  std::set<uint64_t> removed = RemovedOfV2Store(v2_store);
  removed.insert(rows.removed.begin(), rows.removed.end());
  for (const uint64_t id : removed) {
    if (!raft::IsMember(conf, id)) out.removed.push_back(id);
  }
  return out;
}

}  // namespace kvd::server
