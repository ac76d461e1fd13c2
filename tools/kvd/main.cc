// kvd: one member of a replicated key-value store that speaks etcd's protocols.

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <optional>
#include <string>
#include <vector>

#include "environment_file.h"
#include "local_member.h"
#include "proxy_commands.h"
#include "server/member/run_member.h"

extern char** environ;

// The settings of jemalloc; the environment variable MALLOC_CONF overrides them. A thread of jemalloc returns
// unused memory to the system after about a second. By default memory is returned only while the same arena
// is in use, and after a load half of a member's memory was unused.
extern "C" {
[[gnu::used]] const char* malloc_conf = "background_thread:true,dirty_decay_ms:1000";
}

namespace {

// `kvd --check-config` without any setting means the member of this machine, if the service is installed.
bool TakeSettingsOfService(const std::vector<std::string>& args, std::vector<std::string>& env) {
  const auto is_setting = [](const std::string& name) {
    return name.starts_with("ETCD_") || name.starts_with("KVD_");
  };
  if (args.size() != 1 || (args[0] != "--check-config" && args[0] != "-check-config") ||
      std::ranges::any_of(env, is_setting))
    return true;
  const auto service = kvd::ctl::EnvironmentFile::Read(kvd::ctl::ServiceFile(kvd::server::kUsualClusterFile));
  if (absl::IsNotFound(service.status())) return true;
  if (!service.ok()) {
    std::fprintf(stderr, "kvd: cannot read the settings of the service: %s\n",
                 std::string(service.status().message()).c_str());
    return false;
  }
  std::fputs("Checking the settings of the service, from /etc/kvd/kvd.env.\n", stderr);
  for (const std::string& warning : service->warnings) std::fprintf(stderr, "warning: %s\n", warning.c_str());
  const std::vector<std::string> assignments = service->Assignments();
  env.insert(env.begin(), assignments.begin(), assignments.end());
  return true;
}

}  // namespace

int main(int argc, char** argv) {
  std::vector<std::string> args(argv + 1, argv + argc);
  if (const std::optional<int> ended = kvd::proxy::RunProxyCommand(args)) return *ended;
  std::vector<std::string> env;
  for (char** variable = environ; *variable != nullptr; ++variable) env.emplace_back(*variable);
  if (!TakeSettingsOfService(args, env)) return 1;
  kvd::server::ParseResult parsed = kvd::server::ParseCommandLine(args, env);
  if (parsed.action == kvd::server::ParseResult::Action::kExit) {
    std::fputs(parsed.out.c_str(), stdout);
    std::fputs(parsed.err.c_str(), stderr);
    return parsed.exit_code;
  }
  int stopped_by = 0;
  int code = kvd::server::RunMember(parsed, &stopped_by);
  if (stopped_by != 0 && getpid() != 1) {
    // End by the same signal, so that the parent process sees it.
    signal(stopped_by, SIG_DFL);
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, stopped_by);
    pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
    raise(stopped_by);
  }
  return code;
}
