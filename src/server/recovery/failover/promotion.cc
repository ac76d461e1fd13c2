#include "server/recovery/failover/promotion.h"

#include "server/disk/epoch_state.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/recovery/offline_machine.h"
#include "server/recovery/recovered_member.h"
#include "server/replica/succession_row.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

// Closes `state`, and returns the record with the last revision of the old epoch. The new state takes a log
// index that no entry has, so each member joins by a snapshot, which has the record of the recovery.
absl::StatusOr<FailoverRecord> EndOldEpoch(const Config& config, base::FileSystem& fs,
                                           MemberDisk::State state, raft::Index committed,
                                           const Ancestry& ancestry, archive::WallTime now) {
  storage::Store& store = *state.store;
  base::ThreadExecutor apply("apply"), background("background");
  OfflineMachine machine(std::move(state.store), {apply, background}, config.max_learners);
  if (absl::Status loaded = machine.Load(); !loaded.ok()) return loaded;
  const auto apply_to = [&](raft::Index last) {
    const raft::Index applied(store.applied().index);
    if (last <= applied) return true;
    const auto entries = EntriesBetween(*state.log, applied, last);
    return entries.empty() || machine.TryApply({entries.begin(), entries.end()});
  };
  const bool applies = apply_to(committed);
  const int64_t shared = store.current_revision();
  if (!applies || !apply_to(state.log->LastIndex()))
    return absl::DataLossError("the database cannot apply the log: " + store.damage());
  absl::StatusOr<FailoverRecord> record =
      RecordEvent(fs, config.MemberDir(), failover_event::LogApplied{store.current_revision()});
  if (!record.ok()) return record;
  if (record->is_forced()) {
    // After a crash, the store was behind the log when the start was planned.
    kvdpb::Stretch& own = *record->mutable_ancestors()->rbegin();
    if (committed > 0 && own.committed() > 0) own.set_committed(shared);
    if (!store.BeginApply().Commit({store.applied().index + 1, store.applied().term}) || !store.TryFlush())
      return absl::UnavailableError("the database cannot record the forced start; check its disk");
  } else {
    machine.Change([](storage::ApplyBatch& batch) { batch.Compact(batch.revision()); });
    const absl::StatusOr<int64_t> raised =
        RevisionAfter(std::max(ancestry.revision, store.current_revision()), now);
    if (!raised.ok()) return raised.status();
    if (store.damage().empty()) store.RaiseRevisionOnDisk(*raised - store.current_revision());
  }
  return store.damage().empty() ? record : absl::DataLossError(store.damage());
}

// The peer URLs that the member had before the forced start, which may register new ones.
std::vector<std::string> KnownPeerUrls(const MemberDisk& disk, uint64_t member_id) {
  const auto own = std::ranges::find(disk.known_members(), member_id, &Member::id);
  return own == disk.known_members().end() ? std::vector<std::string>() : own->peer_urls;
}

}  // namespace

failover_event::Chosen ChosenByForce(const RemoteMember& own, const std::vector<Member>& members,
                                     const storage::Store& store) {
  failover_event::Chosen chosen{.own = {}, .members = members, .own_id = own.member_id, .is_forced = true};
  chosen.own.set_history(own.epoch != 0 ? own.epoch : NewestEpochIn(store));
  // Restored data have the epoch of their backup, but the restore may have raised their revision.
  if (own.epoch != 0) chosen.own.set_revision(store.current_revision());
  *chosen.own.mutable_succession() = SuccessionIn(store, own.cluster_id);
  return chosen;
}

absl::StatusOr<MemberDisk::State> OpenAndPromote(const Config& config, const FailoverRecord& chosen,
                                                 MemberDisk& disk, raft::Index committed,
                                                 archive::WallTime now) {
  absl::StatusOr<MemberDisk::State> state = disk.Open();
  if (!state.ok()) return state;
  const Succession earlier = SuccessionIn(*state->store, state->cluster_id);
  const std::vector<std::string> known_at = KnownPeerUrls(disk, state->member_id);
  const Ancestry ancestry =
      AncestryOfFailover(config, state->cluster_id, chosen, earlier, known_at,
                         disk.options().peer_urls.empty() ? known_at : disk.options().peer_urls);
  const absl::StatusOr<FailoverRecord> record =
      EndOldEpoch(config, disk.file_system(), *std::move(state), committed, ancestry, now);
  if (!record.ok()) return record.status();
  disk.ForceEpochAfter(HighestEpoch(ancestry));
  state = disk.Open();
  if (!state.ok()) return state;

  storage::Store& store = *state->store;
  const Succession succession = SuccessionOfFailover(
      ancestry, *record, earlier, state->epoch.value_or(EpochState()).id, store.current_revision());
  storage::ApplyBatch batch = store.BeginApply();
  batch.PutTable(storage::Table::kCluster, kSuccessionKey, succession.SerializeAsString());
  if (!batch.Commit(store.applied()) || !store.TryFlush())
    return absl::UnavailableError("the database cannot record the failover; check its disk");
  if (record->is_forced()) return state;
  state->hard = {std::max(state->hard.term, TermAfter(state->hard.term, succession.revision(), now)),
                 raft::kNoNode, state->hard.commit};
  const wal::HardState hard = ToWal(state->hard);
  absl::Status written = state->wal->Append(&hard, {});
  if (written.ok()) written = state->wal->Sync();
  if (!written.ok()) return written;
  return state;
}

}  // namespace kvd::server
