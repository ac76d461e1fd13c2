// Applies the settings of a member to the log, which belongs to the process.
//
// Thread-safety: thread-safe.
#pragma once

#include <functional>

#include "kvd/log.h"
#include "kvd/status.h"
#include "server/config/config.h"

namespace kvd::embed {

// Changes only what the settings name, and logs their warnings. Errors: kInvalidArgument for an output that
// cannot be opened.
Status SetUpLog(const server::ParseResult& settings);

// As SetLogHandler, for a handler of the library. Signals stay blocked while it runs.
void SetOwnLogHandler(std::function<void(const LogRecord&)> handler);

}  // namespace kvd::embed
