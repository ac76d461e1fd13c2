// Finds the files that the state of a point in time is made of.
//
// Errors: those of the target; kNotFound if the archive does not have the point in time; kDataLoss if a file
// is missing or damaged; kInvalidArgument if the request is not clear. The text names the newest revision
// that can be restored instead, if there is one.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/archive/catalogue.h"
#include "server/archive/format.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

// At most one of time and revision; neither: the newest moment.
struct Wanted {
  std::optional<WallTime> time;
  std::optional<int64_t> revision;
  std::string timeline;  // its name; empty: the newest one that has the moment, unless it has rivals
  std::optional<WallTime> now =
      std::nullopt;  // shows that the archive has ended under a clock that was ahead
};

struct RecoveryPlan {
  std::string directory;  // of the timeline
  uint64_t epoch = 0;     // of the timeline; 0: not recorded
  BaseName base;
  std::vector<SegmentName> segments;  // with all entries behind the base backup that are needed
  std::vector<HashName> hashes;       // of states from the base backup to the entry `last`
  // Where the restore ends: with this entry, or with this revision.
  raft::Index last = 0;
  std::optional<int64_t> revision;
  WallTime time = 0;                                   // of the moment; 0 for a revision
  std::optional<int64_t> max_learners = std::nullopt;  // as in WriterState
};

// Lists each timeline once, and remembers damaged files, so that a further plan does without them.
// Thread-compatible. Ownership: borrows the target.
class RecoveryPlanner {
 public:
  explicit RecoveryPlanner(Target& target) : target_(target) {}

  // A plan never ends before the wanted point. For the newest state that is the last one of which the archive
  // has any trace.
  absl::StatusOr<RecoveryPlan> Plan(const Wanted& wanted);
  // The timelines of all clusters, in order, with those that are missing although the one before names them.
  absl::StatusOr<std::vector<TimelineName>> AllTimelines();
  // The timelines that a plan may use. `wanted`: as in Wanted.
  absl::StatusOr<std::vector<TimelineName>> Timelines(const std::string& wanted);
  // As it is listed, with all damaged files. The pointer is valid as long as this object.
  absl::StatusOr<const Timeline*> Listed(const TimelineName& name);
  // The same for all of AllTimelines.
  absl::StatusOr<std::vector<const Timeline*>> AllListed();
  // Later plans do without the timelines of this epoch, unless Wanted names one. 0: they use all.
  void PassOver(uint64_t epoch) { passed_over_ = epoch; }

  // Takes note of the result of reading a file. Later plans do without the file if it is unreadable.
  void NoteRead(const std::string& directory, const std::string& file, const absl::Status& read);
  // The errors of these files, in the order in which they were noted.
  const std::vector<absl::Status>& damage() const { return damage_; }

  Target& target() const { return target_; }

 private:
  // `trust_writer`: also does without the files that are marked as unreadable.
  absl::StatusOr<RecoveryPlan> PlanOnce(const Wanted& wanted, bool trust_writer);
  // Fails if the operator has to choose between this timeline and one of another epoch.
  absl::Status CheckNoRival(const Timeline& timeline, const Wanted& wanted);

  Target& target_;
  std::optional<std::vector<TimelineName>> names_;
  std::map<std::string, Timeline> listed_;                // by directory
  std::map<std::string, std::set<std::string>> damaged_;  // the names of files, by directory
  std::vector<absl::Status> damage_;
  uint64_t passed_over_ = 0;
};

// One plan for each base backup, up to the next base backup and its hash. Together they cover all that can be
// restored.
std::vector<RecoveryPlan> PlanEveryBase(const Timeline& timeline);

}  // namespace kvd::server::archive
