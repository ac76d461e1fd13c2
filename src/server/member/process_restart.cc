#include "server/member/process_restart.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/notification.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

// Passes "<process ID>,<inherited descriptor>,..." to the new run. Settings begin with KVD_, so this does not.
constexpr std::string_view kRestartVariable = "RESTARTED_KVD=";

// Those that stay open in a new run.
std::set<int> OpenDescriptors() {
  std::set<int> open;
  for (const std::string& name :
       base::PosixFileSystem().List("/proc/self/fd").value_or(std::vector<std::string>())) {
    if (int fd = 0; absl::SimpleAtoi(name, &fd) && fcntl(fd, F_GETFD) == 0) open.insert(fd);
  }
  return open;
}

// The descriptors of the first run; nothing in the first run itself.
std::optional<std::set<int>> DescriptorsOfFirstRun() {
  const std::string prefix = base::StrCat(kRestartVariable, getpid(), ",");
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const std::string text = *variable;
    if (!text.starts_with(prefix)) continue;
    std::set<int> kept;
    const std::string list = text.substr(prefix.size());
    for (const absl::string_view number : absl::StrSplit(list, ',')) {
      if (int fd = 0; absl::SimpleAtoi(number, &fd)) kept.insert(fd);
    }
    return kept;
  }
  return std::nullopt;
}

std::vector<char*> PointersTo(std::vector<std::string>& texts) {
  std::vector<char*> pointers;
  pointers.reserve(texts.size() + 1);
  for (std::string& text : texts) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

}  // namespace

// Other threads open sockets until the very end of a run, so only the new run can close them all.
ProcessRestart::ProcessRestart(std::vector<std::string> arguments)
    : arguments_(std::move(arguments)), inherited_(OpenDescriptors()) {
  prctl(PR_GET_PDEATHSIG, &parent_death_signal_);
  const std::optional<std::set<int>> first = DescriptorsOfFirstRun();
  if (!first.has_value()) return;
  for (const int fd : inherited_) {
    if (!first->contains(fd)) close(fd);
  }
  inherited_ = *first;
  prctl(PR_SET_NAME, program_invocation_short_name);  // otherwise `ps` shows "exe"
}

void ProcessRestart::Restart() {
  base::Notification failed;
  thread_.Post([this, &failed] {
    if (!forbidden_) Exec();
    failed.Notify();
  });
  failed.WaitForNotification();
}

void ProcessRestart::Exec() const {
  std::vector<std::string> arguments = arguments_;
  std::vector<std::string> variables;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    if (!std::string_view(*variable).starts_with(kRestartVariable)) variables.emplace_back(*variable);
  }
  variables.push_back(base::StrCat(kRestartVariable, getpid(), ",", absl::StrJoin(inherited_, ",")));
  KVD_LOG(kWarn, "restarting this process for a self-repair");
  base::FlushLogging();
  prctl(PR_SET_PDEATHSIG, parent_death_signal_);  // a setting of each thread
  // Not the path of the program: a package may have put another version there.
  execve("/proc/self/exe", PointersTo(arguments).data(), PointersTo(variables).data());
  const std::string error = std::generic_category().message(errno);
  KVD_LOG(kError, "cannot restart this process; the next start repairs the member", {"error", error});
  base::FlushLogging();
}

}  // namespace kvd::server
