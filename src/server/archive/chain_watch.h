// Finds out from the names on the target what a restore of an epoch's newest state would give. The files
// that lead to that state, a base and the segments after it, are the chain.
//
// A check lists only the last names of a timeline, which shows an emptied or exchanged target and a lost end.
// All names are listed once in as many checks as there are thousands of them, and in each check while the
// chain is broken. So the average cost of a check does not grow with the archive.
//
// Thread-compatible. Ownership: borrows the target. Errors: those of the target.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/archive/catalogue.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

// A timeline as a check has found it, without the files that are marked as unreadable.
struct Chain {
  Timeline timeline;
  std::vector<Range> ranges;
  absl::Status problem;  // why its newest state cannot be restored
};

class ChainWatch {
 public:
  // What the calling member has written.
  struct Written {
    TimelineName timeline;
    raft::Index last = 0;
    std::set<std::string> damaged;  // files that it could not read, and perhaps not mark either
  };
  struct Found {
    std::shared_ptr<const Chain> newest;     // the last timeline of the epoch; null if there is none
    std::shared_ptr<const Chain> own;        // that of Written
    WallTime restorable_until = 0;           // the end of the last range of any timeline; 0 if there is none
    std::vector<TimelineName> later_others;  // timelines of other epochs that were begun after `own`
    std::set<std::string> rivals;            // those that `own` records, if the target still has them
  };

  ChainWatch(Target& target, uint64_t cluster_id) : target_(target), cluster_id_(cluster_id) {}

  // Passes over the timelines that record an epoch other than `epoch`, except for that of `written`.
  // `epoch` is 0 while it is not known, as in a restored member before the first election.
  absl::StatusOr<Found> Check(const std::optional<Written>& written, uint64_t epoch);
  // The next check lists all names. Only such a check finds a new base or hash in a chain that is whole.
  void Forget() { known_.clear(); }

 private:
  struct Known {
    std::shared_ptr<const Chain> chain;
    size_t short_checks = 0;  // that are left until all names are listed
  };
  // `written` is empty for the timeline of another member.
  absl::StatusOr<Known> Read(const TimelineName& name, const Written& written);

  Target& target_;
  const uint64_t cluster_id_;
  std::map<std::string, Known> known_;  // by directory: the timelines that the last check has read
  // By directory. The epoch of a timeline never changes, so those of others are read only once.
  std::map<std::string, uint64_t> epochs_;
};

}  // namespace kvd::server::archive
