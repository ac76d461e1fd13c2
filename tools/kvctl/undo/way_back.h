// The command line that takes back what a command has done to a prefix.
//
// Thread-safety: a function of its arguments.
#pragma once

#include <cstdint>
#include <string>

#include "flag_set.h"
#include "options.h"

namespace kvd::ctl::undo {

// `kvctl undo --exact` for this prefix and revision, for a shell. It repeats the flags of this run that choose the cluster
// and log in, because the revision means something else in another cluster. It never has a password or a token. Nor does it have
// --controllers-stopped or --controllers-restarted: they state facts that no longer hold when the line is used.
std::string WayBack(const FlagSet& flags, const GlobalOptions& options, const std::string& prefix,
                    int64_t revision);

}  // namespace kvd::ctl::undo
