// The program's callbacks run with the program's signal mask.
#include <pthread.h>
#include <spawn.h>
#include <sys/wait.h>

#include <atomic>
#include <csignal>
#include <future>
#include <map>
#include <mutex>
#include <set>

#include "support.h"

namespace embed_test {
namespace {

using Signals = std::set<int>;

Signals BlockedSignals() {
  sigset_t mask;
  pthread_sigmask(SIG_SETMASK, nullptr, &mask);
  Signals blocked;
  for (int number = 1; number <= SIGRTMAX; ++number) {
    if (sigismember(&mask, number) == 1) blocked.insert(number);
  }
  return blocked;
}

sigset_t BlockOnly(const Signals& blocked) {
  sigset_t mask;
  sigemptyset(&mask);
  for (const int number : blocked) sigaddset(&mask, number);
  pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  return mask;
}

class CallbackSignals : public testing::Test {
 protected:
  void SetUp() override { BlockOnly({}); }
  void TearDown() override {
    kvd::SetLogHandler(nullptr);
    kvd::SetLogLevel(kvd::LogLevel::kWarning);
    BlockOnly(before_);
  }

  // A callback that notes its mask under `name`.
  auto Noting(const char* name) {
    return [this, name](const auto&) {
      const std::lock_guard lock(mutex_);
      masks_[name].insert(BlockedSignals());
    };
  }
  // Waits for the first call, and returns the masks of all calls.
  std::set<Signals> MasksOf(const char* name) {
    std::set<Signals> masks;
    Eventually([&] {
      const std::lock_guard lock(mutex_);
      masks = masks_[name];
      return !masks.empty();
    });
    return masks;
  }

 private:
  const Signals before_ = BlockedSignals();
  std::mutex mutex_;
  std::map<std::string, std::set<Signals>> masks_;
};

TEST_F(CallbackSignals, OfAMember_AreThoseAtItsStart) {
  kvd::SetLogLevel(kvd::LogLevel::kInfo);
  kvd::SetLogHandler(Noting("log"));
  BlockOnly({SIGUSR1});
  const auto first = Must(kvd::Member::Start({.peer_url = "127.0.0.1:0", .on_leader = Noting("on_leader")}));
  const auto second = Must(kvd::Member::StartAsync(
      {.on_end = Noting("on_end"), .peer_url = "127.0.0.1:0", .join_urls = {first->peer_url()}}));
  kvd::Member::StartAsync({}).Then(Noting("start"));
  const uint64_t id = Must(second->client().admin().GetStatus(kPatient)).member_id;
  ASSERT_TRUE(Eventually([&] { return first->client().admin().RemoveMember(id, kPatient).Get().ok(); }));
  for (const char* name : {"on_leader", "on_end", "start", "log"})
    EXPECT_EQ(MasksOf(name), std::set<Signals>{{SIGUSR1}}) << name;
}

TEST_F(CallbackSignals, OfAClient_AreThoseAtTheCall) {
  const auto member = Must(kvd::Member::Start({}));
  kvd::Client& client = member->client();
  BlockOnly({SIGUSR2});
  const auto watcher = Must(client.WatchRange("k", {}, kPatient));
  watcher->NextAsync().Then(Noting("watch"));
  const auto mirror = Must(client.OpenMirror("k", {.on_change = Noting("on_change")}, kPatient));
  client.async().Put("k", "v", 0, kPatient).Then(Noting("put"));
  BlockOnly({});
  for (const char* name : {"watch", "on_change", "put"})
    EXPECT_EQ(MasksOf(name), std::set<Signals>{{SIGUSR2}}) << name;
}

TEST_F(CallbackSignals, Raise_RunsTheHandler) {
  static std::atomic<bool> is_taken;
  const auto before = std::signal(SIGTERM, [](int) { is_taken = true; });
  const auto member = Must(kvd::Member::Start({}));
  const auto claim = Must(member->client().Elect("scheduler", "me"));
  std::promise<bool> was_taken;
  claim->Ended().Then([&](const kvd::Status&) { was_taken.set_value(std::raise(SIGTERM) == 0 && is_taken); });
  Must(member->client().RevokeLease(claim->lease(), kPatient));
  EXPECT_TRUE(was_taken.get_future().get());
  std::signal(SIGTERM, before);
}

TEST_F(CallbackSignals, AChildProcess_CanBeTerminated) {
  const auto member = Must(kvd::Member::Start({}));
  std::promise<pid_t> started;
  member->client().async().Put("k", "v", 0, kPatient).Then([&](const auto&) {
    std::string program = "sleep", seconds = "5";
    char* const arguments[] = {program.data(), seconds.data(), nullptr};
    pid_t child = 0;
    started.set_value(posix_spawnp(&child, "sleep", nullptr, nullptr, arguments, environ) == 0 ? child : 0);
  });
  const pid_t child = started.get_future().get();
  ASSERT_GT(child, 0);
  kill(child, SIGTERM);
  int status = 0;
  waitpid(child, &status, 0);
  EXPECT_TRUE(WIFSIGNALED(status));
}

TEST_F(CallbackSignals, ASignalThatIsBlockedLater_StaysPendingForSigwait) {
  const auto member = Must(kvd::Member::Start({}));
  const auto watcher = Must(member->client().WatchRange("k", {}, kPatient));
  watcher->NextAsync().Then(Noting("watch"));
  const sigset_t wanted = BlockOnly({SIGUSR1});
  kill(getpid(), SIGUSR1);
  Must(member->client().Put("k", "v", 0, kPatient));
  EXPECT_FALSE(MasksOf("watch").empty());
  const timespec no_wait{};
  EXPECT_EQ(sigtimedwait(&wanted, nullptr, &no_wait), SIGUSR1);
}

}  // namespace
}  // namespace embed_test
