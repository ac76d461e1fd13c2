// Shared stores, joining and leaving, in C++. python/test_applications.py has the cases with several processes.
#include <latch>
#include <thread>

#include "support.h"

namespace embed_test {
namespace {

TEST(SharedStore, TheLastOneThatIsOpenServes) {
  const Directory directory;
  std::vector<std::unique_ptr<kvd::Member>> members(3);
  for (auto& member : members)
    member = Must(kvd::Member::Start({.data_dir = directory / "data", .shared = true, .prefix = "app/"}));
  const auto claim = Must(members.back()->client().Acquire("door"));
  std::string expected;
  for (const auto& member : members) {
    Must(member->WaitReady(kPatient));
    EXPECT_EQ(Text(Must(member->client().List("k", 0, kPatient))), expected);
    const std::string value = std::to_string(&member - members.data());
    Must(member->client().Put("k", value, 0, kPatient));
    expected = "k=" + value;
    EXPECT_TRUE(claim->is_held());
    member->Stop();
  }
}

// Callers take turns with the connection's own thread in reading the socket. ThreadSanitizer runs this too.
TEST(SharedStore, ThreadsOnOneConnection_ReadTheirOwnWritesAcrossAHandover) {
  const Directory directory;
  const auto start = [&] {
    return Must(kvd::Member::Start({.data_dir = directory / "data", .sync = false, .shared = true}));
  };
  const auto server = start(), user = start();
  kvd::Client& client = user->client();
  const auto claim = Must(client.Acquire("door"));  // its keep-alives are a stream on the same connection
  constexpr int kThreads = 4, kRounds = 20;
  std::latch half_way(kThreads);
  const auto work = [&](const std::string& key) {
    for (int round = 0; round < kRounds; ++round) {
      if (round == kRounds / 2) half_way.count_down();
      const std::string value = std::to_string(round);
      EXPECT_TRUE(client.Put(key, value, 0, kPatient).ok());
      const auto found =
          round % 2 == 0 ? client.Get(key, 0, kPatient) : client.async().Get(key, 0, kPatient).Get();
      EXPECT_TRUE(found.ok() && found->has_value() && (*found)->value == value) << key << " " << round;
    }
  };
  std::vector<std::jthread> threads(kThreads);
  for (size_t i = 0; i < threads.size(); ++i) threads[i] = std::jthread(work, "k" + std::to_string(i));
  half_way.wait();
  server->Stop();
}

TEST(Result, Temporary_OutlivesALoopOverItsValue) {
  using Values = std::vector<std::shared_ptr<int>>;
  const auto counted = std::make_shared<int>();
  const auto list = [&] { return kvd::Result<Values>(Values{counted}); };
  int64_t owners = 0;
  for ([[maybe_unused]] const auto& value : *list()) owners = counted.use_count();
  EXPECT_EQ(owners, 2);
}

TEST(Growing, AMemberJoinsAndLeavesWithItsLock) {
  const auto first = Must(kvd::Member::Start({.peer_url = "127.0.0.1:0"}));
  const auto second = Must(kvd::Member::Start(
      {.peer_url = "127.0.0.1:0", .start_timeout = kPatient.timeout, .join_urls = {first->peer_url()}}));
  const auto claim = Must(second->client().Acquire("door", {.ttl = std::chrono::minutes(10)}));
  Must(second->Leave());
  EXPECT_FALSE(claim->is_held());
  Must(first->client().Acquire("door", {.wait = false}));
  EXPECT_EQ(Must(first->client().admin().ListMembers()).size(), 1U);
  EXPECT_TRUE(second->Leave().ok());
}

}  // namespace
}  // namespace embed_test
