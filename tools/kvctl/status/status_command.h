// The command `status`: whether the cluster is well, on one screen.
#pragma once

#include <memory>

#include "command.h"

namespace kvd::ctl {

// Exit codes: 0 the cluster is well, 1 it works and needs attention, 2 it does not serve all requests.
std::unique_ptr<Command> MakeStatusCommand();

}  // namespace kvd::ctl
