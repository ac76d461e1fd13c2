// The recent entries of the log in memory.
//
// Thread-safety: thread-compatible, used on the core's thread.
#pragma once

#include <optional>
#include <vector>

#include "absl/types/span.h"
#include "raft/entry_queue.h"
#include "raft/log_view.h"
#include "raft/types.h"

namespace kvd::raft {

class MemoryLog final : public LogView {
 public:
  // An empty log whose first entry will be start.index + 1. `start` is the last snapshot, or {} for a new
  // member.
  explicit MemoryLog(SnapshotMeta start = {});

  // Replaces all entries from entries[0].index on. Compacted entries are skipped. REQUIRES: the indexes are
  // consecutive and continue the log.
  void Append(absl::Span<const Entry> entries);
  // Removes the entries up to `index`, which is included. Does nothing if they are compacted already.
  // REQUIRES: index <= LastIndex().
  void Compact(Index index);
  // Sets the result of SnapshotToSend(). nullopt: no snapshot can be made at the moment.
  void SetSnapshotToSend(std::optional<SnapshotMeta> meta);
  // Removes all entries. The log continues after the snapshot, which is also the next one to send.
  void InstallSnapshot(const SnapshotMeta& meta);

  uint64_t bytes() const { return bytes_; }  // sum of EntryBytes
  size_t size() const { return entries_.size(); }

  Index FirstIndex() const override { return before_.index + 1; }
  Index LastIndex() const override { return before_.index + entries_.size(); }
  std::optional<Term> TermAt(Index index) const override;
  void Entries(Index low, Index high, uint64_t max_bytes, std::vector<Entry>* out) const override;
  std::optional<SnapshotMeta> SnapshotToSend() const override { return to_send_; }

 private:
  struct Point {
    Index index = 0;
    Term term = 0;
  };
  Point before_;  // the entry before the first
  EntryQueue entries_;
  uint64_t bytes_ = 0;
  std::optional<SnapshotMeta> to_send_;
};

}  // namespace kvd::raft
