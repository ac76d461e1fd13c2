// kvd --check-config: makes the checks of a start that need no other member, and writes no file. It also
// checks the peer certificate, and asks the other members only about one that this member's own settings
// refuse.
//
// Thread-safety: once, in a process that runs no member. Blocks on the disk and on name servers.
#pragma once

#include "absl/functional/function_ref.h"
#include "server/config/config.h"
#include "server/disk/disk_options.h"

namespace kvd::server {

// How the member would open its data in this process, whose limits may be too low for that.
using MakeDiskOptions = absl::FunctionRef<absl::StatusOr<DiskOptions>()>;

// Prints the effective settings to stdout, and all warnings and problems to stderr. Returns the exit code: 1
// if there is a problem, otherwise 0. REQUIRES: parsed.action is kCheck.
int CheckConfig(const ParseResult& parsed, MakeDiskOptions disk_options);

}  // namespace kvd::server
