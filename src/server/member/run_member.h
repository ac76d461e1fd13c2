// The program kvd without its command line: sets up what a process has only once (logging, signals, the limit
// of open files), and runs one member until a signal or the member itself ends it.
//
// Thread-safety: RunMember once, from the process's first thread, before any other is started.
#pragma once

#include "base/log.h"
#include "server/config/config.h"

namespace kvd::server {

// The level, format, outputs and rotation that the settings ask for. Any thread.
base::LogOptions LogOptionsOf(const Config& config);

// Returns the exit code: 0 after an orderly stop or the member's removal from its cluster, 1 if it could not
// start or go on (the log says why). `signal_out` gets the signal that stopped it, or 0.
// With --check-config it runs only CheckConfig.
int RunMember(const ParseResult& parsed, int* signal_out);

}  // namespace kvd::server
