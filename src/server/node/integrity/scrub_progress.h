// The file member/scrub: how far the scrub of the member's files has come (file_scrub.h). With it, a member that
// restarts often still completes its passes.
//
// The file is a hint. It is overwritten in place and not synced, and a missing or damaged one starts a new pass. A
// rename would make a copy of the running member's directory fail.
//
// Thread-safety: functions of their arguments; they block.
#pragma once

#include <set>
#include <string>

#include "absl/status/status.h"
#include "base/clock.h"
#include "base/file_system.h"

namespace kvd::server {

// Times are those of the wall clock; 0: never.
struct ScrubProgress {
  base::Nanos started{0};     // the present or last pass
  base::Nanos completed{0};   // the last pass that has read every file
  std::string position = {};  // the last file that the present pass has read; empty: no pass is under way

  friend bool operator==(const ScrubProgress&, const ScrubProgress&) = default;
};

// The default value if the file cannot be read.
ScrubProgress ReadScrubProgress(base::FileSystem& fs, const std::string& member_dir);
absl::Status WriteScrubProgress(base::FileSystem& fs, const std::string& member_dir,
                                const ScrubProgress& progress);

// The file member/scrub-damage, also a hint: the names of the database's files that were damaged, one on each line.
// It exists only while there are any.
std::set<std::string> ReadDamagedFiles(base::FileSystem& fs, const std::string& member_dir);
absl::Status WriteDamagedFiles(base::FileSystem& fs, const std::string& member_dir,
                               const std::set<std::string>& names);

}  // namespace kvd::server
