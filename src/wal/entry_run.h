// Reads entries of a log without regard to where its member would start: those before the newest marker, or those of
// a damaged log.
//
// Thread-safety: a function of its arguments. It takes no lock and changes nothing.
#pragma once

#include <cstdint>
#include <deque>
#include <string>

#include "absl/status/status.h"
#include "base/file_system.h"
#include "wal/wal.h"

namespace kvd::wal {

struct EntryRun {
  std::deque<Entry> entries;  // consecutive, and without those that were replaced
  absl::Status damage;        // why reading has stopped before the end of the log
};

// The last run of entries within [first, last]. It begins later if the log does, after a received snapshot, and as far
// as it would have more than `max_bytes` of data.
EntryRun ReadEntryRun(base::FileSystem& fs, const std::string& dir, Index first, Index last,
                      uint64_t max_bytes);

}  // namespace kvd::wal
