// The log as the consensus core sees it: recent entries from memory, and older ones from the disk. Another executor
// reads those.
//
// Thread-safety: consensus executor. Ownership: borrows everything; the executors must have stopped before it is
// destroyed.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "raft/memory_log.h"

namespace kvd::wal {
class EntryIndex;
}

namespace kvd::server {

class StoredLog final : public raft::LogView {
 public:
  struct Options {
    bool serves_followers = true;  // false: they get entries from memory only
    // What a snapshot costs, in bytes of the log. Null: more than any log.
    std::function<uint64_t()> snapshot_bytes = nullptr;
    // Entries that this member has yet to apply cannot be read. May be called again. May be null.
    std::function<void(raft::Index)> on_unreadable = nullptr;
  };

  // `run` takes a task to the consensus executor, and lets the core continue after it.
  StoredLog(const raft::MemoryLog& memory, wal::EntryIndex& disk, base::Executor& reads, Options options,
            std::function<void(base::Task)> run)
      : memory_(memory), disk_(disk), reads_(reads), options_(std::move(options)), run_(std::move(run)) {}

  raft::Index FirstIndex() const override { return memory_.FirstIndex(); }
  raft::Index LastIndex() const override { return memory_.LastIndex(); }
  std::optional<raft::Term> TermAt(raft::Index index) const override;
  void Entries(raft::Index low, raft::Index high, uint64_t max_bytes,
               std::vector<raft::Entry>* out) const override {
    memory_.Entries(low, high, max_bytes, out);
  }
  void CompactedEntries(raft::NodeId follower, raft::Index low, uint64_t max_bytes,
                        std::vector<raft::Entry>* out) const override;
  bool HasCompacted(raft::Index low) const override { return IsRead(raft::kNoNode, low); }
  bool SnapshotIsSmaller(raft::Index index) const override;
  std::optional<raft::SnapshotMeta> SnapshotToSend() const override;

 private:
  struct ReadAhead {
    bool reading = false;
    std::deque<raft::Entry> entries;
    raft::Index failed_at = 0;
  };

  // Whether the reader's entries begin at `low`. Begins to read them otherwise.
  bool IsRead(raft::NodeId reader, raft::Index low) const;

  const raft::MemoryLog& memory_;
  wal::EntryIndex& disk_;
  base::Executor& reads_;
  const Options options_;
  const std::function<void(base::Task)> run_;
  mutable std::map<raft::NodeId, ReadAhead> ahead_;
};

}  // namespace kvd::server
