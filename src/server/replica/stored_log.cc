#include "server/replica/stored_log.h"

#include "base/sites.h"
#include "server/disk/log_records.h"
#include "wal/entry_index.h"

namespace kvd::server {

// A member with an empty log needs a snapshot: the log may begin with a backup (see also replay_check.h).
std::optional<raft::Term> StoredLog::TermAt(raft::Index index) const {
  return index + 1 >= FirstIndex() || index == 0 || !options_.serves_followers ? memory_.TermAt(index)
                                                                               : disk_.TermAt(index);
}

bool StoredLog::SnapshotIsSmaller(raft::Index index) const {
  return options_.snapshot_bytes != nullptr && disk_.HasMoreAfter(index, options_.snapshot_bytes());
}

// Entries that were left on disk can end after the snapshot point. None of them changes the membership, and the transfer
// sends the state that the member has then.
std::optional<raft::SnapshotMeta> StoredLog::SnapshotToSend() const {
  std::optional<raft::SnapshotMeta> meta = memory_.SnapshotToSend();
  if (meta && meta->index + 1 < FirstIndex()) {
    meta->index = FirstIndex() - 1;
    meta->term = memory_.TermAt(meta->index).value_or(0);
  }
  return meta;
}

void StoredLog::CompactedEntries(raft::NodeId follower, raft::Index low, uint64_t max_bytes,
                                 std::vector<raft::Entry>* out) const {
  if (!IsRead(follower, low)) return;
  if (follower != raft::kNoNode) KVD_PROBE("node/entries sent from the disk");
  std::deque<raft::Entry>& entries = ahead_[follower].entries;
  for (uint64_t bytes = 0; !entries.empty(); entries.pop_front()) {
    bytes += raft::EntryBytes(entries.front());
    if (bytes > max_bytes && !out->empty()) return;
    out->push_back(std::move(entries.front()));
  }
}

bool StoredLog::IsRead(raft::NodeId reader, raft::Index low) const {
  ReadAhead& ahead = ahead_[reader];
  if (!ahead.entries.empty() && ahead.entries.front().index == low) return true;
  // After an error the term before `low` is unknown, so a follower gets a snapshot.
  if (reader == raft::kNoNode && ahead.failed_at == low) {
    if (options_.on_unreadable) options_.on_unreadable(low);
  } else if (!std::exchange(ahead.reading, true)) {
    reads_.Post([this, reader, low, last = FirstIndex() - 1] {
      run_([this, reader, low, read = FromWal(disk_.Read(low, last).value_or(std::vector<wal::Entry>()))] {
        ahead_[reader] = {false, {read.begin(), read.end()}, read.empty() ? low : raft::Index()};
      });
    });
  }
  return false;
}

}  // namespace kvd::server
