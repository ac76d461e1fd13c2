// Runs the command of a lock, and ends it and all its descendants before the lock can pass to another holder.
//
// A guard process stands between kvctl and the command, and knows until when the lock is held. So it also acts if kvctl
// is killed or stopped. It adopts orphans, so a new session or process group hides no descendant. The command stays in
// kvctl's process group, and so the terminal and a shell's job control treat it as any other child.
//
// Thread-safety: one call at a time in a process. It blocks.
#pragma once

#include <chrono>
#include <map>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "client/waits.h"

namespace kvd::ctl {

struct GuardedEnd {
  int status = 0;          // of the command, as waitpid has it
  bool lost_lock = false;  // the command was ended for this reason
};

// How long before the possible end of the lease the command gets SIGTERM. SIGKILL follows before that end.
std::chrono::milliseconds GraceOfCommand(std::chrono::seconds ttl);

// As RunChild (process.h). `held_until` gives the earliest end of the lock, or a past time if it is lost. Passes SIGINT,
// SIGTERM, SIGHUP and SIGQUIT to the command, unless they were for the whole process group. Descendants stay only if the
// command exits by itself, without such a signal.
GuardedEnd RunGuarded(const std::vector<std::string>& words,
                      const std::map<std::string, std::string>& variables, std::chrono::seconds ttl,
                      absl::FunctionRef<embed::Time()> held_until);

}  // namespace kvd::ctl
