// Locks and elections, called without sockets.

#include "service_fixture.h"
#include "v3electionpb/v3election.pb.h"
#include "v3lockpb/v3lock.pb.h"

namespace kvd::server {
namespace {

namespace pb = etcdserverpb;

using LockServiceTest = ServiceTest;
using ElectionServiceTest = ServiceTest;

TEST_F(LockServiceTest, SecondLockWaitsForTheFirst) {
  v3lockpb::LockRequest lock;
  lock.set_name("l");
  const std::string key = Call<v3lockpb::LockResponse>("/v3lockpb.Lock/Lock", lock).key();
  EXPECT_TRUE(key.starts_with("l/")) << key;
  auto second = Start("/v3lockpb.Lock/Lock", lock);
  auto third = Start("/v3lockpb.Lock/Lock", lock);
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(Get("l/", "l0").count(), 3);
  EXPECT_FALSE(second->finished());

  second->Cancel();
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(Get("l/", "l0").count(), 2) << "a client that leaves gives up its place";
  EXPECT_FALSE(third->finished());

  v3lockpb::UnlockRequest unlock;
  unlock.set_key(key);
  Call<v3lockpb::UnlockResponse>("/v3lockpb.Lock/Unlock", unlock);
  ASSERT_TRUE(cluster_.RunUntil([&] { return third->finished(); }));
  EXPECT_EQ(third->error(), "");
}

TEST_F(LockServiceTest, Errors_HaveEtcdsTextAndNoCodeOfTheirOwn) {
  EXPECT_EQ(ErrorOf("/v3lockpb.Lock/Unlock", v3lockpb::UnlockRequest()), "2 etcdserver: key is not provided");
  v3lockpb::LockRequest lock;
  lock.set_name("l");
  lock.set_lease(77);
  EXPECT_EQ(ErrorOf("/v3lockpb.Lock/Lock", lock), "2 etcdserver: requested lease not found");
}

TEST_F(ElectionServiceTest, LeadersFollowOneAnother) {
  v3electionpb::CampaignRequest campaign;
  campaign.set_name("e");
  campaign.set_value("one");
  v3electionpb::LeaderRequest query;
  query.set_name("e");
  EXPECT_EQ(ErrorOf("/v3electionpb.Election/Leader", query), "2 election: no leader");
  auto observer = Open("/v3electionpb.Election/Observe", query.SerializeAsString());

  const auto first =
      Call<v3electionpb::CampaignResponse>("/v3electionpb.Election/Campaign", campaign).leader();
  EXPECT_EQ(Await<v3electionpb::LeaderResponse>(*observer, 1).kv().value(), "one");
  EXPECT_EQ(Call<v3electionpb::LeaderResponse>("/v3electionpb.Election/Leader", query).kv().key(),
            first.key());
  v3electionpb::ProclaimRequest proclaim;
  EXPECT_EQ(ErrorOf("/v3electionpb.Election/Proclaim", proclaim), "2 \"leader\" field must be provided");
  proclaim.mutable_leader();
  EXPECT_EQ(ErrorOf("/v3electionpb.Election/Proclaim", proclaim), "2 etcdserver: key is not provided");
  *proclaim.mutable_leader() = first;
  proclaim.set_value("uno");
  Call<v3electionpb::ProclaimResponse>("/v3electionpb.Election/Proclaim", proclaim);
  EXPECT_EQ(Await<v3electionpb::LeaderResponse>(*observer, 2).kv().value(), "uno");

  campaign.set_value("two");
  auto second = Start("/v3electionpb.Election/Campaign", campaign);
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_FALSE(second->finished());
  v3electionpb::ResignRequest resign;
  *resign.mutable_leader() = first;
  Call<v3electionpb::ResignResponse>("/v3electionpb.Election/Resign", resign);
  ASSERT_TRUE(cluster_.RunUntil([&] { return second->finished(); }));
  EXPECT_EQ(Await<v3electionpb::LeaderResponse>(*observer, 3).kv().value(), "two");
  EXPECT_EQ(ErrorOf("/v3electionpb.Election/Proclaim", proclaim), "2 election: not leader");

  observer->Cancel();
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(cluster_.node(0).watch_hub().stats().streams, 0);
  EXPECT_EQ(observer.use_count(), 1) << "nothing holds the call any more";
}

// etcd's client promises its users the latest value, not every one.
TEST_F(ElectionServiceTest, ObserverThatDoesNotRead_GetsTheLastValueLater) {
  constexpr size_t kValueBytes = 600'000;
  Put("e/1", "first");
  v3electionpb::LeaderRequest query;
  query.set_name("e");
  auto observer = Open("/v3electionpb.Election/Observe", query.SerializeAsString());
  EXPECT_EQ(Await<v3electionpb::LeaderResponse>(*observer, 1).kv().value(), "first");
  observer->StopTaking();
  for (int i = 0; i < 8; ++i) Put("e/1", std::string(kValueBytes, static_cast<char>('a' + i)));
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_LT(observer->queued_bytes(), (size_t{1} << 20) + kValueBytes + 1000);
  observer->TakeAgain();
  EXPECT_EQ(Await<v3electionpb::LeaderResponse>(*observer, 2).kv().value(), std::string(kValueBytes, 'h'));
  Put("e/1", "last");
  EXPECT_EQ(Await<v3electionpb::LeaderResponse>(*observer, 3).kv().value(), "last");
}

class ShortWatchQueue : public ServiceTest {
 protected:
  ShortWatchQueue() : ServiceTest(Short()) {}
  static sim::SimCluster::Options Short() {
    sim::SimCluster::Options options{.members = 1, .seed = kSeed};
    options.node.limits.watch_queue_bytes = 100;
    return options;
  }
};

// The hub sends no more events until the observer has taken those that wait.
TEST_F(ShortWatchQueue, ObserverGetsEachValue) {
  constexpr size_t kValues = 20;
  Put("e/1", "first");
  v3electionpb::LeaderRequest query;
  query.set_name("e");
  auto observer = Open("/v3electionpb.Election/Observe", query.SerializeAsString());
  Await<v3electionpb::LeaderResponse>(*observer, 1);
  cluster_.RunFor(std::chrono::seconds(1));
  for (size_t i = 0; i < kValues; ++i) {
    pb::PutRequest put;
    put.set_key("e/1");
    put.set_value(std::string(200, static_cast<char>('a' + i)));
    Start("KV/Put", put);
  }
  cluster_.RunFor(std::chrono::seconds(1));
  ASSERT_EQ(observer->messages().size(), 1 + kValues);
  for (size_t i = 0; i < kValues; ++i) {
    v3electionpb::LeaderResponse response;
    ASSERT_TRUE(response.ParseFromString(observer->messages()[1 + i]));
    EXPECT_EQ(response.kv().value()[0], static_cast<char>('a' + i));
  }
}

TEST_F(ElectionServiceTest, ObserverWithoutMemoryForItsValue_IsEnded) {
  Put("e/1", "short");
  v3electionpb::LeaderRequest query;
  query.set_name("e");
  auto observer = Open("/v3electionpb.Election/Observe", query.SerializeAsString());
  observer->LimitMemory(100'000);
  Await<v3electionpb::LeaderResponse>(*observer, 1);
  Put("e/1", std::string(90'000, 'x'));
  Await<v3electionpb::LeaderResponse>(*observer, 2);
  Put("e/1", std::string(110'000, 'x'));
  ASSERT_TRUE(cluster_.RunUntil([&] { return observer->finished(); }));
  EXPECT_EQ(observer->code(), net::StatusCode::kResourceExhausted);
  EXPECT_EQ(observer->error(), "out of memory");
  EXPECT_EQ(observer->messages().size(), 2u);
}

TEST_F(ElectionServiceTest, LeaderWithoutMemoryForItsValue_IsRefused) {
  Put("e/1", std::string(110'000, 'x'));
  v3electionpb::LeaderRequest query;
  query.set_name("e");
  auto call = support::FakeUnaryCall::New("/v3electionpb.Election/Leader", query.SerializeAsString(), *io_);
  call->LimitMemory(100'000);
  call->Start(methods_);
  ASSERT_TRUE(cluster_.RunUntil([&] { return call->finished(); }));
  EXPECT_EQ(call->code(), net::StatusCode::kResourceExhausted);
  EXPECT_EQ(call->error(), "out of memory");
}

class RecipeWithoutWatches : public ServiceTest {
 protected:
  RecipeWithoutWatches() : ServiceTest(NoWatches()) {}
  static sim::SimCluster::Options NoWatches() {
    sim::SimCluster::Options options{.members = 1, .seed = kSeed};
    options.node.limits.max_watch_bytes = 0;
    return options;
  }
  const std::string reason_ = "etcdserver: this member has as many watches as its --memory-limit allows";
};

TEST_F(RecipeWithoutWatches, LockThatWouldWait_FailsAndLeaves) {
  v3lockpb::LockRequest lock;
  lock.set_name("l");
  Call<v3lockpb::LockResponse>("/v3lockpb.Lock/Lock", lock);
  EXPECT_EQ(ErrorOf("/v3lockpb.Lock/Lock", lock), "2 " + reason_);
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(Get("l/", "l0").count(), 1);
}

TEST_F(RecipeWithoutWatches, CampaignThatWouldWait_FailsAndResigns) {
  Put("e/1", "leader");
  v3electionpb::CampaignRequest campaign;
  campaign.set_name("e");
  EXPECT_EQ(ErrorOf("/v3electionpb.Election/Campaign", campaign), "2 " + reason_);
  cluster_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(Get("e/", "e0").count(), 1);
}

TEST_F(RecipeWithoutWatches, ObserverGetsTheLeaderAndTheReason) {
  Put("e/1", "leader");
  v3electionpb::LeaderRequest query;
  query.set_name("e");
  auto observer = Open("/v3electionpb.Election/Observe", query.SerializeAsString());
  ASSERT_TRUE(cluster_.RunUntil([&] { return observer->finished(); }));
  EXPECT_EQ(observer->messages().size(), 1u);
  EXPECT_EQ(observer->error(), reason_);
}

}  // namespace
}  // namespace kvd::server
