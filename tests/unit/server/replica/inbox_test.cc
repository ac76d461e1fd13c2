#include "server/replica/inbox.h"

#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "base/executor.h"

namespace kvd::server {
namespace {

class InboxTest : public ::testing::Test {
 protected:
  // Waits until the owner's thread sleeps. Before that, PostOrRun leaves tasks to it.
  void SetUp() override {
    std::thread::id ran_on;
    for (int i = 0; i < 10'000 && ran_on != std::this_thread::get_id(); ++i) {
      std::promise<std::thread::id> ran;
      owner_.PostOrRun([&ran] { ran.set_value(std::this_thread::get_id()); });
      ran_on = ran.get_future().get();
    }
    ASSERT_EQ(ran_on, std::this_thread::get_id());
  }

  // Runs `task` on the caller's executor and waits until it and what it posted there have ended.
  void RunOnCaller(absl::AnyInvocable<void()> task) {
    caller_.Post([&task] { task(); });
    Await(caller_);
    Await(caller_);
  }
  static void Await(base::Executor& executor) {
    std::promise<void> done;
    executor.Post([&done] { done.set_value(); });
    done.get_future().wait();
  }

  struct Run {
    std::vector<int> contents;
    std::thread::id thread;
  };
  std::vector<Run> runs_;  // on one thread at a time
  base::ThreadExecutor owner_{"owner"};
  base::ThreadExecutor caller_{"caller"};
  Inbox<std::vector<int>> inbox_{owner_, [this] {
                                   runs_.push_back({{}, std::this_thread::get_id()});
                                   inbox_.Take(&runs_.back().contents);
                                 }};
};

TEST_F(InboxTest, InlineLater_OneRunAtTheEndOfTheTask_OnItsThread) {
  std::thread::id caller;
  RunOnCaller([&] {
    caller = std::this_thread::get_id();
    for (int i = 1; i <= 3; ++i) {
      inbox_.Put([i](std::vector<int>& contents) { contents.push_back(i); }, RunMode::kInlineLater);
    }
    EXPECT_TRUE(runs_.empty());
  });
  Await(owner_);
  ASSERT_EQ(runs_.size(), 1u);
  EXPECT_EQ(runs_[0].contents, (std::vector<int>{1, 2, 3}));
  EXPECT_EQ(runs_[0].thread, caller);
}

TEST_F(InboxTest, InlineNow_ProcessesWhatAnotherCallPutBefore) {
  std::thread::id caller;
  RunOnCaller([&] {
    caller = std::this_thread::get_id();
    inbox_.Put([](std::vector<int>& contents) { contents.push_back(1); }, RunMode::kInlineLater);
    inbox_.Put([](std::vector<int>& contents) { contents.push_back(2); }, RunMode::kInlineNow);
    ASSERT_EQ(runs_.size(), 1u);
  });
  Await(owner_);
  // The promise of the first call has nothing left to do.
  ASSERT_EQ(runs_.size(), 1u);
  EXPECT_EQ(runs_[0].contents, (std::vector<int>{1, 2}));
  EXPECT_EQ(runs_[0].thread, caller);
}

// A task that puts something in and then takes long does not delay the input of other threads.
TEST_F(InboxTest, InlineLater_OtherThreadsDoNotWaitForTheTask) {
  std::promise<void> go_on;
  std::promise<void> put;
  caller_.Post([&] {
    inbox_.Put([](std::vector<int>& contents) { contents.push_back(1); }, RunMode::kInlineLater);
    put.set_value();
    go_on.get_future().wait();
  });
  put.get_future().wait();
  inbox_.Put([](std::vector<int>& contents) { contents.push_back(2); }, RunMode::kPost);
  Await(owner_);
  ASSERT_EQ(runs_.size(), 1u);
  EXPECT_EQ(runs_[0].contents, (std::vector<int>{1, 2}));
  go_on.set_value();
  Await(caller_);
  Await(caller_);
  EXPECT_EQ(runs_.size(), 1u);
}

TEST(Inbox, InputDuringARun_IsProcessedByItsThread_ButNotForEver) {
  base::ThreadExecutor owner("owner");
  const std::thread::id caller = std::this_thread::get_id();
  const auto add = [](std::vector<int>& contents) { contents.push_back(1); };
  std::vector<bool> on_caller;
  std::promise<void> done;
  Inbox<std::vector<int>> inbox(owner, [&] {
    std::vector<int> taken;
    inbox.Take(&taken);
    EXPECT_EQ(taken.size(), 1U);
    on_caller.push_back(std::this_thread::get_id() == caller);
    if (on_caller.size() == 5) return std::exchange(done, {}).set_value();
    std::thread([&] { inbox.Put(add, RunMode::kInlineNow); }).join();
  });
  // The first run takes place here only if the owner sleeps.
  for (int i = 0; i < 10'000 && (on_caller.empty() || !on_caller.front()); ++i) {
    on_caller.clear();
    const std::future<void> finished = done.get_future();
    inbox.Put(add, RunMode::kInlineNow);
    finished.wait();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  owner.Stop();
  EXPECT_EQ(on_caller, (std::vector<bool>{true, true, false, false, false}));
}

// A thread that belongs to no executor has no end of a task to wait for.
TEST_F(InboxTest, InlineLater_WithoutAnExecutor_RunsOnTheOwner) {
  inbox_.Put([](std::vector<int>& contents) { contents.push_back(1); }, RunMode::kInlineLater);
  Await(owner_);
  ASSERT_EQ(runs_.size(), 1u);
  EXPECT_NE(runs_[0].thread, std::this_thread::get_id());
}

}  // namespace
}  // namespace kvd::server
