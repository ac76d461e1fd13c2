// kvutl: the offline tool for backups and data directories.
#include <signal.h>
#include <unistd.h>

#include <iostream>
#include <string_view>

#include "base/log.h"
#include "command.h"
#include "terminal_text.h"

namespace {

void Interrupt(int) {
  kvd::utl::Interrupted() = true;
}

// The storage engine ends the process if it cannot read or write its files, after a line that names the
// reason.
void Abort(int) {
  constexpr std::string_view kText =
      "Error: the database cannot be read or written; the line before says why. Check the disk and its free "
      "space first. If the data are damaged and the other members serve, see \"A disk is lost\" in "
      "docs/recovery.md. If no member has the data, restore a backup with `kvutl recover`\n";
  [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, kText.data(), kText.size());
  _exit(1);
}

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> args(argv + 1, argv + argc);
  // The first signal lets a command remove what it has not finished. The second one ends the process at once.
  struct sigaction action {};
  action.sa_handler = Interrupt;
  action.sa_flags = static_cast<int>(SA_RESETHAND);
  for (int signal : {SIGINT, SIGTERM, SIGHUP}) sigaction(signal, &action, nullptr);
  signal(SIGABRT, Abort);
  kvd::base::LogOptions log;
  log.format = kvd::base::LogOptions::Format::kConsole;
  if (!kvd::base::InitLogging(log).ok()) return 1;
  const bool terminal = isatty(STDERR_FILENO) == 1;
  kvd::ctl::TerminalText err(std::cerr, STDERR_FILENO);
  const int code = kvd::utl::RunCommandLine(args, {std::cout, err.stream(), terminal ? &std::cerr : nullptr});
  kvd::base::FlushLogging();
  return code;
}
