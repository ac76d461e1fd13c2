// Decides how much of the log this member keeps.
//
// In memory: up to the snapshot point, the position of a snapshot that a follower would get now. The driver
// trims behind it, and a follower that needs older entries gets them from the disk, or a snapshot. On disk: at least from the
// checkpoint, the last entry whose effect the store has flushed. After a crash the member applies the log
// again from there.
//
// Thread-safety: see each method. Ownership: borrows everything; the executors must have stopped before it is
// destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "absl/base/thread_annotations.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "raft/types.h"
#include "server/replica/replica.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

class LogTrimmer {
 public:
  struct Options {
    uint64_t snapshot_point_every = 500;  // entries applied between two snapshot points
    uint64_t checkpoint_every = 10'000;   // entries applied between two checkpoints
    // A checkpoint is also made after so many bytes of entries: 10,000 large ones can fill a disk.
    uint64_t checkpoint_every_bytes = uint64_t{64} << 20;
    // Has the store flushed, and then calls CheckpointSoon. Entries that write nothing never fill a memtable.
    std::function<void()> flush;
  };

  // `checkpointed`: the last entry that is not in the log any more.
  LogTrimmer(const Options& options, Replica& replica, const storage::Store& store, base::Executor& apply,
             base::Executor& background, raft::ConfState members, raft::Index checkpointed);

  // Moves the snapshot point to the last applied entry. Apply executor; to be called when the member starts.
  void SetSnapshotPoint();
  // Apply executor, after a change of the membership.
  void OnMembership();
  // Apply executor, after each batch; `bytes` is the size of its entries.
  void OnApplied(raft::Index index, size_t bytes);
  // Cuts the log on disk if the store has flushed more. Background executor.
  void Checkpoint();
  // Any thread.
  void CheckpointSoon() {
    background_.Post([this] { Checkpoint(); });
  }

 private:
  // To be called after each checkpoint_every_bytes, on the background executor.
  void FlushIfStuck();

  const Options options_;
  Replica& replica_;
  const storage::Store& store_;
  base::Executor& background_;

  base::ThreadRole apply_role_;
  raft::ConfState members_ ABSL_GUARDED_BY(apply_role_);  // at the applied index
  raft::Index snapshot_point_ ABSL_GUARDED_BY(apply_role_) = 0;
  size_t bytes_since_point_ ABSL_GUARDED_BY(apply_role_) = 0;
  // A checkpoint is due when this entry is applied.
  raft::Index next_checkpoint_ ABSL_GUARDED_BY(apply_role_);
  uint64_t bytes_since_checkpoint_ ABSL_GUARDED_BY(apply_role_) =
      0;  // since the last one that was due by bytes
  raft::Index applied_ ABSL_GUARDED_BY(apply_role_);

  base::ThreadRole background_role_;
  raft::Index checkpointed_ ABSL_GUARDED_BY(background_role_);
  raft::Index checkpointed_before_ ABSL_GUARDED_BY(background_role_);  // at the last FlushIfStuck
};

}  // namespace kvd::server
