// A single embedded member whose disk does not complete a sync.
#include <gtest/gtest.h>
#include <pthread.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <future>
#include <memory>
#include <string_view>

#include "kvd/kvd.h"
#include "support.h"

namespace {

// Only syncs of the library's write thread hang, so the tests also show that it is used.
std::atomic<bool> holds_syncs{false};
std::atomic<bool> has_held_sync{false};

}  // namespace

// Replaces the function of the C library in this program.
extern "C" int fdatasync(int fildes) {
  char thread[16] = {};
  pthread_getname_np(pthread_self(), thread, sizeof thread);
  if (holds_syncs) {
    // After a slow sync of the real disk, the member would not use the write thread.
    if (std::string_view(thread) != "kvd-write") return 0;
    has_held_sync = true;
    embed_test::Eventually([] { return !holds_syncs; });
  }
  return static_cast<int>(syscall(SYS_fdatasync, fildes));
}

namespace embed_test {
namespace {

class HangingSync : public testing::Test {
 protected:
  void SetUp() override {
    Start();
    Must(member_->client().Put("before", "1", 0, kPatient));
    has_held_sync = false;
    holds_syncs = true;
    // While the member is busy, a put takes its threads instead.
    ASSERT_TRUE(Eventually([this] {
      held_ = member_->client().Put("held", "2", 0, {.timeout = std::chrono::milliseconds(200)}).status();
      return has_held_sync.load();
    }));
  }
  void TearDown() override { holds_syncs = false; }
  void Start() { member_ = Must(kvd::Member::Start({.data_dir = directory_ / "data"})); }

  const Directory directory_;
  std::unique_ptr<kvd::Member> member_;
  kvd::Status held_;
};

TEST_F(HangingSync, WritesEndAtTheirLimit_AndReadsGoOn) {
  EXPECT_EQ(held_.code(), kvd::Code::kDeadlineExceeded);
  EXPECT_TRUE(held_.outcome_unknown());
  kvd::Client& client = member_->client();
  std::stop_source stop;
  auto later = client.async().Put("later", "3", 0, {kvd::kForever, stop.get_token()});
  EXPECT_TRUE(Must(client.Get("before", 0, kPatient)).has_value());
  EXPECT_FALSE(Must(client.Get("later", 0, kPatient)).has_value());
  stop.request_stop();
  EXPECT_EQ(later.Get().status().code(), kvd::Code::kCancelled);

  holds_syncs = false;
  Must(client.Put("later", "4", 0, kPatient));
  EXPECT_EQ(Text(Must(client.List("", 0, kPatient))), "before=1 held=2 later=4");
}

TEST_F(HangingSync, CloseOfTheClient_DoesNotWait) {
  auto closed = std::async(std::launch::async, [this] { member_->client().Close(); });
  EXPECT_EQ(closed.wait_for(kPatient.timeout / 2), std::future_status::ready);
  holds_syncs = false;
}

TEST_F(HangingSync, Stop_WaitsForTheWrite_AndKeepsIt) {
  auto stopped = std::async(std::launch::async, [this] { member_.reset(); });
  EXPECT_EQ(stopped.wait_for(std::chrono::milliseconds(100)), std::future_status::timeout);
  holds_syncs = false;
  stopped.get();
  Start();
  EXPECT_EQ(Text(Must(member_->client().List("", 0, kPatient))), "before=1 held=2");
}

}  // namespace
}  // namespace embed_test
