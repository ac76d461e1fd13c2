// What an archive holds, from the names of its files.
//
// Thread-safety: values and functions of their arguments. Errors: those of the target.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/archive/format.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

struct Timeline {
  TimelineName name;
  std::vector<BaseName> bases;        // ascending
  std::vector<SegmentName> segments;  // ascending by their first entry
  std::vector<HashName> hashes;       // ascending
  std::optional<Mark> newest;         // what the archive had when its writer last wrote
  absl::Status newest_error;          // why that file cannot be read, if it exists
  std::set<std::string> unreadable;   // the names of files that a writer has found damaged
  std::optional<TimelineName> next;   // the timeline that was begun after this one, unless it is a rival
  raft::Index last_missing = 0;       // the last entry of files that are known to be missing or damaged
  uint64_t epoch = 0;                 // 0: not recorded
  WriterState writer;                 // from `newest`
  std::set<std::string> rivals;       // the directories that are recorded as such
  int64_t revision_elsewhere = 0;     // the highest one that is recorded for other timelines

  std::string directory() const { return name.ToString(); }
  std::string PathOf(const BaseName& base) const { return directory() + "/" + base.ToString(); }
  std::string PathOf(const SegmentName& segment) const { return directory() + "/" + segment.ToString(); }
  // The highest time that it knows, which orders timelines and their removal; 0 for an empty one. After a clock that was
  // ahead, that is not the time of its last record: see Range.
  WallTime end() const;
  // The last entry that the timeline is known to have had, whether or not its file is still there.
  raft::Index last_known() const;
  // The highest revision that it knows, also of other timelines.
  int64_t highest_revision() const;
  // False if either epoch is not known.
  bool IsOfOtherEpochThan(uint64_t other) const { return epoch != 0 && other != 0 && epoch != other; }
  // Treats the files with these names as missing.
  void Exclude(const std::set<std::string>& files);
};

// Ascending by the time at which they were begun. Other directories are left out.
absl::StatusOr<std::vector<TimelineName>> ListTimelines(Target& target);
// The same for one cluster.
absl::StatusOr<std::vector<TimelineName>> ListTimelines(Target& target, uint64_t cluster_id);
// Empty if it does not exist.
absl::StatusOr<Timeline> ReadTimeline(Target& target, const TimelineName& name);
// Reads only the file `newest` again.
absl::Status ReadNewest(Target& target, Timeline& timeline);
// Adds what has been written since the timeline was read, except for bases and hashes. Lists only the last
// names. False if the last known segment is gone, or none is known: the timeline must then be read again as a
// whole.
absl::StatusOr<bool> ReadNews(Target& target, Timeline& timeline);

// The segments that continue the log without a gap after the entry `after`, in order. They may begin with
// entries before it.
std::vector<SegmentName> SegmentsAfter(const Timeline& timeline, raft::Index after);

// States that can be restored: all from the first one to the last one.
struct Range {
  Mark first;
  Mark last;  // with the time of the last record, also if an earlier one has a higher time
};
// Ascending. More than one if a segment is missing.
std::vector<Range> RestorableRanges(const Timeline& timeline);
// OK if the last of the timeline's `ranges` reaches its last known entry. Errors: kNotFound without a base;
// kDataLoss with the first entry that is missing.
absl::Status CheckReachesEnd(const Timeline& timeline, const std::vector<Range>& ranges);

}  // namespace kvd::server::archive
