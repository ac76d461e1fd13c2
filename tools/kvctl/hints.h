// What kvctl says and etcdctl does not: the refusal of input that would have no effect, and the cause of a timeout.
//
// Thread-safety: as their arguments.
#pragma once

#include <ostream>
#include <string>
#include <string_view>

#include "client.h"
#include "command_output.h"
#include "options.h"

namespace kvd::ctl {

// Refuses a variable of etcd 2 whose replacement is not set. Only warns of ETCDCTL_API=2, which guides put before the
// commands of etcd 2.
Exit CheckOldVariables(const Environment& env, const FlagSet& flags, std::ostream& err);

// Refuses global flags that have no effect beside the other flags.
Exit CheckConnectionFlags(const GlobalOptions& options, const CommandOutput& output);

// A line to show after `error`, if it is a timeout that names no cause; else empty. Asks a member for its
// leader, for up to a second.
std::string WhyTimedOut(Client& client, std::string_view error);

}  // namespace kvd::ctl
