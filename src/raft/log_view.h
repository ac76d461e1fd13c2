// LogView: the core's read access to the log. The core hands new entries out in a Ready and keeps them only
// until they are acknowledged. Later it reads entries and terms back through this interface, to send them to
// followers or to apply them. The driver maintains the log in memory (raft/memory_log.h) and on disk.
//
// Thread-safety: thread-compatible, used on the core's thread.
#pragma once

#include <optional>
#include <vector>

#include "raft/types.h"

namespace kvd::raft {

// Holds the entries from FirstIndex() to LastIndex(). Earlier entries are compacted; of them at least the term at
// FirstIndex() - 1 is known. An empty log has LastIndex() == FirstIndex() - 1.
//
// Rules for the driver:
//
//   1. The log contains the entries and the snapshot of a Ready before that Ready is acknowledged
//      (RaftCore::OnPersisted).
//   2. An entry is compacted only after it was reported as applied (RaftCore::OnApplied), unless it is committed, on
//      disk and no change of the membership, and the view can read it back (HasCompacted).
class LogView {
 public:
  virtual ~LogView() = default;
  virtual Index FirstIndex() const = 0;
  virtual Index LastIndex() const = 0;
  // The term of the entry at `index`; nullopt if it is unknown, or the entry does not exist.
  virtual std::optional<Term> TermAt(Index index) const = 0;
  // Appends the entries from `low` to before `high` to *out. Stops when the next one would exceed `max_bytes`
  // (EntryBytes), but returns at least one. REQUIRES: FirstIndex() <= low <= high <= LastIndex() + 1.
  virtual void Entries(Index low, Index high, uint64_t max_bytes, std::vector<Entry>* out) const = 0;
  // The same for compacted entries, if the term before `low` is known. Appends none until they have been read; the core
  // asks again at each RaftCore::HasReady.
  virtual void CompactedEntries(NodeId /*follower*/, Index /*low*/, uint64_t /*max_bytes*/,
                                std::vector<Entry>* /*out*/) const {}
  // Whether CompactedEntries has entries from `low` on for this member's own state machine (kNoNode).
  // Begins to read them otherwise.
  virtual bool HasCompacted(Index /*low*/) const { return false; }
  // Whether a snapshot takes fewer bytes than the entries after `index`.
  virtual bool SnapshotIsSmaller(Index /*index*/) const { return false; }
  // The snapshot for a follower that needs compacted entries. Its index is at least FirstIndex() - 1. nullopt
  // if there is none at the moment; the core then asks again later.
  virtual std::optional<SnapshotMeta> SnapshotToSend() const = 0;
};

}  // namespace kvd::raft
