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

// The sender of a signal reaches all processes of a group, or of a service, within this time.
constexpr milliseconds kSpreadOfSignal{100};

// To the guard: a signal, or else a new time.
struct GuardOrder {
  int signal = 0;
  bool is_from_witness = false;
  embed::Time held_until = {};
};

std::atomic<int> socket_to_guard{-1};

bool SendOrder(const GuardOrder& order) {
  return send(socket_to_guard, &order, sizeof(order), MSG_NOSIGNAL | MSG_DONTWAIT) > 0;
}

void PassSignal(int number) {
  const int error = errno;
  MarkStopped();
  SendOrder({number});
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

// A child of kvctl must not keep its connections open.
void CloseAllBut(int socket) {
  for (const int descriptor : NumbersInDirectory("/proc/self/fd")) {
    if (descriptor != socket) close(descriptor);
  }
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
  CommandGuard(int socket, pid_t command, pid_t group, std::chrono::seconds ttl, embed::Time held_until)
      : socket_(socket),
        command_(command),
        group_(group),
        grace_(GraceOfCommand(ttl)),
        held_until_(held_until) {}

  GuardedEnd Run() {
    sigset_t child_ended;
    sigemptyset(&child_ended);
    sigaddset(&child_ended, SIGCHLD);
    const int endings = signalfd(-1, &child_ended, SFD_NONBLOCK);
    while (!IsOver()) {
      const embed::Time next =
          kill_at_ || !to_pass_.empty() ? embed::Now() + kGuardTick : held_until_ - grace_;
      const milliseconds wait = std::chrono::ceil<milliseconds>(next - embed::Now());
      std::array<pollfd, 2> events = {{{has_kvctl_ ? socket_ : -1, POLLIN, 0}, {endings, POLLIN, 0}}};
      poll(events.data(), events.size(), static_cast<int>(std::clamp(wait, milliseconds(0), grace_).count()));
      signalfd_siginfo ending;
      [[maybe_unused]] const ssize_t taken = read(endings, &ending, sizeof(ending));
      TakeOrders();
      PassDueSignals();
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
      } else if (order.is_from_witness) {
        reached_group_[order.signal] = embed::Now();
      } else {
        was_signalled_ = true;
        to_pass_.emplace(order.signal, embed::Now());
      }
    }
    has_kvctl_ = got < 0 && errno == EAGAIN;
  }

  // Many programs give up their cleanup at a second signal.
  void PassDueSignals() {
    std::erase_if(to_pass_, [this](const auto& signal) {
      const auto& [number, came_at] = signal;
      if (embed::Now() < came_at + kSpreadOfSignal) return false;
      const auto reached = reached_group_.find(number);
      const bool has_it = reached != reached_group_.end() && reached->second >= came_at - kSpreadOfSignal &&
                          getpgid(command_) == group_;
      if (!status_ && !has_it) kill(command_, number);
      return true;
    });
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
      terminate_at_ = status_ ? now + kSpreadOfSignal : now;
    }
    if (terminate_at_ && now >= *terminate_at_) {
      terminate_at_.reset();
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
    if (reached_group_.contains(number))
      std::erase_if(processes, [this](pid_t process) { return getpgid(process) == group_; });
    return SignalEach(processes, number);
  }

  const int socket_;
  const pid_t command_;
  const pid_t group_;  // of kvctl
  const milliseconds grace_;
  embed::Time held_until_;
  std::optional<int> status_;
  std::optional<embed::Time> kill_at_;  // set once the guard has begun to end the processes
  std::optional<embed::Time> terminate_at_;
  std::map<int, embed::Time> to_pass_;        // the signals that kvctl has got, and when
  std::map<int, embed::Time> reached_group_;  // the same for the witness
  bool has_kvctl_ = true;
  bool was_signalled_ = false;
  bool lost_lock_ = false;
};

// A process cannot tell whether a signal was sent to its whole process group. The witness gets only such signals, and
// reports each one to the guard. It has all signals blocked.
[[noreturn]] void RunWitness(pid_t kvctl) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  prctl(PR_SET_NAME, "lock-witness");
  CloseAllBut(socket_to_guard);
  sigset_t passed;
  sigemptyset(&passed);
  for (const int number : kPassedSignals) sigaddset(&passed, number);
  for (int number = 0; getppid() == kvctl && sigwait(&passed, &number) == 0;) SendOrder({number, true});
  _exit(0);
}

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
  CloseAllBut(socket);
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
  passing.sa_handler = PassSignal;
  passing.sa_flags = SA_RESTART;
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
  const pid_t kvctl = getpid(), group = getpgrp();
  const pid_t guard = fork();
  if (guard == 0) {
    close(sockets[0]);
    const pid_t command = StartGuardedCommand(words, variables, mask, sockets[1]);
    const GuardedEnd end =
        command < 0 ? kNeverRan : CommandGuard(sockets[1], command, group, ttl, first).Run();
    send(sockets[1], &end, sizeof(end), MSG_NOSIGNAL);
    _exit(0);
  }
  close(sockets[1]);
  const pid_t witness = fork();
  if (witness == 0) RunWitness(kvctl);
  pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  const std::optional<GuardedEnd> end = guard < 0 ? kNeverRan : AwaitGuard(first, held_until);
  if (guard > 0) waitpid(guard, nullptr, 0);
  if (witness > 0 && kill(witness, SIGKILL) == 0) waitpid(witness, nullptr, 0);
  for (const auto& [number, action] : former) sigaction(number, &action, nullptr);
  close(socket_to_guard.exchange(-1));
  return end ? *end : EndWithoutGuard();
}

}  // namespace kvd::ctl
