#include "server/replica/stored_log.h"

#include "base/sites.h"
#include "server/disk/log_records.h"
#include "wal/entry_index.h"

namespace kvd::server {

// A member with an empty log needs a snapshot: the log may begin with a backup (see also replay_check.h).
std::optional<raft::Term> StoredLog::TermAt(raft::Index index) const {
  return index + 1 >= FirstIndex() || index == 0 || disk_ == nullptr ? memory_.TermAt(index)
                                                                     : disk_->TermAt(index);
}

void StoredLog::CompactedEntries(raft::NodeId follower, raft::Index low, uint64_t max_bytes,
                                 std::vector<raft::Entry>* out) const {
  ReadAhead& ahead = ahead_[follower];
  if (!ahead.entries.empty() && ahead.entries.front().index == low) {
    KVD_PROBE("node/entries sent from the disk");
    for (uint64_t bytes = 0; !ahead.entries.empty(); ahead.entries.pop_front()) {
      bytes += raft::EntryBytes(ahead.entries.front());
      if (bytes > max_bytes && !out->empty()) return;
      out->push_back(std::move(ahead.entries.front()));
    }
  } else if (!std::exchange(ahead.reading, true)) {
    // After an error the term before `low` is unknown, so the follower gets a snapshot.
    reads_.Post([this, follower, low, last = FirstIndex() - 1] {
      run_([this, follower, read = FromWal(disk_->Read(low, last).value_or(std::vector<wal::Entry>()))] {
        ahead_[follower] = {false, {read.begin(), read.end()}};
      });
    });
  }
}

}  // namespace kvd::server
