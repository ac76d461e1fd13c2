#include "undo/scratch.h"

#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <string_view>

#include "base/strings.h"

namespace kvd::ctl::undo {
namespace {

constexpr std::string_view kScratchPrefix = "kvctl-replay-";
constexpr std::string_view kLockName = "lock";
// The lock file gets its name while it is locked, so an unlocked one shows that its process has exited.
constexpr std::string_view kNewLockName = "lock.new";
constexpr std::chrono::milliseconds kLookForSignalEvery(50);

std::atomic<bool> interrupted{false};

void RemoveAbandoned(const std::string& parent) {
  base::FileSystem& fs = base::PosixFileSystem();
  for (const std::string& name : fs.List(parent).value_or(std::vector<std::string>())) {
    if (!name.starts_with(kScratchPrefix)) continue;
    const std::string path = base::JoinPath(parent, name);
    const std::string lock = base::JoinPath(path, kLockName);
    struct stat facts {};
    if (lstat(path.c_str(), &facts) != 0 || !S_ISDIR(facts.st_mode) || facts.st_uid != geteuid()) continue;
    if (fs.Exists(lock).value_or(false) && fs.Lock(lock).ok()) fs.RemoveAll(path).IgnoreError();
  }
}

}  // namespace

absl::Status Scratch::Create(const std::string& parent) {
  RemoveAbandoned(parent);
  struct sigaction action {};
  action.sa_handler = [](int) { interrupted = true; };
  action.sa_flags = static_cast<int>(SA_RESETHAND);  // a second signal ends the process
  for (const int signal : {SIGINT, SIGTERM, SIGHUP}) {
    struct sigaction former {};
    sigaction(signal, nullptr, &former);
    if (former.sa_handler == SIG_IGN) continue;  // as under nohup
    sigaction(signal, &action, nullptr);
    former_actions_.emplace_back(signal, former);
  }
  std::string made = base::JoinPath(parent, base::StrCat(kScratchPrefix, "XXXXXX"));
  if (mkdtemp(made.data()) == nullptr) {
    return absl::InvalidArgumentError(base::StrCat("cannot create a directory in ", parent, ": ",
                                                   std::strerror(errno),
                                                   "; --scratch-dir names another one"));
  }
  path_ = std::move(made);
  base::FileSystem& fs = base::PosixFileSystem();
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = fs.Lock(base::JoinPath(path_, kNewLockName));
  if (!lock.ok()) return lock.status();
  lock_ = *std::move(lock);
  return fs.Rename(base::JoinPath(path_, kNewLockName), base::JoinPath(path_, kLockName));
}

// A signal handler may not take the locks that `interrupt` needs.
void Scratch::OnSignal(std::function<void()> interrupt) {
  watcher_ = std::thread([this, interrupt = std::move(interrupt)] {
    while (!ended_.WaitForNotificationWithTimeout(kLookForSignalEvery)) {
      if (interrupted) return interrupt();
    }
  });
}

Scratch::~Scratch() {
  ended_.Notify();
  if (watcher_.joinable()) watcher_.join();
  if (!path_.empty()) base::PosixFileSystem().RemoveAll(path_).IgnoreError();
  for (const auto& [signal, former] : former_actions_) sigaction(signal, &former, nullptr);
}

absl::Status Scratch::GoOn() {
  return interrupted ? absl::CancelledError("interrupted") : absl::OkStatus();
}

}  // namespace kvd::ctl::undo
