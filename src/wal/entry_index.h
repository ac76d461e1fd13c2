// Knows where the entries of a log are on disk, and reads them back. It covers the last consecutive entries, whatever
// markers lie between them, and takes about 50 bytes of memory for each MiB.
//
// Thread-safety: thread-safe; only Load and Read use the disk. Ownership: borrows the file system.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "wal/segment.h"
#include "wal/wal.h"

namespace kvd::wal {

class EntryIndex {
 public:
  // Where a record begins.
  struct Place {
    SegmentName segment;
    uint64_t offset = 0;
    uint32_t crc = 0;  // of the records before it
  };

  // `copies`: as in Options.
  EntryIndex(base::FileSystem& fs, std::string dir, std::shared_ptr<base::CopyWatch> copies = nullptr)
      : fs_(fs), dir_(std::move(dir)), copies_(std::move(copies)) {}

  // Adds the records of the log from the segment with the entry `from` on. Errors: kDataLoss at the first damage, and
  // those of reading. The entries before that stay.
  // `last_marker` is the index of the last valid snapshot marker (Contents::snapshots). Load ignores markers
  // with a higher index, because a crash has interrupted their snapshots.
  absl::Status Load(Index from, Index last_marker);
  // In the order of the log. An entry replaces those from its index on.
  void AddEntry(Index index, Term term, const Place& place);
  void AddMarker(const SnapshotMarker& marker);
  // Forgets the entries in the segments before the one with this sequence number.
  void ForgetBefore(uint64_t sequence);
  void Clear();

  Index first_index() const;
  Index last_index() const;
  // Known for the entries that it covers, and mostly for the one before them.
  std::optional<Term> TermAt(Index index) const;
  // Whether the covered entries after `index` take more than `bytes` on disk. May miss 1 MB for each segment.
  bool HasMoreAfter(Index index, uint64_t bytes) const;
  // The entries from `first` on, up to `last` or about 1 MiB. REQUIRES: they are written, and are not being replaced.
  // Errors: kOutOfRange if `first` is not covered. Entries that cannot be read are forgotten.
  absl::StatusOr<std::vector<Entry>> Read(Index first, Index last);
  // The same without the limit. Empty after an error.
  std::vector<Entry> ReadAll(Index first, Index last);

 private:
  // Entries of one term that follow one another in one segment, up to the next run.
  struct Run {
    Index first;
    Term term;
    Place place;
  };

  absl::StatusOr<std::unique_ptr<SegmentReader>> Open(const Place& place) const;
  absl::Status LoadSegment(const SegmentName& segment, Index last_marker);
  std::deque<Run>::const_iterator RunAfter(Index index) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Index First() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return runs_.empty() ? last_ + 1 : runs_[0].first;
  }

  base::FileSystem& fs_;
  const std::string dir_;
  const std::shared_ptr<base::CopyWatch> copies_;
  mutable base::Mutex mutex_;
  std::deque<Run> runs_ ABSL_GUARDED_BY(mutex_);
  Index last_ ABSL_GUARDED_BY(mutex_) = 0;
  std::optional<Term> term_before_ ABSL_GUARDED_BY(mutex_);  // of the entry before the first
};

}  // namespace kvd::wal
