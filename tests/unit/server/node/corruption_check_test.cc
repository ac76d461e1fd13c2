#include "server/node/integrity/corruption_check.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "server/replica/alarms.h"
#include "server/replica/fence.h"
#include "sim_cluster.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class CorruptionCheckTest : public ::testing::Test {
 protected:
  CorruptionCheckTest() : cluster_(WithoutDigests()) {}

  static SimCluster::Options WithoutDigests() {
    SimCluster::Options options{.members = 3, .seed = 17};
    options.node.settings.digest_check_interval = base::Nanos(0);
    return options;
  }

  void SetUp() override {
    ASSERT_TRUE(cluster_.WaitForLeader());
    EXPECT_EQ(Put("k", "1"), Error::kOk);
    ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.Converged(); }));
  }

  Error Put(const std::string& key, const std::string& value) {
    auto put = cluster_.Put(*cluster_.Leader(), key, value);
    EXPECT_TRUE(cluster_.RunUntil([&] { return put->finished; }));
    return put->outcome.error;
  }

  // Writes a key past the log.
  void Change(size_t member, const std::string& value) {
    storage::Store& store = cluster_.node(member).store();
    storage::ApplyBatch batch = store.BeginApply();
    storage::PutArgs put;
    put.key = "changed";
    put.value = value;
    batch.Put(put);
    batch.Commit(store.applied());
  }

  std::vector<Alarm> Fences() {
    Node& node = cluster_.node(*cluster_.Leader());
    std::vector<Alarm> fences;
    for (const Member& member : node.cluster().View()->Members()) {
      if (IsFenced(node.lessor(), member.id)) fences.push_back({member.id, AlarmType::kCorrupt});
    }
    return fences;
  }
  const Alarms& alarms() { return cluster_.node(*cluster_.Leader()).alarms(); }

  SimCluster cluster_;
};

TEST_F(CorruptionCheckTest, OneMemberDiffers_IsFenced_AndTheOthersWrite) {
  const size_t bad = (*cluster_.Leader() + 1) % 3;
  for (size_t i = 0; i < 3; ++i) Change(i, i == bad ? "bad" : "good");
  ASSERT_TRUE(cluster_.RunUntil([&] { return !Fences().empty(); }));
  EXPECT_THAT(Fences(), ElementsAre(Alarm{cluster_.id(bad), AlarmType::kCorrupt}));
  EXPECT_THAT(alarms().List(AlarmType::kNone), IsEmpty());
  EXPECT_EQ(Put("k", "2"), Error::kOk);
}

TEST_F(CorruptionCheckTest, LeaderDiffers_IsFenced) {
  const size_t bad = *cluster_.Leader();
  for (size_t i = 0; i < 3; ++i) Change(i, i == bad ? "bad" : "good");
  ASSERT_TRUE(cluster_.RunUntil([&] { return !Fences().empty(); }));
  EXPECT_THAT(Fences(), ElementsAre(Alarm{cluster_.id(bad), AlarmType::kCorrupt}));
}

// The member is at an older revision than the others, and stays there as long as nobody writes.
TEST_F(CorruptionCheckTest, MemberThatLacksAWrite_IsFenced) {
  const size_t bad = (*cluster_.Leader() + 1) % 3;
  for (size_t i = 0; i < 3; ++i) {
    if (i != bad) Change(i, "good");
  }
  EXPECT_EQ(Put("k", "2"), Error::kOk);
  ASSERT_TRUE(cluster_.RunUntil([&] { return !Fences().empty(); }));
  EXPECT_THAT(Fences(), ElementsAre(Alarm{cluster_.id(bad), AlarmType::kCorrupt}));
}

// As in etcd: nobody knows which member is right.
TEST_F(CorruptionCheckTest, AllMembersDiffer_NoneWrites) {
  for (size_t i = 0; i < 3; ++i) Change(i, std::to_string(i));
  ASSERT_TRUE(cluster_.RunUntil([&] { return alarms().IsRaised(AlarmType::kCorrupt); }));
  EXPECT_THAT(alarms().List(AlarmType::kNone), ElementsAre(Alarm{0, AlarmType::kCorrupt}));
  EXPECT_EQ(Put("k", "2"), Error::kCorrupt);
}

// The third member may only be restarting, and would show which of the two is right.
TEST_F(CorruptionCheckTest, MissingMember_IsWaitedFor) {
  const size_t leader = *cluster_.Leader();
  const size_t bad = (leader + 1) % 3, away = (leader + 2) % 3;
  for (size_t i = 0; i < 3; ++i) Change(i, i == bad ? "bad" : "good");
  ASSERT_TRUE(cluster_.node(away).store().TryFlush());
  cluster_.Kill(away);
  cluster_.RunFor(std::chrono::seconds(20));
  EXPECT_FALSE(alarms().IsRaised(AlarmType::kCorrupt));
  EXPECT_EQ(Put("k", "2"), Error::kOk);
  cluster_.Restart(away);
  ASSERT_TRUE(cluster_.RunUntil([&] { return !Fences().empty(); }));
  EXPECT_THAT(Fences(), ElementsAre(Alarm{cluster_.id(bad), AlarmType::kCorrupt}));
}

}  // namespace
}  // namespace kvd::server
