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
// For another handler of such a signal.
void MarkStopped();

inline constexpr int kNotStarted = 127;

// Runs a program of $PATH with further variables, and returns its status as waitpid has it. The exit code is
// kNotStarted if it cannot be started.
int RunChild(const std::vector<std::string>& words, const std::map<std::string, std::string>& variables);
// The part of RunChild that follows the fork.
[[noreturn]] void BecomeProgram(const std::vector<std::string>& words,
                                const std::map<std::string, std::string>& variables);

}  // namespace kvd::ctl
