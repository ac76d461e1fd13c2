// Lines on stderr that etcdctl does not have: input that has no effect, and the cause of a timeout. They change
// neither stdout nor the exit code.
//
// Thread-safety: as their arguments.
#pragma once

#include <cstddef>
#include <ostream>
#include <string>
#include <string_view>
#include <vector>

#include "client.h"
#include "command_output.h"
#include "options.h"

namespace kvd::ctl {

// `arguments`: "KEY [VALUE]". Warns if `given` is more than the words of `arguments` allow; "..." allows any
// number. The words are not shown, because they may be secret.
void WarnOfSurplusArguments(std::string_view command, std::string_view arguments, size_t given,
                            std::ostream& err);

// Warns of ETCDCTL_API=2, and of variables of etcd 2 whose successor is not set.
void WarnOfIgnoredVariables(const Environment& env, const FlagSet& flags, std::ostream& err);

// Warns of global flags that have no effect on this kind of command, or beside the other flags.
void WarnOfIgnoredFlags(const GlobalOptions& options, OutputKind kind, CommandOutput& output);

// Warns if the options suggest TLS, and an endpoint may still be used without it.
void WarnOfPlainText(const GlobalOptions& options, const std::vector<std::string>& endpoints,
                     std::ostream& err);

// A line to show after `error`, if it is a timeout that names no cause; else empty. Asks a member for its
// leader, for up to a second.
std::string WhyTimedOut(Client& client, std::string_view error);

}  // namespace kvd::ctl
