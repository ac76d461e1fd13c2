// The comparison of digests and the fence, in simulated clusters.
#include "server/node/integrity/digest_check.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/node/peers/peer_paths.h"
#include "server/replica/batch_tables.h"
#include "server/replica/fence.h"
#include "sim_cluster.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class DigestCheckTest : public ::testing::Test {
 protected:
  // With the comparisons that a member makes by default.
  static SimCluster::Options Defaults(size_t members) {
    SimCluster::Options options{.members = members, .spare = 1, .seed = 17};
    options.node.settings.corrupt_check_time = base::Nanos(0);
    options.node.compact_hash_check_interval = base::Nanos(0);
    options.node.settings.digest_check_interval = NodeOptions().settings.digest_check_interval;
    return options;
  }
  void Start(const SimCluster::Options& options) {
    cluster_ = std::make_unique<SimCluster>(options);
    ASSERT_TRUE(cluster_->WaitForLeader());
    cluster_->RunFor(seconds(5));
    ASSERT_TRUE(cluster_->RunUntil([&] { return cluster_->Converged(); }));
    leader_ = cluster_->Leader().value_or(0);
    follower_ = (leader_ + 1) % options.members;
  }

  // Changes the state of a member past the log.
  void Change(size_t member, const std::function<void(storage::ApplyBatch&)>& change) {
    storage::Store& store = cluster_->node(member).store();
    storage::ApplyBatch batch = store.BeginApply();
    change(batch);
    batch.Commit(store.applied());
    store.Flush();
  }
  void ChangeKey(size_t bad) {
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (cluster_->alive(i)) {
        Change(i, [&](storage::ApplyBatch& batch) {
          batch.Put({.key = "x", .value = i == bad ? "bad" : "good"});
        });
      }
    }
  }
  void Restart(size_t member) {
    cluster_->Kill(member);
    cluster_->Restart(member);
  }
  void Forge(size_t member) {
    const auto grant =
        cluster_->Propose(leader_, RequestField::kLeaseGrant, FenceGrantRequest(cluster_->id(member)));
    ASSERT_TRUE(cluster_->RunUntil([&] { return grant->finished; }));
    ASSERT_THAT(Fenced(), ElementsAre(member));
  }
  // Writes all the time, so that the members never rest at one index.
  void RunWithLoad(base::Nanos time) {
    constexpr base::Nanos kPause = std::chrono::milliseconds(20);
    for (int64_t i = 0; i < time / kPause; ++i) {
      for (int64_t k = 0; k < 3; ++k)
        cluster_->Put(leader_, "k" + std::to_string((i + k) % 7), std::to_string(i));
      cluster_->RunFor(kPause);
    }
  }

  // Stops a member, and writes until it needs a snapshot.
  size_t LeaveBehind() {
    const size_t behind = (leader_ + 2) % cluster_->node(leader_).cluster().View()->members.size();
    cluster_->Kill(behind);
    RunWithLoad(seconds(20));
    cluster_->RunFor(seconds(5));
    return behind;
  }

  // The members that have a fence, as a correct member sees it.
  std::vector<size_t> Fenced(std::optional<size_t> seen_by = std::nullopt) {
    std::vector<size_t> fenced;
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (IsFenced(cluster_->node(seen_by.value_or(leader_)).lessor(), cluster_->id(i))) fenced.push_back(i);
    }
    return fenced;
  }
  DigestCheck::Stats Stats(size_t member) { return cluster_->node(member).integrity().stats(); }

  std::unique_ptr<SimCluster> cluster_;
  size_t leader_ = 0;
  size_t follower_ = 0;
};

TEST_F(DigestCheckTest, CorrectMembers_AreCompared_UnderLoadAndWhileOneLags) {
  Start(Defaults(3));
  cluster_->SetApplyLatency(follower_, {.max = std::chrono::milliseconds(900)});
  RunWithLoad(seconds(4));
  const uint64_t before = Stats(follower_).comparisons;
  RunWithLoad(seconds(8));
  EXPECT_GE(Stats(follower_).comparisons, before + 4);
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_EQ(Stats(i).compared_peers, 2u);
    EXPECT_EQ(Stats(i).differences, 0u);
    EXPECT_EQ(Stats(i).full_comparisons, 0u);
    EXPECT_NE(Stats(i).last_success, base::Nanos(0));
  }
}

TEST_F(DigestCheckTest, LeaderDiffers_InAnIdleCluster_IsFenced) {
  Start(Defaults(3));
  ChangeKey(leader_);
  ASSERT_TRUE(cluster_->RunUntil([&] { return !Fenced(follower_).empty(); }, seconds(10)));
  EXPECT_THAT(Fenced(follower_), ElementsAre(leader_));
}

TEST_F(DigestCheckTest, FollowerDiffers_UnderLoad_IsFenced) {
  Start(Defaults(3));
  ChangeKey(follower_);
  RunWithLoad(seconds(5));
  EXPECT_THAT(Fenced(), ElementsAre(follower_));
  EXPECT_FALSE(cluster_->node(leader_).alarms().IsRaised(AlarmType::kCorrupt));
}

TEST_F(DigestCheckTest, LearnerDiffers_IsFenced) {
  Start(Defaults(2));
  cluster_->RunFor(seconds(6));
  std::optional<Error> added;
  cluster_->node(leader_).members().Add(cluster_->Joining(2, true),
                                        [&](Error error, const std::vector<Member>&) { added = error; });
  ASSERT_TRUE(cluster_->RunUntil([&] { return added.has_value(); }));
  ASSERT_TRUE(cluster_->BootJoined(2, cluster_->node(leader_).cluster().View()->Members()).ok());
  cluster_->RunFor(seconds(10));
  ASSERT_EQ(Stats(2).compared_peers, 2u);
  ASSERT_EQ(Stats(2).differences, 0u);
  ChangeKey(2);
  ASSERT_TRUE(cluster_->RunUntil([&] { return !Fenced().empty(); }, seconds(10)));
  EXPECT_THAT(Fenced(), ElementsAre(2));
}

TEST_F(DigestCheckTest, TableDiffersAtTheStart_MemberIsFenced) {
  const std::vector<std::function<void(storage::ApplyBatch&)>> changes = {
      [](storage::ApplyBatch& batch) {
        batch.PutTable(storage::Table::kLease, EncodeLeaseKey(5),
                       EncodeLeaseRecord({.id = 5, .ttl_s = 1000}));
      },
      [](storage::ApplyBatch& batch) { batch.PutTable(storage::Table::kAuthUsers, "ann", ""); },
      [](storage::ApplyBatch& batch) { batch.PutTable(storage::Table::kAuthRoles, "readers", ""); },
      [this](storage::ApplyBatch& batch) {
        // The start would end the alarm of an unknown member.
        batch.PutTable(storage::Table::kAlarm, Alarms::Encode({cluster_->id(leader_), AlarmType::kNoSpace}),
                       "");
      }};
  for (const auto& change : changes) {
    Start(Defaults(3));
    Change(follower_, change);
    Restart(follower_);
    ASSERT_TRUE(cluster_->RunUntil([&] { return !Fenced().empty(); }, seconds(10)));
    EXPECT_THAT(Fenced(), ElementsAre(follower_));
  }
}

TEST_F(DigestCheckTest, TwoMembersDiffer_NobodyIsFenced_AndBothReportIt) {
  Start(Defaults(2));
  ChangeKey(follower_);
  cluster_->RunFor(seconds(60));
  EXPECT_THAT(Fenced(), IsEmpty());
  EXPECT_FALSE(cluster_->node(leader_).alarms().IsRaised(AlarmType::kCorrupt));
  for (size_t i = 0; i < 2; ++i) {
    EXPECT_TRUE(Stats(i).disputed);
    EXPECT_EQ(Stats(i).differing_peers, 1u);
    EXPECT_LE(Stats(i).full_comparisons, 6u);
  }
}

TEST_F(DigestCheckTest, FollowerDiffers_AndStops_TheSnapshotIsSent) {
  Start(Defaults(3));
  const size_t behind = LeaveBehind();
  ChangeKey(follower_);
  cluster_->Restart(behind);
  cluster_->RunFor(seconds(20));
  cluster_->Kill(follower_);
  EXPECT_TRUE(cluster_->RunUntil([&] { return cluster_->snapshots_received(behind) > 0; }, seconds(75)));
}

TEST_F(DigestCheckTest, MembersDiffer_AndTheQuorumNeedsTheReceiver_TheSnapshotIsSent) {
  Start(Defaults(5));
  const size_t also_behind = (leader_ + 3) % 5;
  cluster_->Kill(also_behind);
  const size_t behind = LeaveBehind();
  ChangeKey(follower_);
  cluster_->Kill((leader_ + 4) % 5);
  cluster_->Restart(behind);
  cluster_->Restart(also_behind);
  cluster_->RunFor(seconds(20));
  EXPECT_GT(cluster_->snapshots_received(behind) + cluster_->snapshots_received(also_behind), 0);
}

TEST_F(DigestCheckTest, MissingMember_DecidesWhenItReturns) {
  Start(Defaults(3));
  const size_t away = (leader_ + 2) % 3;
  ChangeKey(follower_);
  cluster_->Kill(away);
  cluster_->RunFor(seconds(60));
  EXPECT_THAT(Fenced(), IsEmpty());
  EXPECT_TRUE(Stats(leader_).disputed);
  EXPECT_EQ(Stats(leader_).missed_peers, 1u);
  cluster_->Restart(away);
  ASSERT_TRUE(cluster_->RunUntil([&] { return !Fenced().empty() && !Stats(leader_).disputed; }, seconds(10)));
  EXPECT_THAT(Fenced(), ElementsAre(follower_));
}

// A client of an etcd member can grant the lease that fences a member.
TEST_F(DigestCheckTest, ForgedFence_IsRevoked_AfterEitherKindOfComparison) {
  for (const bool digests : {true, false}) {
    SimCluster::Options options = Defaults(3);
    if (!digests) {
      options.node.settings.digest_check_interval = base::Nanos(0);
      options.node.settings.corrupt_check_time = std::chrono::hours(1);
    }
    Start(options);
    Forge(follower_);
    EXPECT_TRUE(cluster_->RunUntil([&] { return Fenced().empty(); }, seconds(5))) << digests;
    ChangeKey(follower_);
    Forge(follower_);
    cluster_->RunFor(seconds(5));
    EXPECT_THAT(Fenced(), ElementsAre(follower_)) << digests;
  }
}

TEST_F(DigestCheckTest, FenceOfARemovedMember_IsRevoked_AlsoWithoutComparisons) {
  SimCluster::Options options = Defaults(3);
  options.node.settings.digest_check_interval = base::Nanos(0);
  Start(options);
  Forge(follower_);
  cluster_->RunFor(seconds(6));
  EXPECT_THAT(Fenced(), ElementsAre(follower_));
  cluster_->node(leader_).members().Remove(cluster_->id(follower_), [](Error, const std::vector<Member>&) {});
  EXPECT_TRUE(cluster_->RunUntil([&] { return Fenced().empty(); }));
}

TEST_F(DigestCheckTest, RequestOfAnotherVersion_GetsNoDigests) {
  Start(Defaults(1));
  const auto ask = [this](const std::string& body) {
    PeerAnswer response;
    cluster_->node(0).OnRequest({"GET", std::string(peer_path::kDigest), body},
                                [&response](PeerAnswer given) { response = std::move(given); });
    return response;
  };
  EXPECT_EQ(ask(EncodeDigestRequest({.version = kDigestVersion + 1})).status, kDigestUnsupported);
  EXPECT_EQ(ask(EncodeDigestRequest({.mark = 1})).status, kDigestNoMark);
  EXPECT_EQ(ask("").status, 400);
  EXPECT_EQ(ask("\xff").status, 400);
  const std::string body = ask(EncodeDigestRequest({})).body;
  const uint64_t cluster_id = cluster_->node(0).cluster_id();
  EXPECT_TRUE(DecodeDigestResponse(body, cluster_id, cluster_->id(0)).has_value());
  EXPECT_FALSE(DecodeDigestResponse(body, cluster_id + 1, cluster_->id(0)).has_value());
  EXPECT_FALSE(DecodeDigestResponse(body, cluster_id, cluster_->id(0) + 1).has_value());
  EXPECT_FALSE(DecodeDigestResponse(body + "\x08\x02", cluster_id, cluster_->id(0)).has_value());
  EXPECT_FALSE(
      DecodeDigestResponse(body.substr(0, body.size() - 1), cluster_id, cluster_->id(0)).has_value());
}

TEST(StandingOfTest, OnlyAMajorityOfVoters_SinglesAMemberOut) {
  // A letter is the data of a voter, a capital letter those of a learner, and '?' a voter without a digest.
  const auto first_of = [](const std::string& cluster) {
    std::vector<ComparedMember> members;
    for (const char data : cluster) {
      members.push_back({members.size(), data < 'A' || data > 'Z'});
      if (data != '?') members.back().digest = StateDigest{1, {static_cast<uint64_t>(data | 0x20)}};
    }
    return AgreementOf(0, members);
  };
  for (const char* cluster : {"a", "aab", "aa?", "aB", "aaabb"})
    EXPECT_EQ(first_of(cluster), Agreement::kAgrees) << cluster;
  for (const char* cluster : {"abb", "Ab", "Abb", "aabbb", "AbB"})
    EXPECT_EQ(first_of(cluster), Agreement::kMinority) << cluster;
  for (const char* cluster : {"ab", "abB", "ab?", "abc", "aabb", "abb??"}) {
    EXPECT_EQ(first_of(cluster), Agreement::kDisputed) << cluster;
  }
  for (const char* cluster : {"a??", "?aa", "aA?"})
    EXPECT_EQ(first_of(cluster), Agreement::kUnknown) << cluster;
}

}  // namespace
}  // namespace kvd::server
