#include "server/replica/raft_driver.h"

#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <utility>
#include <vector>

#include "server/replica/log_writer.h"
#include "server/replica/proposal_table.h"
#include "support/mem_file_system.h"
#include "support/sim_executor.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr raft::NodeId kMembers = 3;
constexpr char kDir[] = "/wal";

// A member without a state machine, and its connection to the others.
class DriverMember final : public RaftTransport, public CommitSink {
 public:
  DriverMember(raft::NodeId id, base::SimScheduler& scheduler,
               std::vector<std::unique_ptr<DriverMember>>& all,
               const RaftDriver::Options& options = RaftDriver::Options(), raft::NodeId voters = kMembers)
      : all_(all),
        consensus_(scheduler.NewExecutor("consensus")),
        log_(scheduler.NewExecutor("log")),
        network_(scheduler.NewExecutor("network")) {
    auto wal = wal::Wal::Create(fs_, kDir, "metadata", {.segment_bytes = 20'000, .max_segments = 1});
    EXPECT_TRUE(wal.ok()) << wal.status();
    wal_ = *std::move(wal);
    writer_ = std::make_unique<LogWriter>(
        *wal_, raft::HardState(), *log_, *this,
        LogWriter::Callbacks{
            .on_persisted = [this](const raft::Persisted& ack) { driver_->OnPersisted(ack); },
            .on_failure = [](const absl::Status& status) { ADD_FAILURE() << status; }});
    raft::Config config;
    config.id = id;
    config.max_uncommitted_bytes = 1'000'000;
    for (raft::NodeId voter = 1; voter <= voters; ++voter) config.conf_state.voters.push_back(voter);
    auto memory_log = std::make_unique<raft::MemoryLog>();
    memory_log_ = memory_log.get();
    driver_ = std::make_unique<RaftDriver>(
        config, std::move(memory_log), id,
        RaftDriver::Parts{*consensus_, *log_, *writer_, /*transport=*/*this, /*sink=*/*this, proposals_},
        options, [this](const RaftDriver::State& state) { states_.push_back(state); });
    driver_->Start();
  }

  RaftDriver& driver() { return *driver_; }
  size_t log_files() { return fs_.List(kDir)->size(); }
  uint64_t log_bytes() const { return memory_log_->bytes(); }
  // Messages with a commit index that RaftDriver::commit() did not show yet.
  int told_too_early() const { return told_too_early_; }
  // The highest commit index that it has sent.
  raft::Index told() const { return told_; }
  // Every change of state that the driver reported.
  const std::vector<RaftDriver::State>& states() const { return states_; }

  void Isolate(bool cut) { cut_ = cut; }
  // The snapshots that it sent. Each arrives after `snapshot_time`.
  int snapshots() const { return snapshots_; }
  base::Nanos snapshot_time{0};
  base::Nanos delay{0};   // of each message that it sends
  int read_requests = 0;  // that it has sent
  // The configuration changes among its committed entries.
  int changes() const { return changes_; }
  void PauseApply(bool pause) {
    apply_paused_ = pause;
    if (!pause) driver_->OnApplied(committed_);
  }

  // RaftTransport
  void Send(std::vector<raft::Message> messages) override {
    for (raft::Message& message : messages) {
      read_requests += message.type == raft::MessageType::kReadIndex ? 1 : 0;
      if (cut_ || all_[message.to - 1]->cut_) continue;
      if (message.type == raft::MessageType::kSnap) {
        SendSnapshot(std::move(message));
        continue;
      }
      if (message.commit > driver_->commit()) ++told_too_early_;
      told_ = std::max(told_, message.commit);
      DriverMember& to = *all_[message.to - 1];
      to.network_->PostAfter(delay, [&to, message = std::move(message)]() mutable {
        std::vector<raft::Message> one;
        one.push_back(std::move(message));
        to.driver_->Step(std::move(one));
      });
    }
  }
  std::optional<base::Nanos> ActiveSince(raft::NodeId id) const override {
    return all_[id - 1]->cut_ ? std::nullopt : std::optional(base::Nanos(1));
  }
  // CommitSink
  void OnCommitted(std::vector<raft::Entry> entries) override {
    if (entries.back().index > driver_->commit()) ++told_too_early_;
    for (const raft::Entry& entry : entries) changes_ += entry.type == raft::EntryType::kNormal ? 0 : 1;
    committed_ = entries.back().index;
    if (apply_paused_) return;
    driver_->OnApplied(committed_);
    driver_->SetSnapshotPoint({entries.back().index, entries.back().term, {.voters = {1, 2, 3}}});
    if (committed_ % 100 == 0) writer_->Checkpoint({committed_, entries.back().term, {}});
  }
  void OnSnapshot(std::shared_ptr<const raft::Snapshot>) override {}

 private:
  void SendSnapshot(raft::Message message) {
    ++snapshots_;
    DriverMember& to = *all_[message.to - 1];
    to.network_->PostAfter(snapshot_time, [this, &to, message = std::move(message)]() mutable {
      std::vector<raft::Message> one;
      one.push_back(message);
      to.driver_->Step(std::move(one));
      driver_->ReportSnapshot(message.to, true);
    });
  }

  std::vector<std::unique_ptr<DriverMember>>& all_;
  base::MemFileSystem fs_;
  std::unique_ptr<base::Executor> consensus_, log_, network_;
  std::unique_ptr<wal::Wal> wal_;
  ProposalTable proposals_{std::chrono::seconds(7)};
  std::vector<RaftDriver::State> states_;
  std::unique_ptr<LogWriter> writer_;
  std::unique_ptr<RaftDriver> driver_;
  const raft::MemoryLog* memory_log_ = nullptr;  // owned by driver_
  int told_too_early_ = 0;
  raft::Index told_ = 0;
  bool cut_ = false;
  int snapshots_ = 0;
  int changes_ = 0;
  raft::Index committed_ = 0;
  bool apply_paused_ = false;
};

// A follower that knows a commit index may ask the leader for state at that index, such as the keys of a
// lease. The leader waits for its own commit() before it answers, so that must not be lower.
TEST(RaftDriverTest, CommitIndex_IsPublishedBeforeItIsSent) {
  base::SimScheduler scheduler(7);
  std::vector<std::unique_ptr<DriverMember>> members;
  for (raft::NodeId id = 1; id <= kMembers; ++id) {
    members.push_back(std::make_unique<DriverMember>(id, scheduler, members));
  }
  members[0]->driver().Campaign();
  scheduler.RunFor(std::chrono::seconds(1));
  ASSERT_TRUE(members[0]->driver().is_leader());
  ASSERT_FALSE(members[0]->states().empty());
  EXPECT_EQ(members[0]->states().back().role, raft::Role::kLeader);
  EXPECT_EQ(members[1]->states().back().leader, 1u);
  for (int i = 0; i < 20; ++i) {
    members[0]->driver().Propose({.data = base::SharedBytes(std::string("entry"))});
    scheduler.RunFor(std::chrono::milliseconds(100));
  }
  EXPECT_GT(members[0]->told(), 20u);
  for (const auto& member : members) EXPECT_EQ(member->told_too_early(), 0);
}

// The leader sends a commit index by itself, not with the next entries or the next heartbeat.
TEST(RaftDriverTest, CommitIndex_IsSentToFollowersAtOnce) {
  base::SimScheduler scheduler(11);
  std::vector<std::unique_ptr<DriverMember>> members;
  for (raft::NodeId id = 1; id <= kMembers; ++id) {
    members.push_back(std::make_unique<DriverMember>(id, scheduler, members));
  }
  members[0]->driver().Campaign();
  scheduler.RunFor(std::chrono::seconds(1));
  ASSERT_TRUE(members[0]->driver().is_leader());
  for (int i = 0; i < 20; ++i) {
    members[0]->driver().Propose({.data = base::SharedBytes(std::string("entry"))});
    scheduler.RunFor(std::chrono::milliseconds(1));
    for (const auto& member : members) {
      EXPECT_EQ(member->driver().commit(), members[0]->driver().state().last_index);
    }
  }
}

// Member 1 leads. The times are simulated.
class DistantMembers {
 public:
  DistantMembers(raft::NodeId voters, base::Nanos round_trip) {
    for (raft::NodeId id = 1; id <= voters; ++id)
      members_.push_back(
          std::make_unique<DriverMember>(id, scheduler_, members_, RaftDriver::Options(), voters));
    members_[0]->driver().Campaign();
    scheduler_.RunFor(std::chrono::seconds(1));
    for (const auto& member : members_) member->delay = round_trip / 2;
  }
  DriverMember& operator[](size_t i) { return *members_[i]; }

  // Each read begins together with a write. Returns the longest time in milliseconds.
  int64_t SlowestRead(size_t at, int reads, base::Nanos gap) {
    base::Nanos slowest{0};
    int served = 0;
    RaftDriver& driver = members_[at]->driver();
    for (int i = 0; i < reads; ++i) {
      members_[0]->driver().Propose({.data = base::SharedBytes(std::string("entry"))});
      driver.ReadIndex([&, start = scheduler_.clock().Monotonic(), known = members_[0]->driver().commit()](
                           Error error, raft::Index index) {
        EXPECT_EQ(error, Error::kOk);
        EXPECT_GE(index, known);
        EXPECT_GE(driver.commit(), index);
        slowest = std::max(slowest, scheduler_.clock().Monotonic() - start);
        ++served;
      });
      scheduler_.RunFor(gap);
    }
    scheduler_.RunFor(std::chrono::seconds(10));
    EXPECT_EQ(served, reads);
    return slowest / std::chrono::milliseconds(1);
  }

 private:
  base::SimScheduler scheduler_{13};
  std::vector<std::unique_ptr<DriverMember>> members_;
};

TEST(RaftDriverTest, Reads_AtADistance_TakeOneRoundTrip_TwoAtAFollowerOfFive) {
  for (const raft::NodeId voters : {3, 5}) {
    DistantMembers members(voters, std::chrono::milliseconds(40));
    for (const auto& [reads, gap_us] :
         {std::pair(1, 1), std::pair(2, 100), std::pair(50, 5000), std::pair(400, 300)}) {
      EXPECT_LE(members.SlowestRead(0, reads, std::chrono::microseconds(gap_us)), 42);
      EXPECT_LE(members.SlowestRead(1, reads, std::chrono::microseconds(gap_us)), voters == 3 ? 42 : 82);
    }
  }
}

TEST(RaftDriverTest, Reads_OnAFastNetwork_ShareTheirRounds) {
  DistantMembers members(3, std::chrono::microseconds(400));
  members.SlowestRead(1, 400, std::chrono::microseconds(10));
  EXPECT_LE(members[1].read_requests, 12);
}

TEST(RaftDriverTest, Reads_ResponseTakesLongerThanTheRetry_AreServed) {
  DistantMembers members(3, std::chrono::milliseconds(800));
  EXPECT_LE(members.SlowestRead(1, 1, base::Nanos(1)), 802);
}

TEST(RaftDriverTest, EntriesForCatchingUp_AreKeptOnlyIfThereAreOtherMembers) {
  RaftDriver::Options options;
  options.max_log_bytes = 1'000'000;
  for (raft::NodeId voters : {1, 3}) {
    base::SimScheduler scheduler(12);
    std::vector<std::unique_ptr<DriverMember>> members;
    for (raft::NodeId id = 1; id <= voters; ++id) {
      members.push_back(std::make_unique<DriverMember>(id, scheduler, members, options, voters));
    }
    members[0]->driver().Campaign();
    scheduler.RunFor(std::chrono::seconds(1));
    for (int i = 0; i < 80; ++i) {
      members[0]->driver().Propose({.data = base::SharedBytes(std::string(10'000, 'x'))});
      scheduler.RunFor(std::chrono::milliseconds(1));
    }
    ASSERT_GT(members[0]->driver().commit(), 80u);
    if (voters == 1) {
      EXPECT_LT(members[0]->log_bytes(), 200'000u);
    } else {
      for (const auto& member : members) EXPECT_GE(member->log_bytes(), 800'000u);
    }
  }
}

class SnapshotUnderLoad : public ::testing::Test {
 protected:
  void Start(const RaftDriver::Options& options) {
    for (raft::NodeId id = 1; id <= kMembers; ++id) {
      members_.push_back(std::make_unique<DriverMember>(id, scheduler_, members_, options));
    }
    leader().driver().Campaign();
    scheduler_.RunFor(std::chrono::seconds(1));
    ASSERT_TRUE(leader().driver().is_leader());
  }
  DriverMember& leader() { return *members_[0]; }
  DriverMember& follower() { return *members_[2]; }
  // 1,000 entries a second.
  void Write(int entries) {
    for (int i = 0; i < entries; ++i) {
      leader().driver().Propose({.data = base::SharedBytes(std::string(100, 'x'))});
      scheduler_.RunFor(std::chrono::milliseconds(1));
    }
  }

  base::SimScheduler scheduler_{13};
  std::vector<std::unique_ptr<DriverMember>> members_;
};

// While a follower takes a snapshot, the leader applies many times more entries than it usually keeps.
TEST_F(SnapshotUnderLoad, FollowerCatchesUpWithOneSnapshot) {
  RaftDriver::Options options;
  options.catch_up_entries = 50;
  options.trim_every = 10;
  options.catch_up_time = std::chrono::seconds(2);
  options.max_log_bytes = 100'000;
  Start(options);
  follower().Isolate(true);
  Write(5000);
  leader().snapshot_time = std::chrono::seconds(3);
  follower().Isolate(false);
  Write(6000);
  EXPECT_EQ(leader().snapshots(), 1);
  EXPECT_GE(follower().driver().commit() + 100, leader().driver().commit());
}

TEST_F(SnapshotUnderLoad, NoCatchUpTime_FollowerStillNeedsOneSnapshot) {
  Start({.catch_up_entries = 50, .catch_up_time = base::Nanos(0), .trim_every = 10});
  follower().Isolate(true);
  Write(1000);
  leader().snapshot_time = std::chrono::seconds(3);
  follower().Isolate(false);
  Write(8000);
  EXPECT_EQ(leader().snapshots(), 1);
  EXPECT_GE(follower().driver().commit() + 100, leader().driver().commit());
  EXPECT_LT(leader().log_bytes(), 30'000u) << "the log is short again";
}

// A follower that returns within catch_up_time gets its entries from the log.
TEST_F(SnapshotUnderLoad, FollowerThatReturnsSoon_NeedsNoSnapshot) {
  RaftDriver::Options options;
  options.catch_up_entries = 50;
  options.trim_every = 10;
  Start(options);
  follower().Isolate(true);
  Write(5000);
  follower().Isolate(false);
  Write(2000);
  EXPECT_EQ(leader().snapshots(), 0);
  EXPECT_GE(follower().driver().commit() + 100, leader().driver().commit());
}

// So does one that is away right after the election, before the leader's first tick.
TEST_F(SnapshotUnderLoad, FollowerOfANewLeader_NeedsNoSnapshot) {
  RaftDriver::Options options;
  options.catch_up_entries = 50;
  options.trim_every = 10;
  options.tick = std::chrono::seconds(5);
  Start(options);
  follower().Isolate(true);
  Write(500);
  follower().Isolate(false);
  scheduler_.RunFor(2 * options.tick);
  EXPECT_EQ(leader().snapshots(), 0);
  EXPECT_EQ(follower().driver().commit(), leader().driver().commit());
}

TEST_F(SnapshotUnderLoad, MoreThanMemoryHolds_ComesFromTheDiskOfAnyLeader) {
  Start({.catch_up_entries = 50, .max_log_bytes = 100'000, .trim_every = 10});
  for (const raft::NodeId id : {1, 2}) {
    DriverMember& sender = *members_[id - 1];
    follower().Isolate(true);
    Write(5000);
    EXPECT_LT(sender.log_bytes(), 120'000u);
    EXPECT_GT(sender.log_files(), 30u);
    leader().driver().TransferLeadership(id, [](raft::TransferResult) {});
    Write(100);
    ASSERT_TRUE(sender.driver().is_leader());
    follower().Isolate(false);
    scheduler_.RunFor(std::chrono::seconds(10));
    EXPECT_EQ(sender.snapshots(), 0);
    EXPECT_EQ(follower().driver().commit(), sender.driver().commit());
    EXPECT_LT(sender.log_files(), 8u);
  }
}

TEST_F(SnapshotUnderLoad, LeaderFailsJustAfterAVoterHasReturned_TheNextOneHasItsEntries) {
  Start({.catch_up_entries = 50, .max_log_bytes = 100'000, .trim_every = 10});
  follower().Isolate(true);
  Write(3000);
  follower().delay = std::chrono::minutes(1);  // it is connected, but does not catch up yet
  follower().Isolate(false);
  Write(1000);
  leader().Isolate(true);
  follower().delay = base::Nanos(0);
  scheduler_.RunFor(std::chrono::seconds(20));
  DriverMember& next = *members_[1];
  ASSERT_TRUE(next.driver().is_leader());
  EXPECT_EQ(next.snapshots(), 0);
  EXPECT_EQ(follower().driver().commit(), next.driver().commit());
}

TEST_F(SnapshotUnderLoad, FollowerThatCatchesUp_WaitsForASlowApplierButNotForAStuckOne) {
  Start({.catch_up_entries = 50, .max_log_bytes = 100'000, .trim_every = 10});
  follower().Isolate(true);
  for (int i = 0; i < 100; ++i) {
    leader().driver().Propose({.data = base::SharedBytes(std::string(100'000, 'x'))});
    scheduler_.RunFor(std::chrono::milliseconds(1));
  }
  follower().PauseApply(true);
  follower().Isolate(false);
  scheduler_.RunFor(std::chrono::seconds(1));
  EXPECT_GT(follower().log_bytes(), 200'000u);
  EXPECT_LT(follower().log_bytes(), 5'000'000u);
  scheduler_.RunFor(std::chrono::seconds(10));
  EXPECT_EQ(follower().driver().commit(), leader().driver().commit());
  EXPECT_EQ(leader().snapshots(), 0);
}

TEST_F(SnapshotUnderLoad, ForwardedProposalsBeyondTheLimitOfTheLeader_Wait) {
  Start({});
  const raft::Index before = leader().driver().commit();
  const raft::Entry entry{.data = base::SharedBytes(std::string(300'000, 'x'))};
  leader().driver().Step(std::vector<raft::Message>(
      20, {.type = raft::MessageType::kProp, .to = 1, .from = 3, .entries = {entry}}));
  scheduler_.RunFor(std::chrono::seconds(2));
  EXPECT_EQ(leader().driver().commit(), before + 20);
}

// A dead learner makes the log reach its limit, while a voter is only a little behind.
TEST_F(SnapshotUnderLoad, FollowerThatIsFarBehind_CostsNoOtherOneItsEntries) {
  RaftDriver::Options options;
  options.catch_up_entries = 50;
  options.trim_every = 10;
  options.max_log_bytes = 100'000;
  Start(options);
  members_.push_back(std::make_unique<DriverMember>(4, scheduler_, members_, options));
  members_.back()->Isolate(true);
  leader().driver().SetMembership(leader().driver().commit(), {.voters = {1, 2, 3}, .learners = {4}}, [] {});
  for (int round = 0; round < 10; ++round) {
    follower().Isolate(true);
    Write(200);
    follower().Isolate(false);
    scheduler_.RunFor(std::chrono::milliseconds(300));
  }
  EXPECT_EQ(leader().snapshots(), 0);
  EXPECT_EQ(follower().driver().commit(), leader().driver().commit());
}

class ForwardedChange : public SnapshotUnderLoad {
 protected:
  void SetUp() override { Start(RaftDriver::Options()); }
  void Forward(raft::NodeId learner) {
    raft::ConfChange change;
    change.type = raft::ConfChangeType::kAddLearnerNode;
    change.node = learner;
    follower().driver().ProposeConfChange(
        change, [](raft::ProposeResult result) { EXPECT_EQ(result, raft::ProposeResult::kOk); });
  }
  int ChangesAfter(int seconds) {
    scheduler_.RunFor(std::chrono::seconds(seconds));
    return follower().changes();
  }
};

TEST_F(ForwardedChange, NewLeaderHasNotAppliedItsLog_WaitsForIt) {
  DriverMember& successor = *members_[1];
  successor.PauseApply(true);
  Write(10);
  leader().driver().TransferLeadership(2, [](raft::TransferResult) {});
  scheduler_.RunFor(std::chrono::seconds(1));
  ASSERT_TRUE(successor.driver().is_leader());
  Forward(4);
  EXPECT_EQ(ChangesAfter(3), 0);
  successor.PauseApply(false);
  EXPECT_EQ(ChangesAfter(1), 1);
}

TEST_F(ForwardedChange, LeaderHasNotAppliedTheLastOne_WaitsUntilTheRequestTimesOut) {
  for (const auto& [seconds, changes] : {std::pair(1, 2), std::pair(8, 3)}) {
    leader().PauseApply(true);
    Forward(4);
    EXPECT_EQ(ChangesAfter(1), seconds == 1 ? 1 : 3);
    Forward(5);
    scheduler_.RunFor(std::chrono::seconds(seconds));
    leader().PauseApply(false);
    EXPECT_EQ(ChangesAfter(1), changes);
  }
}

TEST_F(ForwardedChange, AnotherIsUncommitted_IsDropped) {
  Forward(4);
  Forward(5);
  EXPECT_EQ(ChangesAfter(3), 1);
}

class LostLogTest : public ::testing::Test {
 protected:
  void SetUp() override {
    RaftDriver::Options options;
    options.on_lost_log = [this](raft::NodeId, raft::Index) { ++losses_; };
    for (raft::NodeId id = 1; id <= kMembers; ++id) {
      members_.push_back(std::make_unique<DriverMember>(id, scheduler_, members_, options));
    }
    members_[0]->driver().Campaign();
    scheduler_.RunFor(std::chrono::seconds(1));
    ASSERT_TRUE(members_[0]->driver().is_leader());
  }
  // Sends member 2 a heartbeat that counts on entries which it does not have, every 200 ms.
  void HeartbeatsBeyondTheLog(int count) {
    const raft::Term term = members_[0]->driver().term();
    for (int i = 0; i < count; ++i) {
      members_[1]->driver().Step(
          {{.type = raft::MessageType::kHeartbeat, .to = 2, .from = 1, .term = term, .commit = 1000}});
      scheduler_.RunFor(std::chrono::milliseconds(200));
    }
  }

  base::SimScheduler scheduler_{5};
  std::vector<std::unique_ptr<DriverMember>> members_;
  int losses_ = 0;
};

TEST_F(LostLogTest, WrongHeartbeats_BetweenThoseOfTheLeader_StopNobody) {
  HeartbeatsBeyondTheLog(50);
  EXPECT_EQ(members_[1]->driver().refused_messages(), 50u);
  EXPECT_EQ(losses_, 0);
}

TEST_F(LostLogTest, OneWrongHeartbeat_AtAnIsolatedMember_StopsNobody) {
  members_[1]->Isolate(true);
  scheduler_.RunFor(std::chrono::milliseconds(100));
  HeartbeatsBeyondTheLog(1);
  scheduler_.RunFor(std::chrono::seconds(30));
  EXPECT_EQ(losses_, 0);
}

TEST_F(LostLogTest, EveryHeartbeatIsBeyondTheLog_IsReportedOnce) {
  members_[1]->Isolate(true);
  HeartbeatsBeyondTheLog(50);
  EXPECT_EQ(losses_, 1);
}

}  // namespace
}  // namespace kvd::server
