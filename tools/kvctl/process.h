// The signals and the child processes of kvctl.
//
// Thread-safety: thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

namespace kvd::ctl {

// The kernel gives the first process of a container only the signals that it handles.
void ExitOnSignalsAsFirstProcess();

// From now on SIGINT and SIGTERM only make WasStopped true.
void CatchStopSignals();
bool WasStopped();

// Runs a program of $PATH with further variables, and returns its status as waitpid has it. The exit code is 127 if it
// cannot be started.
int RunChild(const std::vector<std::string>& words, const std::map<std::string, std::string>& variables);

}  // namespace kvd::ctl
