#include "server/disk/force_new_cluster.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "raft/conf_change.h"
#include "raft/membership.h"
#include "server/disk/log_records.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

using raft::ConfChangeType;

constexpr std::string_view kClusterFromItsData =
    "To make a cluster of these data anyway: `kvutl export DATA-DIR --to-etcd COPY`, then `kvutl snapshot "
    "restore --skip-hash-check COPY/member/snap/db`. That cluster lacks the writes that are only in the log, "
    "such as the last ones before a crash";

absl::Status CannotForce(uint64_t member_id, std::string_view why, std::string_view advice) {
  return absl::FailedPreconditionError(
      base::StrCat("--force-new-cluster: member ", base::HexId(member_id), " ", why,
                   ". Start the other members. If a majority is lost for good, run `kvctl failover`. If all "
                   "are lost, restore a backup with `kvutl recover` on one machine",
                   advice.empty() ? "" : ". ", advice));
}

// Collects changes, and follows their effect.
class ForcedChanges {
 public:
  explicit ForcedChanges(LogMembership& membership) : membership_(membership) {}

  // Changes the member in the tables and in the consensus core.
  void ChangeMember(ConfChangeType type, const ConfChangeContext& context) {
    raft::ConfChange change;
    change.type = type;
    change.node = context.member.id;
    if (type != ConfChangeType::kRemoveNode) change.context = ConfChangeContextToJson(context);
    Add(ChangeEntry(change, raft::Index(0), raft::Term(0)));
  }
  // Changes only the consensus core. Without changes, leaves a joint configuration.
  void ChangeCore(std::vector<raft::ConfChangeSingle> changes) {
    raft::Entry entry;
    entry.type = raft::EntryType::kConfChangeV2;
    entry.data = base::SharedBytes(raft::EncodeConfChange(raft::ConfChangeV2{.changes = std::move(changes)}));
    Add(std::move(entry));
  }
  std::vector<raft::Entry> Take() { return std::move(entries_); }

 private:
  void Add(raft::Entry entry) {
    membership_.Apply(entry);
    entries_.push_back(std::move(entry));
  }

  LogMembership& membership_;
  std::vector<raft::Entry> entries_;
};

}  // namespace

absl::StatusOr<std::vector<raft::Entry>> PlanNewCluster(LogMembership membership, uint64_t member_id,
                                                        const std::vector<std::string>& peer_urls) {
  if (membership.WasRemoved(member_id)) {
    return CannotForce(member_id, "was removed from its cluster, and its ID cannot be used again",
                       kClusterFromItsData);
  }
  const Member* const found = membership.Find(member_id);
  if (found == nullptr) {
    return membership.Members().empty()
               ? CannotForce(member_id, "has received no data from its cluster yet", "")
               : CannotForce(member_id,
                             "has not caught up with its cluster: its data end before it was added",
                             kClusterFromItsData);
  }
  Member own = *found;

  ForcedChanges changes(membership);
  if (raft::IsJoint(membership.conf())) changes.ChangeCore({});
  if (own.is_learner) {
    own.is_learner = false;
    changes.ChangeMember(ConfChangeType::kAddNode, {.member = own, .is_promote = true});
  }
  if (!raft::IsVoter(membership.conf(), member_id))
    changes.ChangeCore({{ConfChangeType::kAddNode, member_id}});
  for (const Member& other : membership.Members()) {
    if (other.id != member_id) changes.ChangeMember(ConfChangeType::kRemoveNode, {.member = other});
  }
  for (const raft::NodeId id : raft::Members(membership.conf())) {
    if (id != member_id) changes.ChangeCore({{ConfChangeType::kRemoveNode, id}});
  }
  // After the removals, because another member may have had these URLs.
  if (!peer_urls.empty() && peer_urls != own.peer_urls) {
    own.peer_urls = peer_urls;
    changes.ChangeMember(ConfChangeType::kUpdateNode, {.member = own});
  }

  const std::vector<raft::NodeId> alone = {member_id};
  if (membership.conf().voters != alone || raft::Members(membership.conf()) != alone ||
      membership.Members().size() != 1) {
    return CannotForce(member_id,
                       "cannot remove the others: the lists of members in its data contradict each other",
                       kClusterFromItsData);
  }
  return changes.Take();
}

absl::Status AppendAsCommitted(std::vector<raft::Entry> entries, MemberDisk::State& state) {
  raft::Index index = state.log->LastIndex();
  const raft::Term term = std::max(state.hard.term, state.log->TermAt(index).value_or(0));
  for (raft::Entry& entry : entries) {
    entry.index = ++index;
    entry.term = term;
    if (entry.type != raft::EntryType::kConfChange) continue;
    const std::optional<raft::ConfChange> change = raft::DecodeConfChange(entry.data.view());
    if (change.has_value() && change->type == ConfChangeType::kRemoveNode) {
      KVD_LOG(kWarn, "--force-new-cluster: removing a member", {"member-id", base::HexId(change->node)});
    }
  }
  state.hard.term = term;
  state.hard.commit = index;
  const wal::HardState hard = ToWal(state.hard);
  absl::Status written = state.wal->Append(&hard, ToWal(entries));
  if (written.ok()) written = state.wal->Sync();
  if (!written.ok()) return written;
  state.log->Append(entries);
  return absl::OkStatus();
}

}  // namespace kvd::server
