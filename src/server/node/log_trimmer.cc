#include "server/node/log_trimmer.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/sites.h"
#include "server/disk/conf_state_codec.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// A new snapshot point is set after so many bytes of entries, however few they are.
constexpr size_t kSnapshotPointBytes = 16 << 20;
// About what the log adds to the data of an entry.
constexpr uint64_t kRecordBytes = 96;

}  // namespace

LogTrimmer::LogTrimmer(const Options& options, Replica& replica, const storage::Store& store,
                       base::Executor& apply, base::Executor& background, raft::ConfState members,
                       raft::Index checkpointed)
    : options_(options),
      replica_(replica),
      store_(store),
      background_(background),
      apply_role_(apply),
      members_(std::move(members)),
      next_checkpoint_(store.applied().index + options.checkpoint_every),
      applied_(store.applied().index),
      background_role_(background),
      checkpointed_(checkpointed),
      checkpointed_before_(checkpointed) {}

void LogTrimmer::OnMembership() {
  apply_role_.AssertHeld();
  raft::ConfState members;
  if (ConfStateFromJson(store_.conf_state(), &members)) members_ = std::move(members);
  SetSnapshotPoint();
}

void LogTrimmer::OnApplied(raft::Index index, size_t bytes) {
  apply_role_.AssertHeld();
  bytes_since_point_ += bytes;
  if (index >= snapshot_point_ + options_.snapshot_point_every || bytes_since_point_ >= kSnapshotPointBytes ||
      KVD_BUGGIFY("node/snapshot point early")) {
    SetSnapshotPoint();
  }
  bytes_since_checkpoint_ += bytes + kRecordBytes * (index - std::min(index, applied_));
  applied_ = index;
  const bool due_by_bytes = bytes_since_checkpoint_ >= options_.checkpoint_every_bytes;
  if (index >= next_checkpoint_ || due_by_bytes || KVD_BUGGIFY("node/checkpoint early")) {
    next_checkpoint_ = index + options_.checkpoint_every;
    CheckpointSoon();
  }
  if (due_by_bytes) {
    bytes_since_checkpoint_ = 0;
    background_.Post([this] { FlushIfStuck(); });
  }
}

void LogTrimmer::FlushIfStuck() {
  background_role_.AssertHeld();
  const bool is_stuck = std::exchange(checkpointed_before_, checkpointed_) == checkpointed_;
  // A store that holds more is about to flush by itself.
  if (is_stuck && store_.unflushed_bytes() < options_.checkpoint_every_bytes / 2) options_.flush();
}

void LogTrimmer::SetSnapshotPoint() {
  apply_role_.AssertHeld();
  const raft::Index index = replica_.applier().applied_index();
  if (index == 0 || members_.voters.empty()) return;
  snapshot_point_ = index;
  bytes_since_point_ = 0;
  replica_.driver().SetSnapshotPoint({index, replica_.applier().applied_term(), members_});
}

void LogTrimmer::Checkpoint() {
  background_role_.AssertHeld();
  const storage::AppliedState flushed = store_.PersistedApplied();
  // The marker names the members at its index, and the store knows only the latest ones.
  if (flushed.index <= checkpointed_ || flushed.index < replica_.applier().conf_changed_at()) return;
  raft::SnapshotMeta marker;
  marker.index = raft::Index(flushed.index);
  marker.term = raft::Term(flushed.term);
  if (!ConfStateFromJson(store_.conf_state(), &marker.conf_state)) return;
  checkpointed_ = marker.index;
  KVD_LOG(kInfo, "saved snapshot", {"snapshot-index", flushed.index}, {"snapshot-term", flushed.term});
  replica_.log_writer().Checkpoint(std::move(marker));
}

}  // namespace kvd::server
