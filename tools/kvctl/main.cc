// kvctl: the command-line client.
#include <unistd.h>

#include <cstdlib>
#include <iostream>

#include "client/channel/process_settings.h"
#include "command.h"
#include "commands/offline_commands.h"
#include "process.h"
#include "terminal_text.h"

int main(int argc, char** argv) {
  std::ios::sync_with_stdio(false);
  const std::vector<std::string> args(argv + 1, argv + argc);
  if (std::string_view(program_invocation_short_name) == "etcdctl") {
    if (const std::optional<int> code = kvd::ctl::RunOfflineCommand(args, std::cerr)) return *code;
  }
  const auto env = [](const std::string& name) -> std::optional<std::string> {
    const char* value = std::getenv(name.c_str());
    return value == nullptr ? std::nullopt : std::optional<std::string>(value);
  };
  // Hides gRPC's own log lines.
  setenv("GRPC_VERBOSITY", "NONE", 0);
  kvd::channel::AdjustProcessToGo();
  kvd::ctl::ExitOnSignalsAsFirstProcess();
  const bool terminal = isatty(STDERR_FILENO) == 1;
  kvd::ctl::TerminalText err(std::cerr, STDERR_FILENO);
  return kvd::ctl::RunCommandLine(args, env,
                                  {std::cin, std::cout, err.stream(), terminal ? &std::cerr : nullptr});
}
