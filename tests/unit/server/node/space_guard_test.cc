#include "server/node/space_guard.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "base/bytes.h"
#include "base/random.h"
#include "etcdserverpb/rpc.pb.h"
#include "fake_cluster_access.h"
#include "server/disk/member_disk.h"
#include "storage/engine/rocks_engine.h"
#include "storage/store.h"
#include "support/mem_file_system.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

constexpr uint64_t kMember = 5;
constexpr int64_t kQuota = 100'000;
constexpr uint64_t kReserve = 2'000'000;  // ReserveBytes of the disk below

// The log may have a volume of its own.
class TwoVolumes final : public base::MemFileSystem {
 public:
  absl::StatusOr<uint64_t> FreeBytes(const std::string& path) override {
    return path == "/log" && log_free ? *log_free : MemFileSystem::FreeBytes(path);
  }
  std::optional<uint64_t> log_free;
};

class SpaceGuardTest : public ::testing::Test {
 protected:
  SpaceGuardTest() {
    auto store = storage::Store::Open(storage::OpenModelEngine(storage::NewModelDisk()), *bulk_);
    EXPECT_TRUE(store.ok()) << store.status();
    store_ = *std::move(store);
    DiskOptions options;
    options.member_dir = "/";
    options.wal_dir = "/log";
    options.wal_segment_bytes = kReserve / 4;
    options.write_buffer_bytes = kReserve / 2;
    disk_ = std::make_unique<MemberDisk>(options, fs_, *background_);
    cluster_.state.leader = kMember;
    Start({.member_id = kMember, .quota_bytes = kQuota});
    world_.RunFor(std::chrono::seconds(2));
  }

  void Start(const SpaceGuard::Options& options) {
    guard_ = std::make_unique<SpaceGuard>(options, *store_, *disk_, alarms_, cluster_, *background_, *bulk_,
                                          [this] { ++flushes_; });
  }
  void Check() {
    background_->Post([this] { guard_->Check(); });
    world_.RunFor(std::chrono::milliseconds(1));
  }
  void Put(size_t bytes) {
    storage::ApplyBatch batch = store_->BeginApply();
    const std::string value(bytes, 'v');
    batch.Put({.key = "k", .value = value});
    batch.Commit({.index = ++index_, .term = 1});
  }
  void SetFreeBytes(uint64_t bytes) {
    fs_.SetCapacity(UINT64_MAX);
    const absl::StatusOr<uint64_t> free = fs_.FreeBytes("/");
    ASSERT_TRUE(free.ok()) << free.status();
    fs_.SetCapacity(UINT64_MAX - *free + bytes);
  }
  // The last proposal, which must be about the NOSPACE alarm of this member.
  etcdserverpb::AlarmRequest::AlarmAction LastAction() {
    etcdserverpb::AlarmRequest request;
    EXPECT_EQ(cluster_.proposals.back().field, RequestField::kAlarm);
    EXPECT_TRUE(request.ParseFromString(cluster_.proposals.back().request));
    EXPECT_EQ(request.memberid(), kMember);
    EXPECT_EQ(request.alarm(), etcdserverpb::NOSPACE);
    return request.action();
  }

  base::SimScheduler world_{1};
  TwoVolumes fs_;
  std::unique_ptr<base::Executor> background_ = world_.NewExecutor("background");
  std::unique_ptr<base::Executor> bulk_ = world_.NewExecutor("bulk");
  std::unique_ptr<storage::Store> store_;
  std::unique_ptr<MemberDisk> disk_;
  Alarms alarms_;
  FakeClusterAccess cluster_;
  std::unique_ptr<SpaceGuard> guard_;
  uint64_t index_ = 0;
  int flushes_ = 0;
};

TEST_F(SpaceGuardTest, DatabaseAboveItsQuota_RaisesTheAlarm_AtMostOnceASecond) {
  Check();
  EXPECT_FALSE(guard_->WouldExceed(1000));
  EXPECT_TRUE(guard_->WouldExceed(kQuota));
  EXPECT_TRUE(cluster_.proposals.empty());
  Put(2 * kQuota);
  Check();
  Check();
  ASSERT_EQ(cluster_.proposals.size(), 1u);
  EXPECT_EQ(LastAction(), etcdserverpb::AlarmRequest::ACTIVATE);
  EXPECT_TRUE(guard_->WouldExceed(0));
  world_.RunFor(std::chrono::seconds(1));
  Check();
  EXPECT_EQ(cluster_.proposals.size(), 2u);
}

TEST_F(SpaceGuardTest, FollowerThatCatchesUp_RaisesNoAlarm) {
  Put(2 * kQuota);
  cluster_.read = [](auto done) { done(Error::kTimeoutWaitAppliedIndex); };
  Check();
  EXPECT_TRUE(cluster_.proposals.empty());
}

TEST_F(SpaceGuardTest, SweepIsUnderWay_OnlyTheLeaderJudgesItsSize) {
  for (const raft::Role role : {raft::Role::kFollower, raft::Role::kLeader}) {
    cluster_.state.role = role;
    Put(2 * kQuota);
    Put(1);
    background_->Post([this] {
      storage::ApplyBatch batch = store_->BeginApply();
      batch.Compact(store_->current_revision());
      batch.Commit({.index = ++index_, .term = 1});
      guard_->Check();
    });
    world_.RunFor(std::chrono::seconds(1));
    EXPECT_EQ(guard_->WouldExceed(1), role == raft::Role::kLeader);
    EXPECT_EQ(cluster_.proposals.size(), role == raft::Role::kLeader ? 1u : 0u);
  }
}

TEST_F(SpaceGuardTest, DisarmedAlarm_ReturnsWithTheNextWrite) {
  Put(2 * kQuota);
  alarms_.Raise({kMember, AlarmType::kNoSpace});
  Check();
  alarms_.Clear({kMember, AlarmType::kNoSpace});
  Check();
  EXPECT_TRUE(cluster_.proposals.empty());
  EXPECT_TRUE(guard_->WouldExceed(0));
  Put(1);
  Check();
  ASSERT_EQ(cluster_.proposals.size(), 1u);
  EXPECT_EQ(LastAction(), etcdserverpb::AlarmRequest::ACTIVATE);
}

TEST_F(SpaceGuardTest, ReadReplicaAboveItsQuota_RefusesWithoutAnAlarm) {
  Start({.member_id = kMember, .quota_bytes = kQuota, .raises_alarm = false});
  Put(2 * kQuota);
  Check();
  guard_->RaiseAlarm();
  EXPECT_TRUE(guard_->WouldExceed(0));
  EXPECT_TRUE(cluster_.proposals.empty());
}

TEST_F(SpaceGuardTest, StartFindsAlarmsWithoutACause_EndsThemBeforeItServes) {
  Start({.member_id = kMember, .is_member = [](uint64_t id) { return id <= kMember + 1; }});
  for (const uint64_t id : {kMember, kMember + 1, kMember + 2}) alarms_.Raise({id, AlarmType::kNoSpace});
  std::vector<ApplyCallback> waiting;
  cluster_.apply = [&](ApplyCallback done) { waiting.push_back(std::move(done)); };
  bool serves = false;
  guard_->OnCaughtUp([&] { serves = true; });
  ASSERT_EQ(waiting.size(), 2u) << "another member may be above its quota";
  for (ApplyCallback& done : waiting) {
    EXPECT_FALSE(serves);
    done(ApplyOutcome());
  }
  EXPECT_TRUE(serves);
}

TEST_F(SpaceGuardTest, AlarmsOfAClient_StayUntilTheirMemberIsRemoved) {
  bool is_removed = false;
  Start({.member_id = kMember,
         .is_member = [](uint64_t id) { return id == kMember; },
         .is_removed = [&](uint64_t) { return is_removed; }});
  guard_->OnCaughtUp([] {});
  for (const uint64_t id : {kMember, kMember + 1}) alarms_.Raise({id, AlarmType::kNoSpace});
  Check();
  EXPECT_TRUE(cluster_.proposals.empty());
  is_removed = true;
  Check();
  EXPECT_EQ(cluster_.proposals.size(), 1u);
}

TEST_F(SpaceGuardTest, DatabaseBelowItsQuota_ClearsOnlyTheAlarmOfThisMember) {
  alarms_.Raise({kMember + 1, AlarmType::kNoSpace});
  Check();
  EXPECT_TRUE(cluster_.proposals.empty());
  alarms_.Raise({kMember, AlarmType::kNoSpace});
  Check();
  ASSERT_EQ(cluster_.proposals.size(), 1u);
  EXPECT_EQ(LastAction(), etcdserverpb::AlarmRequest::DEACTIVATE);

  cluster_.proposals.clear();
  Start({.member_id = kMember, .quota_bytes = kQuota, .clears_alarm = false});
  Check();
  EXPECT_TRUE(cluster_.proposals.empty());
}

// Other members may have room, so this one refuses writes itself and raises no alarm.
TEST_F(SpaceGuardTest, NearlyFullDisk_RefusesWithoutAnAlarm) {
  Check();
  EXPECT_FALSE(guard_->disk_nearly_full());
  SetFreeBytes(kReserve / 2);
  Check();
  EXPECT_TRUE(guard_->disk_nearly_full());
  EXPECT_TRUE(guard_->WouldExceed(0));
  guard_->RaiseAlarm();
  EXPECT_TRUE(cluster_.proposals.empty());
  SetFreeBytes(10 * kReserve);
  Check();
  EXPECT_FALSE(guard_->disk_nearly_full());
  EXPECT_FALSE(guard_->WouldExceed(0));
}

// The flush lets the log be cut, even if its volume has no room at all.
TEST_F(SpaceGuardTest, NearlyFullVolumeOfTheLog_RefusesAndFlushes) {
  Check();
  EXPECT_FALSE(guard_->disk_nearly_full());
  EXPECT_EQ(flushes_, 0);
  fs_.log_free = 0;
  Check();
  EXPECT_TRUE(guard_->disk_nearly_full());
  EXPECT_EQ(flushes_, 1);
  fs_.log_free = 10 * kReserve;
  Check();
  EXPECT_FALSE(guard_->disk_nearly_full());
}

class EarlyFlushTest : public SpaceGuardTest {
 protected:
  void SetUp() override {
    ASSERT_NE(::mkdtemp(path_.data()), nullptr);
    store_ = storage::Store::Open(storage::OpenRocksEngine(path_, {}).value(), *bulk_).value();
    Start({.member_id = kMember});
  }
  void TearDown() override {
    store_.reset();
    std::filesystem::remove_all(path_);
  }
  void Write(int half_seconds, size_t bytes) {
    for (int i = 0; i < half_seconds; ++i) {
      Put(bytes);
      Check();
      world_.RunFor(std::chrono::milliseconds(500));
    }
  }
  // Flushes 56 MiB of values that do not compress, as the entry 1.
  void Fill(size_t value_bytes) {
    base::Random random(1);
    storage::ApplyBatch batch = store_->BeginApply();
    for (size_t i = 0; i < (56 << 20) / value_bytes; ++i) {
      std::string value;
      while (value.size() < value_bytes) base::AppendBigEndian64(value, random.Next());
      batch.Put({.key = "k", .value = value});
    }
    batch.Commit({.index = ++index_, .term = 1});
    store_->Flush();
  }

  // An early flush ends on RocksDB's thread, in real time. Returns the persisted index once it is above `index`.
  uint64_t AwaitFlushAfter(uint64_t index) {
    for (int i = 0; i < 6000 && store_->PersistedApplied().index <= index; ++i)
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    return store_->PersistedApplied().index;
  }

  std::string path_ = ::testing::TempDir() + "kvd-space-XXXXXX";
};

TEST_F(EarlyFlushTest, Memtable_IsFlushedAtASizeThatFollowsTheLoad) {
  Write(3, 1000);
  EXPECT_EQ(store_->PersistedApplied().index, 0u) << "too little to flush";
  Write(1, 18 << 20);
  EXPECT_EQ(store_->PersistedApplied().index, 0u) << "less than a second of heavy writes";
  Write(3, 1000);
  EXPECT_EQ(AwaitFlushAfter(0), 5u) << "the writes have become slow";
  Write(10, 1 << 20);
  EXPECT_GT(AwaitFlushAfter(5), 7u) << "moderate writes";
  EXPECT_LT(store_->unflushed_bytes(), 8u << 20);
}

TEST_F(EarlyFlushTest, DatabaseOfSmallValues_HasALargerMemtable) {
  Fill(4 << 10);
  Write(16, 1 << 20);
  const uint64_t too_early = index_;
  Write(6, 1 << 20);
  EXPECT_GT(AwaitFlushAfter(1), too_early);
}

TEST_F(EarlyFlushTest, DatabaseOfLargeValues_KeepsASmallMemtable) {
  Fill(64 << 10);
  Write(10, 1 << 20);
  EXPECT_GT(AwaitFlushAfter(1), 1u);
}

}  // namespace
}  // namespace kvd::server
