#include "server/node/cluster/own_membership.h"

#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "fake_cluster_access.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

using std::chrono::minutes;
using std::chrono::seconds;

class FakeNetwork final : public PeerNetwork {
 public:
  void Send(std::vector<raft::Message>) override {}
  std::optional<base::Nanos> ActiveSince(raft::NodeId id) const override {
    return active.contains(id) ? std::optional(base::Nanos(0)) : std::nullopt;
  }
  void AddPeer(uint64_t, std::vector<std::string>) override {}
  void UpdatePeer(uint64_t, std::vector<std::string>) override {}
  void RemovePeer(uint64_t) override {}
  void Ask(std::vector<std::string>, PeerRequest, Done) override {}

  std::set<uint64_t> active;
};

// Member 1 of a cluster. The others tell it that it was removed.
class ToldRemovedTest : public ::testing::Test {
 protected:
  void StartClusterOf(uint64_t size) {
    std::vector<Member> members;
    for (uint64_t id = 1; id <= size; ++id) members.emplace_back().id = id;
    members_.SetIds(1, 99);
    members_.SetBootstrapMembers(members);
  }
  // `by` says so once a second, as the streams to it are opened again and again.
  void Tell(const std::vector<uint64_t>& by, base::Nanos duration) {
    for (base::Nanos passed{0}; passed < duration; passed += seconds(1)) {
      for (uint64_t id : by) {
        background_->Post([this, id] { own_.OnToldRemoved(id); });
      }
      world_.RunFor(seconds(1));
    }
    world_.RunFor(seconds(3));  // a removed member lingers
  }

  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> apply_ = world_.NewExecutor("apply");
  std::unique_ptr<base::Executor> background_ = world_.NewExecutor("background");
  FakeClusterAccess cluster_;
  FakeNetwork network_;
  Cluster members_{Cluster::Options{}};
  int ended_ = 0;
  int failed_ = 0;
  OwnMembership own_{{.name = "m", .client_urls = {}, .election_timeout = seconds(1)},
                     {.on_ready = [] {},
                      .on_removed = [this] { ++ended_; },
                      .on_failed = [this](const std::string&) { ++failed_; }},
                     members_,
                     network_,
                     cluster_,
                     *apply_,
                     *background_};
};

TEST_F(ToldRemovedTest, ByOneMember_WhileAnotherIsConnected_GoesOn) {
  StartClusterOf(3);
  network_.active = {3};
  Tell({2}, minutes(20));
  EXPECT_EQ(ended_, 0);
}

TEST_F(ToldRemovedTest, ByTheOnlyFollower_LeaderGoesOn) {
  StartClusterOf(2);
  cluster_.state.role = raft::Role::kLeader;
  Tell({2}, minutes(20));
  EXPECT_EQ(ended_, 0);
}

TEST_F(ToldRemovedTest, ByStrangers_GoesOn) {
  StartClusterOf(2);
  Tell({7, 8, 1}, minutes(20));
  EXPECT_EQ(ended_, 0);
}

TEST_F(ToldRemovedTest, ByMostOthers_EndsAtOnce) {
  StartClusterOf(4);
  network_.active = {2, 3, 4};  // 4 has not applied the removal yet
  Tell({2, 3}, seconds(2));
  EXPECT_EQ(ended_, 1);
}

TEST_F(ToldRemovedTest, ByMembersOfBeforeARestore_GoesOnIfItCanPublishItself) {
  StartClusterOf(3);
  background_->PostAfter(std::chrono::milliseconds(500), [this] {
    cluster_.state.leader = 2;
    own_.Publish();
  });
  Tell({2, 3}, seconds(1));
  EXPECT_TRUE(own_.ready());
  EXPECT_EQ(ended_, 0);
  Tell({2, 3}, seconds(1));
  EXPECT_EQ(ended_, 1);
}

TEST_F(ToldRemovedTest, ByTheOnlyOtherMember_EndsAtOnce) {
  StartClusterOf(2);
  Tell({2}, seconds(1));
  EXPECT_EQ(ended_, 1);
}

// Members 2 and 3 still had the data of an earlier history, and were restored afterwards.
TEST_F(ToldRemovedTest, ByMembersThatNoLongerSaySo_GoesOn) {
  StartClusterOf(5);
  Tell({2, 3}, seconds(2));
  network_.active = {2, 3, 5};
  Tell({4}, seconds(10));
  EXPECT_EQ(ended_, 0);
}

// Member 2 may be a forced copy, while the others are only down.
TEST_F(ToldRemovedTest, ByOneMember_WhileTheOthersAreSilent_GoesOn) {
  StartClusterOf(5);
  Tell({2}, minutes(20));
  EXPECT_EQ(ended_, 0);
}

class IgnoredTables final : public MemberStore {
  void Put(ClusterTable, std::string_view, std::string_view) override {}
  void Delete(ClusterTable, std::string_view) override {}
};

using OtherClusterTest = ToldRemovedTest;

TEST_F(OtherClusterTest, SaidByTwoMembers_StopsThisOneOnlyIfBothSayItAtTheSameTime) {
  StartClusterOf(3);
  IgnoredTables tables;
  members_.SetVersion({3, 7, 0}, tables);
  const auto say = [this](uint64_t id, base::Nanos then) {
    background_->Post([this, id] { own_.OnClusterMismatch(id); });
    world_.RunFor(then);
  };
  say(2, minutes(1));
  say(3, seconds(1));
  EXPECT_EQ(failed_, 0);
  say(2, seconds(1));
  EXPECT_EQ(failed_, 1);
}

// Three of five were restored with another token, and member 2 is left over like this one.
TEST_F(OtherClusterTest, SaidWhileAnotherMemberIsConnected_StopsThisOneAtAMajorityOfTheVoters) {
  StartClusterOf(5);
  IgnoredTables tables;
  members_.SetVersion({3, 7, 0}, tables);
  network_.active = {2};
  for (const uint64_t id : {3, 4, 5}) {
    EXPECT_EQ(failed_, 0);
    background_->Post([this, id] { own_.OnClusterMismatch(id); });
    world_.RunFor(std::chrono::milliseconds(100));
  }
  EXPECT_EQ(failed_, 1);
}

using PublicationTest = ToldRemovedTest;

TEST_F(PublicationTest, ProposalsTimeOutAfterSeveralSnapshots_RetriesOneAtATime) {
  StartClusterOf(3);
  cluster_.state.leader = 2;
  cluster_.apply = [this](ApplyCallback done) {
    background_->PostAfter(seconds(7), [done = std::move(done)]() mutable {
      ApplyOutcome outcome;
      outcome.error = Error::kTimeout;
      std::move(done)(std::move(outcome));
    });
  };
  for (int second = 0; second < 80; ++second) {
    if (second < 5) own_.OnSnapshot();
    background_->Post([this] { own_.Publish(); });
    world_.RunFor(seconds(1));
  }
  EXPECT_EQ(cluster_.proposals.size(), 5u + 9u) << "one for each snapshot, then one every 8 s";
}

}  // namespace
}  // namespace kvd::server
