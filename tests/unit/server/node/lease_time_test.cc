// When leases end in a cluster whose leader changes.
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/requests/wire_codec.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using base::Nanos;
using sim::SimCluster;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr int64_t kLease = 77;

class LeaseTime : public testing::Test {
 protected:
  void Start(SimCluster::Options options = {}) {
    options.node.patience_ticks = 4;
    cluster_ = std::make_unique<SimCluster>(options);
    AwaitAll();
    cluster_->RunFor(seconds(10));  // for the entries of the start
  }
  void AwaitAll() {
    ASSERT_TRUE(cluster_->RunUntil([&] {
      for (size_t i = 0; i < cluster_->size(); ++i) {
        if (cluster_->alive(i) && !cluster_->node(i).own_membership().ready()) return false;
      }
      return cluster_->Leader() && leader().lessor().primary_in() == leader().term();
    }));
  }
  Node& leader() { return cluster_->node(cluster_->Leader().value()); }
  size_t Follower() { return (cluster_->Leader().value() + 1) % cluster_->size(); }
  Nanos Now() { return cluster_->scheduler().clock().Monotonic(); }
  uint64_t LastIndex() { return leader().replica().driver().state().last_index; }

  void Grant(int64_t ttl_s, int64_t id = kLease) {
    std::string grant;
    AppendInt64Field(grant, 1, ttl_s);
    AppendInt64Field(grant, 2, id);
    asked_at_ = Now();
    const auto granted = cluster_->Propose(*cluster_->Leader(), RequestField::kLeaseGrant, grant);
    ASSERT_TRUE(cluster_->RunUntil([&] { return granted->finished; }));
    ASSERT_EQ(granted->outcome.error, Error::kOk);
  }
  std::vector<int64_t> Renew(std::vector<int64_t> ids = {kLease}) {
    auto ttls = std::make_shared<std::optional<std::vector<int64_t>>>();
    asked_at_ = Now();
    cluster_->node(Follower()).leases().Renew(std::move(ids), [ttls](Error, std::vector<int64_t> result) {
      *ttls = std::move(result);
    });
    EXPECT_TRUE(cluster_->RunUntil([&] { return ttls->has_value(); }));
    return ttls->value_or(std::vector<int64_t>());
  }
  bool HasEnded() { return cluster_->Leader() && !leader().lessor().Exists(kLease); }
  // The seconds from the last grant or renewal to the end of the lease, with a fault after each period.
  double Life(Nanos period, const std::function<void()>& fault) {
    for (int i = 0; i < 2000 && Now() - asked_at_ < seconds(3000); ++i) {
      if (cluster_->RunUntil([&] { return HasEnded(); }, period)) break;
      fault();
    }
    return std::chrono::duration<double>(Now() - asked_at_).count();
  }
  double Life() {
    return Life(seconds(3000), [] {});
  }

  void Stall() {
    cluster_->Pause(*cluster_->Leader(), milliseconds(600));
    cluster_->RunFor(milliseconds(610));
    AwaitAll();
  }
  void MoveLeader(size_t to) {
    leader().replica().MoveLeader(cluster_->id(to), [](Error) {});
    ASSERT_TRUE(cluster_->RunUntil([&] { return cluster_->Leader() == to; }));
    AwaitAll();
  }
  void Restart(size_t member, Nanos down = milliseconds(100)) {
    cluster_->Kill(member);
    cluster_->RunFor(down);
    cluster_->Restart(member);
    AwaitAll();
    cluster_->RunFor(milliseconds(50));  // the member has asked the leader for the time
  }

  std::unique_ptr<SimCluster> cluster_;
  Nanos asked_at_{0};
};

#define EXPECT_BETWEEN(value, least, most) \
  do {                                     \
    const double result = (value);         \
    EXPECT_GE(result, least);              \
    EXPECT_LE(result, most);               \
  } while (false)

TEST_F(LeaseTime, NoFault_EndsAfterItsTtl) {
  Start();
  Grant(30);
  EXPECT_BETWEEN(Life(), 30, 30.6);
}

TEST_F(LeaseTime, RareStalls_DoNotRestartIt) {
  Start();
  const uint64_t term = leader().term();
  Grant(600);
  EXPECT_BETWEEN(Life(seconds(400), [&] { Stall(); }), 600, 603);
  EXPECT_GT(leader().term(), term);
}

TEST_F(LeaseTime, StallsAllTheTime_CostOnlyTheirOwnTime) {
  Start();
  Grant(60);
  EXPECT_BETWEEN(Life(seconds(5), [&] { Stall(); }), 60, 60 + 12 * 0.61 + 2);
}

TEST_F(LeaseTime, HandoversAllTheTime_DoNotRestartIt) {
  Start();
  Grant(20);
  EXPECT_BETWEEN(Life(milliseconds(400), [&] { MoveLeader(Follower()); }), 20, 24);
}

TEST_F(LeaseTime, RollingRestarts_DoNotRestartIt) {
  for (const uint64_t flush_every : {1, 1000}) {
    Start({.flush_every_batches = flush_every});
    Grant(300);
    size_t next = 0;
    EXPECT_BETWEEN(Life(seconds(10), [&] { Restart(next++ % 3, seconds(5)); }), 300, 310);
  }
}

TEST_F(LeaseTime, MemberWithASnapshotLeads_GoesOnFromTheTimeOfTheOthers) {
  SimCluster::Options options;
  options.node.settings.snapshot_count = options.node.settings.snapshot_catchup_entries = 5;
  options.node.settings.catch_up_time = seconds(0);
  options.node.limits.snapshot_point_every = options.node.limits.trim_every = 5;
  Start(options);
  const size_t late = Follower();
  cluster_->Isolate(late, true);
  Grant(100);
  for (int i = 0; i < 50; ++i) {
    cluster_->Put(*cluster_->Leader(), "key", "value");
    cluster_->RunFor(seconds(1));
  }
  cluster_->Isolate(late, false);
  cluster_->RunFor(seconds(3));
  ASSERT_GT(cluster_->snapshots_received(late), 0);
  MoveLeader(late);
  EXPECT_BETWEEN(Life(), 100, 103);
}

TEST_F(LeaseTime, OnlyMemberCrashes_GainsAtMostAFifth) {
  Start({.members = 1});
  Grant(100);
  cluster_->RunFor(seconds(79));
  Restart(0);
  EXPECT_BETWEEN(Life(), 100, 122);
}

TEST_F(LeaseTime, OnlyMemberStopsInOrder_GainsNothing) {
  Start({.members = 1});
  Grant(100);
  EXPECT_BETWEEN(Life(seconds(9),
                      [&] {
                        leader().lessor().RecordTime([](bool ok) { EXPECT_TRUE(ok); });
                        cluster_->RunFor(milliseconds(10));
                        Restart(0);
                      }),
                 100, 104);
}

TEST_F(LeaseTime, TimeWithoutAQuorum_DoesNotCount) {
  Start();
  Grant(10);
  cluster_->RunFor(seconds(3));
  for (size_t i = 0; i < 3; ++i) cluster_->Isolate(i, true);
  cluster_->RunFor(seconds(60));
  cluster_->Heal();
  AwaitAll();
  cluster_->RunFor(seconds(4));
  EXPECT_EQ(Renew(), std::vector<int64_t>{10});
}

TEST_F(LeaseTime, AllMembersArePaused_DoesNotCount) {
  Start();
  Grant(10);
  cluster_->RunFor(seconds(3));
  const size_t old = *cluster_->Leader();
  for (size_t i = 0; i < 3; ++i) cluster_->Pause(i, seconds(60));
  cluster_->RunFor(seconds(59));
  cluster_->Kill(old);
  cluster_->RunFor(seconds(5));
  int64_t ttl = 0;
  leader().leases().Renew({kLease}, [&](Error, const std::vector<int64_t>& ttls) { ttl = ttls.at(0); });
  EXPECT_TRUE(cluster_->RunUntil([&] { return ttl == 10; }));
}

// The other members hear the leader all the time.
TEST_F(LeaseTime, FirstRenewalWaitsAtAHungLeader_TheNextLeaderHasTheTimeThatWasLeft) {
  Start();
  Grant(6);
  cluster_->RunFor(seconds(2));
  const size_t old = *cluster_->Leader();
  cluster_->Hang(old, /*log=*/false, /*database=*/true);
  cluster_->node(old).leases().Renew({kLease}, [](Error, const std::vector<int64_t>&) {});
  cluster_->RunUntil([&] { return cluster_->Leader() != old; }, seconds(8));
  cluster_->Kill(old);
  AwaitAll();
  EXPECT_GE(leader().lessor().TimeToLive(kLease, /*with_keys=*/false)->remaining_ttl_s, 3);
}

TEST_F(LeaseTime, RenewedAtItsLastMoment_OutlivesItsLeader) {
  Start();
  Grant(20);
  for (int round = 0; round < 3; ++round) {
    cluster_->RunFor(asked_at_ + milliseconds(19'900) - Now());
    ASSERT_EQ(Renew(), std::vector<int64_t>{20});
    Restart(*cluster_->Leader());
  }
  EXPECT_BETWEEN(Life(), 20, 24);
}

TEST_F(LeaseTime, RenewedAndThenAbandoned_EndsToo) {
  for (const int period_s : {2, 20, 31, 32, 33, 34, 35, 50}) {
    Start();
    Grant(60);
    Renew();
    EXPECT_BETWEEN(Life(seconds(period_s), [&] { MoveLeader(Follower()); }), 60, period_s > 31 ? 62 : 125);
  }
}

TEST_F(LeaseTime, RenewalsAtAThirdOfTheTtl_CostOneEntry_AlsoAcrossAChangeOfTheLeader) {
  Start();
  std::vector<int64_t> ids;
  for (int64_t id = 1; id <= 100; ++id) Grant(30, ids.emplace_back(id));
  cluster_->RunFor(seconds(1));
  uint64_t index = LastIndex();
  for (int round = 0; round < 20; ++round) {
    if (round == 10) {
      EXPECT_EQ(LastIndex(), index + 1);
      MoveLeader(Follower());
      index = LastIndex();
    }
    ASSERT_EQ(Renew(ids), std::vector<int64_t>(ids.size(), 30));
    cluster_->RunFor(seconds(10));
  }
  EXPECT_EQ(LastIndex(), index);
}

TEST_F(LeaseTime, MoreLeasesThanFitIntoAnEntry_AreAllCounted) {
  SimCluster::Options options;
  options.node.settings.max_request_bytes = 512;
  Start(options);
  for (int64_t id = 1; id <= 100; ++id) Grant(100, id);
  cluster_->RunFor(seconds(50));
  for (size_t i = 0; i < 3; ++i) Restart(i);
  for (int64_t id = 1; id <= 100; ++id)
    EXPECT_NEAR(leader().lessor().TimeToLive(id, /*with_keys=*/false)->remaining_ttl_s, 50, 4) << id;
  EXPECT_FALSE(Renew({1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12}).empty());
}

// The survivor lacks the entry of the renewal.
TEST_F(LeaseTime, AfterARecovery_HasItsWholeTtl) {
  Start({.flush_every_batches = 1});
  Grant(100);
  cluster_->RunFor(seconds(90));
  const size_t survivor = (*cluster_->Leader() + 2) % 3;
  cluster_->Kill(survivor);
  ASSERT_EQ(Renew(), std::vector<int64_t>{100});
  for (size_t i = 0; i < 3; ++i) {
    if (i != survivor) cluster_->Kill(i);
  }
  ASSERT_TRUE(cluster_->ForceNewCluster(survivor).ok());
  cluster_->Restart(survivor);
  AwaitAll();
  EXPECT_BETWEEN(Life(), 100, 105);
}

TEST_F(LeaseTime, WallClocksJump_DoesNotMatter) {
  Start();
  Grant(60);
  size_t next = 0;
  EXPECT_BETWEEN(Life(seconds(7),
                      [&] {
                        cluster_->JumpWallClock(next % 3, std::chrono::hours(next % 2 == 0 ? 48 : -24));
                        Restart(next++ % 3);
                      }),
                 60, 65);
}

// Its apply thread goes on only when the read of the renewal has succeeded, at a follower.
TEST_F(LeaseTime, ReplacedLeaderWithASlowApply_PromisesNothingByItself) {
  Start();
  Grant(10);
  Renew();
  const size_t old = *cluster_->Leader();
  cluster_->Hang(old, /*log=*/false, /*database=*/true);
  cluster_->Put(old, "key", "value");
  cluster_->RunFor(milliseconds(50));
  cluster_->Pause(old, seconds(6));
  cluster_->Isolate(old, true);
  cluster_->RunFor(milliseconds(5990));
  int64_t ttl = 0, told = 0;
  asked_at_ = Now();
  LeaseKeeper& leases = cluster_->node(old).leases();
  leases.TimeToLive(kLease, /*keys=*/false,
                    [&](Error, const Lessor::Info& info) { told = info.remaining_ttl_s; });
  leases.Renew({kLease}, [&](Error, const std::vector<int64_t>& ttls) { ttl = ttls.at(0); });
  cluster_->Isolate(old, false);
  cluster_->RunFor(milliseconds(400));
  cluster_->Hang(old, /*log=*/false, /*database=*/false);
  ASSERT_TRUE(cluster_->RunUntil([&] { return ttl == 10 && told > 0; }));
  EXPECT_BETWEEN(Life(), 10, 12);
}

}  // namespace
}  // namespace kvd::server
