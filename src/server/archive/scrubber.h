// Reads the files of a timeline's chain (chain_watch.h) to find damage that names do not show. It reads each
// new file once. Apart from that it reads the chain again and again, with a limit on the bytes and files for
// each step, because an object store charges for both. A damaged file is marked as unreadable (format.h).
//
// Thread-compatible. Ownership: borrows the target.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "server/archive/catalogue.h"
#include "server/archive/files.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

class Scrubber {
 public:
  // Segments with entries after `archived` are new.
  Scrubber(Target& target, raft::Index archived) : target_(target), new_after_(archived) {}

  // False if it has found a file that is damaged or missing. REQUIRES: the timeline has a base. Errors: those
  // of the target and of `meanwhile`.
  absl::StatusOr<bool> Step(const Timeline& timeline, Meanwhile meanwhile);
  // Reads one base now. The result is that of Step.
  absl::StatusOr<bool> CheckBase(const std::string& directory, const BaseName& base, Meanwhile meanwhile);

  // The names of the damaged files that it has found.
  const std::set<std::string>& damaged() const { return damaged_; }

 private:
  absl::StatusOr<bool> StepBase(const Timeline& timeline, Meanwhile meanwhile);
  absl::StatusOr<bool> StepSegments(const Timeline& timeline, Meanwhile meanwhile);
  absl::StatusOr<bool> CheckSegment(const std::string& directory, const SegmentName& name,
                                    Meanwhile meanwhile);
  // The result of Step for a file whose reading has ended with `read`.
  absl::StatusOr<bool> Judge(const std::string& directory, const std::string& name, const absl::Status& read);

  Target& target_;
  std::set<std::string> damaged_;
  int64_t last_bytes_ = 0;  // of the file that was read last

  std::optional<BaseName> base_;  // that was read last
  int64_t base_pause_ = 0;        // steps until it is read again

  raft::Index new_after_;
  // The running pass over the older segments has read up to the entry `pass_at_`, and ends at `pass_end_`.
  raft::Index pass_at_ = 0;
  raft::Index pass_end_ = 0;
  int64_t pass_pause_ = 0;   // steps until the next one may begin
  int64_t pass_credit_ = 0;  // bytes that it may read; negative after a large segment
};

}  // namespace kvd::server::archive
