#include "guarded_command.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>
#include <system_error>

#include "absl/strings/numbers.h"
#include "base/strings.h"
#include "process.h"

namespace kvd::ctl {
namespace {

using std::chrono::milliseconds;

constexpr std::array kPassedSignals = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
constexpr milliseconds kLongestGrace{10'000};
constexpr milliseconds kGuardTick{50};

// From kvctl to the guard: a signal, or else a new time.
struct GuardOrder {
  int signal = 0;
  bool has_reached_command = false;
  embed::Time held_until = {};
};

std::atomic<int> socket_to_guard{-1};

bool SendOrder(const GuardOrder& order) {
  return send(socket_to_guard, &order, sizeof(order), MSG_NOSIGNAL | MSG_DONTWAIT) > 0;
}

void PassSignal(int number, siginfo_t* origin, void* /*context*/) {
  const int error = errno;
  MarkStopped();
  // The terminal sends these two to the whole process group.
  SendOrder({number, origin->si_code == SI_KERNEL && (number == SIGINT || number == SIGQUIT)});
  errno = error;
}

std::vector<int> NumbersInDirectory(const char* directory) {
  std::vector<int> numbers;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end;
       at.increment(error)) {
    if (int number = 0; absl::SimpleAtoi(at->path().filename().string(), &number)) numbers.push_back(number);
  }
  return numbers;
}

// Parents come before their children. Empty if /proc is missing, or has the IDs of another PID namespace.
std::vector<pid_t> OwnDescendants() {
  if (std::error_code error; std::filesystem::read_symlink("/proc/self", error) != base::StrCat(getpid()))
    return {};
  std::multimap<pid_t, pid_t> children;
  for (const pid_t process : NumbersInDirectory("/proc")) {
    // "ID (NAME) STATE PARENT ...", where the name can have any character.
    std::ifstream file(base::StrCat("/proc/", process, "/stat"));
    std::string facts;
    std::getline(file, facts, '\0');
    std::istringstream fields(facts.substr(facts.rfind(')') + 1));
    char state = 0;
    if (pid_t parent = 0; fields >> state >> parent) children.emplace(parent, process);
  }
  std::vector<pid_t> found = {getpid()};
  for (size_t i = 0; i < found.size(); ++i) {
    while (const auto child = children.extract(found[i])) found.push_back(child.mapped());
  }
  found.erase(found.begin());
  return found;
}

// Returns whether any of them could be signalled.
bool SignalEach(const std::vector<pid_t>& processes, int number) {
  return std::ranges::count_if(processes, [number](pid_t process) { return kill(process, number) == 0; }) > 0;
}

// Runs in the guard process, which has all signals blocked.
class CommandGuard {
 public:
  CommandGuard(int socket, pid_t command, std::chrono::seconds ttl, embed::Time held_until)
      : socket_(socket), command_(command), grace_(GraceOfCommand(ttl)), held_until_(held_until) {}

  GuardedEnd Run() {
    sigset_t child_ended;
    sigemptyset(&child_ended);
    sigaddset(&child_ended, SIGCHLD);
    const int endings = signalfd(-1, &child_ended, SFD_NONBLOCK);
    while (!IsOver()) {
      const embed::Time next = kill_at_ ? embed::Now() + kGuardTick : held_until_ - grace_;
      const milliseconds wait = std::chrono::ceil<milliseconds>(next - embed::Now());
      std::array<pollfd, 2> events = {{{has_kvctl_ ? socket_ : -1, POLLIN, 0}, {endings, POLLIN, 0}}};
      poll(events.data(), events.size(), static_cast<int>(std::clamp(wait, milliseconds(0), grace_).count()));
      signalfd_siginfo ending;
      [[maybe_unused]] const ssize_t taken = read(endings, &ending, sizeof(ending));
      TakeOrders();
    }
    return {status_.value_or(0), lost_lock_};
  }

 private:
  void TakeOrders() {
    GuardOrder order;
    ssize_t got = 0;
    while ((got = recv(socket_, &order, sizeof(order), MSG_DONTWAIT)) > 0) {
      if (order.signal == 0) {
        held_until_ = order.held_until;
        continue;
      }
      was_signalled_ = true;
      if (!order.has_reached_command) Signal(order.signal);
    }
    has_kvctl_ = got < 0 && errno == EAGAIN;
  }

  bool IsOver() {
    const bool has_children = Reap();
    const embed::Time now = embed::Now();
    const embed::Time last_moment = held_until_ - grace_ / 4;
    if (!kill_at_) {
      if (status_ && WIFEXITED(*status_) && !was_signalled_) return true;
      lost_lock_ = !status_ && now >= held_until_ - grace_;
      if (!status_ && !lost_lock_ && has_kvctl_) return false;
      kill_at_ = now + (status_ && has_kvctl_ ? kLongestGrace : grace_);
      if (now < last_moment) Signal(SIGTERM);
    }
    if (status_ && !has_children) return true;
    // A process of another user cannot be ended.
    return now >= std::min(*kill_at_, last_moment) && !Signal(SIGKILL) && status_;
  }

  // Returns whether children are left.
  bool Reap() {
    int status = 0;
    pid_t ended = 0;
    while ((ended = waitpid(-1, &status, WNOHANG)) > 0) {
      if (ended == command_ && !status_) status_ = status;
    }
    return ended == 0;
  }

  bool Signal(int number) const {
    std::vector<pid_t> processes = OwnDescendants();
    if (processes.empty() && !status_) processes = {command_};
    return SignalEach(processes, number);
  }

  const int socket_;
  const pid_t command_;
  const milliseconds grace_;
  embed::Time held_until_;
  std::optional<int> status_;
  std::optional<embed::Time> kill_at_;  // set once the guard has begun to end the processes
  bool has_kvctl_ = true;
  bool was_signalled_ = false;
  bool lost_lock_ = false;
};

// In the guard process. `mask`: the signal mask for the command.
pid_t StartGuardedCommand(const std::vector<std::string>& words,
                          const std::map<std::string, std::string>& variables, const sigset_t& mask,
                          int socket) {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  prctl(PR_SET_NAME, "lock-guard");  // `killall kvctl` must not end it
  std::signal(SIGCHLD, SIG_DFL);
  const pid_t command = fork();
  if (command == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    pthread_sigmask(SIG_SETMASK, &mask, nullptr);
    BecomeProgram(words, variables);
  }
  setsid();  // a signal to the process group must not stop or end the guard
  for (const int descriptor : NumbersInDirectory("/proc/self/fd")) {
    if (descriptor != socket) close(descriptor);  // kvctl's connections
  }
  return command;
}

// Returns nothing if the guard was killed.
std::optional<GuardedEnd> AwaitGuard(embed::Time told, absl::FunctionRef<embed::Time()> held_until) {
  pollfd result = {socket_to_guard, POLLIN, 0};
  while (poll(&result, 1, kGuardTick.count()) <= 0) {
    if (const embed::Time until = held_until(); until != told && SendOrder({.held_until = until}))
      told = until;
  }
  GuardedEnd end;
  ssize_t got = recv(result.fd, &end, sizeof(end), MSG_DONTWAIT);
  // An order that the guard has not read makes the first call fail.
  if (got < 0) got = recv(result.fd, &end, sizeof(end), MSG_DONTWAIT);
  return got > 0 ? std::optional(end) : std::nullopt;
}

// kvctl has adopted the processes of a guard that was killed.
GuardedEnd EndWithoutGuard() {
  while (SignalEach(OwnDescendants(), SIGKILL)) waitpid(-1, nullptr, 0);
  return {W_EXITCODE(0, SIGKILL)};
}

}  // namespace

milliseconds GraceOfCommand(std::chrono::seconds ttl) {
  return std::min(milliseconds(ttl) / 5, kLongestGrace);
}

GuardedEnd RunGuarded(const std::vector<std::string>& words,
                      const std::map<std::string, std::string>& variables, std::chrono::seconds ttl,
                      absl::FunctionRef<embed::Time()> held_until) {
  constexpr GuardedEnd kNeverRan = {W_EXITCODE(kNotStarted, 0)};
  std::array<int, 2> sockets = {};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets.data()) != 0) return kNeverRan;
  socket_to_guard = sockets[0];
  struct sigaction passing {};
  passing.sa_sigaction = PassSignal;
  passing.sa_flags = SA_SIGINFO | SA_RESTART;
  std::map<int, struct sigaction> former;
  for (const int number : kPassedSignals) {
    sigaction(number, nullptr, &former[number]);
    if (former[number].sa_handler != SIG_IGN) sigaction(number, &passing, nullptr);  // as under nohup
  }
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  const embed::Time first = held_until();
  sigset_t all, mask;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, &mask);
  const pid_t guard = fork();
  if (guard == 0) {
    close(sockets[0]);
    const pid_t command = StartGuardedCommand(words, variables, mask, sockets[1]);
    const GuardedEnd end = command < 0 ? kNeverRan : CommandGuard(sockets[1], command, ttl, first).Run();
    send(sockets[1], &end, sizeof(end), MSG_NOSIGNAL);
    _exit(0);
  }
  pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  close(sockets[1]);
  const std::optional<GuardedEnd> end = guard < 0 ? kNeverRan : AwaitGuard(first, held_until);
  if (guard > 0) waitpid(guard, nullptr, 0);
  for (const auto& [number, action] : former) sigaction(number, &action, nullptr);
  close(socket_to_guard.exchange(-1));
  return end ? *end : EndWithoutGuard();
}

}  // namespace kvd::ctl
