// RaftLog: the whole log as the core sees it. The older part is on this member's disk and is read through the
// LogView. The newer part, the unstable entries, is kept here until the driver has acknowledged it.
//
//   in the LogView           unstable entries
//   first ... StableIndex()  StableIndex()+1 ... next_to_write_-1   next_to_write_ ... LastIndex()
//                            in a Ready, being written              not in a Ready yet
//
// Overwritten entries. A new leader can replace entries that are still being written, and another leader can
// restore them. The acknowledgement of the first write then names the right term and index, but the disk may
// hold the replacement. So each pending write stores the last index for which it is valid (Write::valid_to),
// and a truncation lowers that index. An acknowledgement makes entries stable only up to there.
//
// Thread-safety: thread-compatible.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "raft/entry_queue.h"
#include "raft/log_view.h"
#include "raft/raft_core.h"
#include "raft/types.h"

namespace kvd::raft {

class RaftLog {
 public:
  struct Position {
    Index index = 0;
    Term term = 0;
  };

  // REQUIRES: the view has the entries after `applied` up to `commit`, in memory or compacted.
  RaftLog(const LogView* view, Index applied, Index commit);

  Index FirstIndex() const;
  Index LastIndex() const { return offset_ + unstable_.size() - 1; }
  // The last entry on this member's disk. REQUIRES: !SnapshotPending().
  Index StableIndex() const { return offset_ - 1; }
  Term LastTerm() const;
  std::optional<Term> TermAt(Index index) const;
  bool Matches(Index index, Term term) const { return TermAt(index) == std::optional<Term>(term); }
  // Whether a log that ends with the entry (index, term) is at least as up to date as this one (Raft, 5.4.1).
  bool IsUpToDate(Index index, Term term) const;
  // The last entry up to `index` whose term is at most `term`. If the search reaches compacted entries, it
  // returns the last of them with term 0.
  Position FindConflictByTerm(Index index, Term term) const;
  // As LogView::Entries, for the whole log.
  void Entries(Index low, Index high, uint64_t max_bytes, std::vector<Entry>* out) const;
  const LogView& view() const { return *view_; }

  // Appends an entry of this member as leader. REQUIRES: e.index == LastIndex() + 1.
  void Append(Entry e) { unstable_.PushBack(std::move(e)); }
  // Appends entries from a leader. Skips those that the log has, and truncates the log at the first conflict.
  // Returns the first index that was removed, 0 if none. REQUIRES: the entry before entries[0] matches.
  Index AppendFrom(std::vector<Entry> entries);

  Index commit() const { return commit_; }
  // Raises the commit index; a lower index has no effect. REQUIRES: index <= LastIndex().
  void CommitTo(Index index);
  Index applied() const { return applied_; }
  void AppliedTo(Index index, bool by_snapshot);

  // Replaces the log by a snapshot. REQUIRES: the snapshot's index is greater than the commit index.
  void Restore(std::shared_ptr<const Snapshot> snapshot);
  // Whether a snapshot is not on disk yet. Until it is, nothing can be applied.
  bool SnapshotPending() const { return snapshot_ != nullptr; }

  // Whether there is a snapshot or an entry that was in no Ready yet.
  bool HasUnwritten() const {
    return next_to_write_ <= LastIndex() || (snapshot_ != nullptr && !snapshot_in_ready_);
  }
  // Puts them into `ready`.
  void TakeUnwritten(Ready* ready);
  // Handles the acknowledgement of a Ready and of all before it. A repeated one has no effect.
  void Persisted(const Persisted& ack);

  // Whether there are entries to apply: committed, on disk, and not handed out yet. False while more than
  // `max_apply_bytes` are handed out and not applied.
  bool HasCommitted(uint64_t max_apply_bytes) const;
  void TakeCommitted(uint64_t max_bytes, std::vector<Entry>* out);

 private:
  // A Ready that is not acknowledged yet.
  struct Write {
    ::kvd::raft::Persisted ack;
    Index valid_to;  // the last of its entries that was not replaced since
  };
  // Entries that are handed out and not applied yet.
  struct Batch {
    Index last;
    uint64_t bytes;
  };
  // Records that entries from `index` on were replaced or removed.
  void InvalidateWritesFrom(Index index);
  // Removes the unstable entries up to `index`, which the view contains now.
  void StableTo(Index index);

  const LogView* view_;
  EntryQueue unstable_;
  Index offset_;         // the index of unstable_[0]; LastIndex() + 1 if unstable_ is empty
  Index next_to_write_;  // the first entry that was in no Ready yet
  std::shared_ptr<const Snapshot> snapshot_;  // not on disk yet; null if none
  bool snapshot_in_ready_ = false;
  std::deque<Write> writes_;

  Index commit_;
  Index applying_;  // the last entry that was handed out to be applied
  Index applied_;
  std::deque<Batch> batches_;
  uint64_t applying_bytes_ = 0;
};

}  // namespace kvd::raft
