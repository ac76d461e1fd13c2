#include "process.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <system_error>
#include <tuple>

#include "absl/strings/ascii.h"

namespace kvd::ctl {
namespace {

std::atomic<bool> was_stopped{false};

absl::Status NotStarted(const std::string& program, int error) {
  if (error == ENOENT && program.find('/') == std::string::npos)
    return absl::NotFoundError("executable file not found in $PATH");
  const std::string text = absl::AsciiStrToLower(std::generic_category().message(error));
  return error == E2BIG ? absl::ResourceExhaustedError(text) : absl::UnknownError(text);
}

}  // namespace

void ExitOnSignalsAsFirstProcess() {
  if (getpid() != 1) return;
  for (const int stop : {SIGINT, SIGTERM}) std::signal(stop, [](int number) { _exit(128 + number); });
}

void CatchStopSignals() {
  for (const int stop : {SIGINT, SIGTERM}) std::signal(stop, [](int) { was_stopped = true; });
}

bool WasStopped() {
  return was_stopped;
}

void MarkStopped() {
  was_stopped = true;
}

void BecomeProgram(const std::vector<std::string>& words, const std::map<std::string, std::string>& variables,
                   int report_fd) {
  std::vector<char*> argv(words.size() + 1);
  for (size_t i = 0; i < words.size(); ++i) argv[i] = const_cast<char*>(words[i].c_str());
  for (const auto& [name, value] : variables) setenv(name.c_str(), value.c_str(), 1);
  execvp(argv[0], argv.data());
  const int error = errno;
  if (report_fd >= 0) std::ignore = write(report_fd, &error, sizeof error);
  _exit(kNotStarted);
}

absl::StatusOr<int> RunChild(const std::vector<std::string>& words,
                             const std::map<std::string, std::string>& variables) {
  std::array<int, 2> report = {};
  if (pipe2(report.data(), O_CLOEXEC | O_NONBLOCK) != 0) return NotStarted(words[0], errno);
  const pid_t child = fork();
  if (child == 0) BecomeProgram(words, variables, report[1]);
  int status = 0;
  int error = child > 0 && waitpid(child, &status, 0) == child ? 0 : errno;
  std::ignore = read(report[0], &error, sizeof error);  // the pipe is empty if the program has run
  for (const int end : report) close(end);
  if (error != 0) return NotStarted(words[0], error);
  return status;
}

}  // namespace kvd::ctl
