// The signals and the child processes of kvctl.
//
// Thread-safety: thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace kvd::ctl {

// The kernel gives the first process of a container only the signals that it handles.
void ExitOnSignalsAsFirstProcess();

// From now on SIGINT and SIGTERM only make WasStopped true.
void CatchStopSignals();
bool WasStopped();
// For another handler of such a signal.
void MarkStopped();

inline constexpr int kNotStarted = 127;

// Runs a program of $PATH with further variables, and returns its status as waitpid has it. Errors: why it cannot be
// started, in Go's words; kResourceExhausted if its arguments or variables are too long.
absl::StatusOr<int> RunChild(const std::vector<std::string>& words,
                             const std::map<std::string, std::string>& variables);
// The part of RunChild that follows the fork. If the program cannot be started, writes errno to `report_fd` unless that is
// -1, and exits with kNotStarted.
[[noreturn]] void BecomeProgram(const std::vector<std::string>& words,
                                const std::map<std::string, std::string>& variables, int report_fd = -1);

}  // namespace kvd::ctl
