// Removes the files of a cluster that no point in time within the retention period needs. It removes nothing
// unless the newest state of the writer's timeline can be restored, and the oldest base that stays there has
// been read and found intact. Another timeline stays for the retention after it was replaced, and while its epoch
// is written. That of a rival (epochs.h) is left to the operator. The highest revision of a removed timeline is recorded in
// the writer's.
//
// Thread-compatible. Ownership: borrows the target and the scrubber.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/archive/catalogue.h"
#include "server/archive/files.h"
#include "server/archive/scrubber.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

class Retention {
 public:
  // `own`: the timeline that is being written.
  Retention(Target& target, Scrubber& scrubber, const TimelineName& own)
      : target_(target), scrubber_(scrubber), own_(own) {}

  // Keeps every point in time from `oldest` on. Errors: those of the target and of `meanwhile`; kDataLoss if
  // the base that would stay is damaged. That base is then marked, and the next call keeps an earlier one.
  absl::Status RemoveBefore(WallTime oldest, WallTime now, Meanwhile meanwhile);

 private:
  // The files of the own timeline that can go. `kept`: its oldest base that stays.
  absl::StatusOr<std::vector<std::string>> ExpiredOwn(WallTime oldest, const BaseName& kept);
  absl::Status Remove(const TimelineName& timeline, const std::vector<std::string>& files,
                      Meanwhile meanwhile);

  Target& target_;
  Scrubber& scrubber_;
  const TimelineName own_;
  // After a removal was refused: the base that was read for it. It is not read again for each further
  // attempt.
  std::optional<BaseName> read_for_refused_;
};

}  // namespace kvd::server::archive
