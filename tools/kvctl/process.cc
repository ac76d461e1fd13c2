#include "process.h"

#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <csignal>

namespace kvd::ctl {
namespace {

std::atomic<bool> was_stopped{false};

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

void BecomeProgram(const std::vector<std::string>& words,
                   const std::map<std::string, std::string>& variables) {
  std::vector<char*> argv(words.size() + 1);
  for (size_t i = 0; i < words.size(); ++i) argv[i] = const_cast<char*>(words[i].c_str());
  for (const auto& [name, value] : variables) setenv(name.c_str(), value.c_str(), 1);
  execvp(argv[0], argv.data());
  _exit(kNotStarted);
}

int RunChild(const std::vector<std::string>& words, const std::map<std::string, std::string>& variables) {
  const pid_t child = fork();
  if (child == 0) BecomeProgram(words, variables);
  int status = 0;
  return child > 0 && waitpid(child, &status, 0) == child ? status : W_EXITCODE(kNotStarted, 0);
}

}  // namespace kvd::ctl
