// backup verify: replays an archive in a temporary directory, and compares it with the hashes that the
// cluster recorded.
//
// Thread-compatible.
#pragma once

#include <memory>

#include "command.h"

namespace kvd::utl {

std::unique_ptr<Command> MakeVerifyCommand();

}  // namespace kvd::utl
