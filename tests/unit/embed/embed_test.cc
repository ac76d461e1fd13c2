// The library as its users have it: only kvd/kvd.h. Each test runs with the client of an embedded member, and with one
// that is connected to a member by a socket.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "kvd/kvd.h"

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

std::string FreeAddress() {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t length = sizeof(address);
  const int fd = socket(AF_INET, SOCK_STREAM, 0);
  EXPECT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&address), length), 0);
  EXPECT_EQ(getsockname(fd, reinterpret_cast<sockaddr*>(&address), &length), 0);
  close(fd);
  return "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
}

// The flags of a member with a port for clients.
std::vector<std::string> FlagsFor(const std::string& clients) {
  const std::string peers = "http://" + FreeAddress();
  return {"--name=m1",
          "--listen-peer-urls=" + peers,
          "--initial-advertise-peer-urls=" + peers,
          "--initial-cluster=m1=" + peers,
          "--listen-client-urls=http://" + clients,
          "--advertise-client-urls=http://" + clients,
          "--log-level=error"};
}

enum class Way { kEmbedded, kRemote };

class EmbedTest : public testing::TestWithParam<Way> {
 protected:
  void SetUp() override {
    const std::string clients = FreeAddress();
    auto member = kvd::Member::Start(
        {.flags = GetParam() == Way::kRemote ? FlagsFor(clients) : std::vector<std::string>()});
    ASSERT_TRUE(member.ok()) << member.status().message();
    member_ = *std::move(member);
    if (GetParam() == Way::kEmbedded) return;
    // The first endpoint cannot be reached.
    auto client = kvd::Client::Connect({.endpoints = {"127.0.0.1:1", clients}});
    ASSERT_TRUE(client.ok()) << client.status().message();
    remote_ = *std::move(client);
  }
  kvd::Client& client() { return remote_ ? *remote_ : member_->client(); }

  std::unique_ptr<kvd::Member> member_;
  std::unique_ptr<kvd::Client> remote_;
};

TEST_P(EmbedTest, Keys) {
  const auto first = client().Put("a/1", "one");
  ASSERT_TRUE(first.ok()) << first.status().message();
  ASSERT_TRUE(client().Put("a/1", "uno").ok());
  ASSERT_TRUE(client().Put("a/2", "two").ok());
  const auto now = client().Get("a/1");
  ASSERT_TRUE(now.ok() && *now);
  EXPECT_EQ((*now)->value, "uno");
  EXPECT_EQ((*now)->version, 2);
  EXPECT_EQ((**client().Get("a/1", *first)).value, "one") << "at an earlier revision";
  EXPECT_FALSE(*client().Get("none"));
  const auto listed = client().List("a/");
  ASSERT_EQ(listed->size(), 2);
  EXPECT_EQ((*listed)[1].key, "a/2");
  EXPECT_EQ(client().List("", 1)->size(), 1);
  EXPECT_EQ(*client().Delete("a/1"), 1);
  EXPECT_EQ(*client().DeletePrefix(""), 1);
  EXPECT_EQ(client().Get("a", 1000).status().code(), kvd::Code::kOutOfRange);
  EXPECT_EQ(client().Put("", "x").status().message(), "etcdserver: key is not provided");
}

TEST_P(EmbedTest, Transactions) {
  using kvd::Condition;
  using kvd::Operation;
  const kvd::Transaction create{.conditions = {Condition::IsMissing("k")},
                                .then = {Operation::Put("k", "v")},
                                .otherwise = {Operation::Get("k"), Operation::Get("none")}};
  EXPECT_TRUE(client().Commit(create)->conditions_held);
  const auto again = client().Commit(create);
  ASSERT_TRUE(again.ok());
  EXPECT_FALSE(again->conditions_held);
  ASSERT_EQ(again->read.size(), 2);
  EXPECT_EQ(again->read[0]->value, "v");
  EXPECT_FALSE(again->read[1]);
  const int64_t revision = again->read[0]->mod_revision;
  const kvd::Transaction change{.conditions = {Condition::IsUnchanged("k", revision),
                                               Condition::HasValue("k", "v"), Condition::Exists("k")},
                                .then = {Operation::Delete("k")}};
  EXPECT_TRUE(client().Commit(change)->conditions_held);
  EXPECT_FALSE(client().Commit(change)->conditions_held);
}

TEST_P(EmbedTest, Watches) {
  const int64_t first = *client().Put("w/1", "1");
  auto watch = client().WatchPrefix("w/");
  ASSERT_TRUE(watch.ok()) << watch.status().message();
  EXPECT_EQ((*watch)->Next(milliseconds(20)).status().code(), kvd::Code::kDeadlineExceeded);
  ASSERT_TRUE(client().Put("other", "1").ok());
  ASSERT_TRUE(client().Put("w/2", "2").ok());
  ASSERT_TRUE(client().Delete("w/1").ok());
  std::vector<kvd::Event> events;
  while (events.size() < 2) {
    auto next = (*watch)->Next(seconds(30));
    ASSERT_TRUE(next.ok()) << next.status().message();
    events.insert(events.end(), next->begin(), next->end());
  }
  EXPECT_EQ(events[0].kv.value, "2");
  EXPECT_TRUE(events[1].is_delete);
  EXPECT_EQ(events[1].kv.key, "w/1");

  auto old = client().WatchKey("w/1", first);
  EXPECT_EQ((*old)->Next(seconds(30))->front().kv.value, "1");
  std::thread canceller([&watch] {
    std::this_thread::sleep_for(milliseconds(50));
    (*watch)->Cancel();
  });
  EXPECT_EQ((*watch)->Next().status().code(), kvd::Code::kCancelled);
  canceller.join();
}

TEST_P(EmbedTest, LeasesLocksAndElections) {
  {
    auto lease = client().Grant(seconds(2));
    ASSERT_TRUE(lease.ok()) << lease.status().message();
    ASSERT_TRUE(client().Put("leased", "x", (*lease)->id()).ok());
    std::this_thread::sleep_for(seconds(3));
    EXPECT_TRUE((*lease)->is_alive()) << "it is renewed";
    EXPECT_TRUE(*client().Get("leased"));
  }
  EXPECT_FALSE(*client().Get("leased"));

  auto lock = client().Lock("door");
  ASSERT_TRUE(lock.ok()) << lock.status().message();
  EXPECT_TRUE((*lock)->is_held());
  EXPECT_TRUE(*client().Get((*lock)->key()));
  EXPECT_EQ(client().Lock("door", {.timeout = milliseconds(100)}).status().code(),
            kvd::Code::kDeadlineExceeded);
  std::stop_source stop;
  std::thread stopper([&stop] {
    std::this_thread::sleep_for(milliseconds(50));
    stop.request_stop();
  });
  EXPECT_EQ(client().Lock("door", {.timeout = seconds(30), .stop = stop.get_token()}).status().code(),
            kvd::Code::kCancelled);
  stopper.join();
  lock->reset();
  EXPECT_TRUE(client().Lock("door").ok());

  EXPECT_FALSE(*client().Leader("team"));
  auto leadership = client().Campaign("team", "me");
  ASSERT_TRUE(leadership.ok()) << leadership.status().message();
  EXPECT_EQ(**client().Leader("team"), "me");
}

TEST_P(EmbedTest, AfterStop_CallsAndWatchesFail) {
  auto watch = client().WatchKey("k");
  ASSERT_TRUE(watch.ok());
  member_->Stop();
  EXPECT_EQ(client().Put("k", "v", 0, {.timeout = milliseconds(300)}).status().code(),
            kvd::Code::kUnavailable);
  EXPECT_FALSE((*watch)->Next(milliseconds(300)).ok());
  member_->Stop();
}

TEST(Member, Stop_EndsCallsAndWatchesThatWait) {
  auto member = kvd::Member::Start({});
  ASSERT_TRUE(member.ok()) << member.status().message();
  kvd::Client& client = (*member)->client();
  const auto lock = client.Lock("door");
  const auto watch = client.WatchKey("k");
  std::thread waiter([&client] {
    EXPECT_EQ(client.Lock("door", {.timeout = seconds(600)}).status().code(), kvd::Code::kUnavailable);
  });
  std::thread watcher([&watch] { EXPECT_EQ((*watch)->Next().status().code(), kvd::Code::kAborted); });
  std::this_thread::sleep_for(milliseconds(200));
  (*member)->Stop();
  waiter.join();
  watcher.join();
}

INSTANTIATE_TEST_SUITE_P(Ways, EmbedTest, testing::Values(Way::kEmbedded, Way::kRemote),
                         [](const auto& test) { return test.param == Way::kRemote ? "Remote" : "Embedded"; });

TEST(Member, KeepsItsDataInItsDirectory) {
  const std::string directory = testing::TempDir() + "/embedded-" + std::to_string(getpid());
  for (const bool again : {false, true}) {
    auto member = kvd::Member::Start({.data_dir = directory});
    ASSERT_TRUE(member.ok()) << member.status().message();
    EXPECT_EQ((*member)->client().Get("k")->has_value(), again);
    ASSERT_TRUE((*member)->client().Put("k", "v").ok());
    const auto second = kvd::Member::Start({.data_dir = directory});
    EXPECT_FALSE(second.ok()) << "the directory is in use";
  }
  std::filesystem::remove_all(directory);
}

TEST(Client, FirstEndpointHasNoLeader_WriteGoesToTheNext) {
  const std::string peers[] = {"http://" + FreeAddress(), "http://" + FreeAddress()};
  const std::string clients[] = {FreeAddress(), FreeAddress(), FreeAddress()};
  const auto start_one_of_two = [&](int i) {
    std::vector<std::string> flags = FlagsFor(clients[i]);
    flags.insert(flags.end(), {"--name=m" + std::to_string(i), "--listen-peer-urls=" + peers[i],
                               "--initial-advertise-peer-urls=" + peers[i],
                               "--initial-cluster=m0=" + peers[0] + ",m1=" + peers[1],
                               "--heartbeat-interval=50", "--election-timeout=500"});
    return kvd::Member::Start({.flags = flags});
  };
  auto starting = std::async(std::launch::async, start_one_of_two, 1);
  const auto survivor = start_one_of_two(0);
  const auto lost = starting.get();
  const auto healthy = kvd::Member::Start({.flags = FlagsFor(clients[2])});
  for (const auto* member : {&survivor, &lost, &healthy})
    ASSERT_TRUE(member->ok()) << member->status().message();
  (*lost)->Stop();

  const auto alone = kvd::Client::Connect({.endpoints = {clients[0]}});
  ASSERT_TRUE(alone.ok());
  const std::string no_leader = "etcdserver: no leader";
  for (int i = 0; i < 200; ++i) {
    if ((*alone)->Get("k", 0, {.timeout = milliseconds(300)}).status().message() == no_leader) break;
  }
  ASSERT_EQ((*alone)->Put("k", "v").status().message(), no_leader);

  const auto both = kvd::Client::Connect({.endpoints = {clients[0], clients[2]}});
  ASSERT_TRUE(both.ok());
  const auto put = (*both)->Put("k", "v");
  ASSERT_TRUE(put.ok()) << put.status().message();
  EXPECT_EQ((**(*healthy)->client().Get("k")).version, 1);
}

TEST(Member, InvalidSettings_AreAnError) {
  const auto member = kvd::Member::Start({.flags = {"--no-such-flag"}});
  ASSERT_FALSE(member.ok());
  EXPECT_NE(member.status().message().find("no-such-flag"), std::string::npos) << member.status().message();
}

}  // namespace
