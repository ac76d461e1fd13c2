// Writes the segments of one timeline while a member leads: takes applied entries from the log, and adds
// their marks and hashes.
//
// Thread-compatible. Ownership: borrows the parts. Errors: those of the target and of the log. A call that
// has failed can be repeated, except after kOutOfRange: the log no longer has the next entry.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "server/archive/catalogue.h"
#include "server/archive/format.h"
#include "server/archive/log_source.h"
#include "server/archive/mark_queue.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

// Lets the log keep what a writer needs to continue after the entry `archived`.
void KeepLogFor(LogSource& source, raft::Index archived);

class SegmentWriter {
 public:
  struct Parts {
    Target& target;
    LogSource& source;
    MarkQueue& marks;
    const base::Clock& clock;
    uint64_t cluster_id = 0;
    base::Nanos sync_interval{0};  // between two segments
    size_t segment_bytes = 0;      // a larger one is written earlier
    raft::Term term = 0;           // in which this member leads
    WallTime term_begun = 0;       // it did not lead in this term before
  };

  // Continues the newest timeline of this epoch if this member's log continues it, and begins a new one
  // otherwise. `random` is for the name of a new one.
  static absl::StatusOr<std::unique_ptr<SegmentWriter>> Open(const Parts& parts, uint64_t random);

  // `timeline`: as the target has it. `before`: the last mark before the entry `first`.
  SegmentWriter(const Parts& parts, const Timeline& timeline, const Mark& before, raft::Index first);

  // Takes what has been applied, and writes it if that is due.
  absl::Status Pump() { return Advance(/*flush=*/false); }
  // The same, and writes at once.
  absl::Status Flush() { return Advance(/*flush=*/true); }

  const TimelineName& timeline() const { return timeline_; }
  const std::string& directory() const { return directory_; }
  uint64_t epoch() const { return recorded_.epoch; }  // of the timeline; 0: not known yet
  raft::Index archived() const { return archived_; }  // the last entry that was written
  uint64_t files_written() const { return files_written_; }
  size_t refused_bytes() const { return finished_.size(); }  // of a segment that the target has not taken
  // The bytes of the segments that were written since the last call.
  uint64_t TakeWrittenBytes();

 private:
  absl::Status Advance(bool flush);
  absl::Status TakeEntriesTo(const Mark& mark);
  void AddMark(Mark mark);
  absl::Status WriteSegment();
  absl::Status WriteNewest(const Mark& mark);

  const Parts parts_;
  const TimelineName timeline_;
  const std::string directory_;
  WriterState recorded_;  // in `newest`
  raft::Index next_;      // the first entry that neither the archive nor `segment_` has
  raft::Index archived_;
  Mark now_;                       // what had taken effect at the last call
  bool has_older_writes_ = false;  // an entry since the last mark has data, and is of an earlier term
  // The marks for the entries up to the next mark are lost, because they were meant for a segment that the
  // archive does not have.
  bool lacks_marks_;
  raft::Index marked_ = 0;  // the entry of the last mark that this writer has taken from the queue
  std::unique_ptr<SegmentBuilder> segment_;
  // A finished segment that the target has not taken yet.
  SegmentName finished_name_;
  std::string finished_;
  base::Nanos written_at_;
  uint64_t files_written_ = 0;
  uint64_t written_bytes_ = 0;
};

}  // namespace kvd::server::archive
