// Three replicas on real threads. The simulation runs all executors in one thread, so it cannot show a data
// race. This test gives ThreadSanitizer the paths of writes, reads and changes of the leader.

#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/lent_thread.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/replica/alarms.h"
#include "server/replica/replica.h"
#include "storage/store.h"
#include "support/mem_file_system.h"
#include "support/model_engine.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr size_t kMembers = 3;
// A request fails if the leader changes or the machine is slow. It is then repeated.
constexpr int kAttempts = 50;

class ThreadedMember final : public RaftTransport {
 public:
  ThreadedMember(raft::NodeId id, const std::vector<std::unique_ptr<ThreadedMember>>& all,
                 Replica::Options options = {})
      : all_(all) {
    wal_ = wal::Wal::Create(fs_, "/wal", "metadata", {}).value();
    store_ = storage::Store::Open(storage::OpenModelEngine(storage::NewModelDisk()), background_).value();
    store_->SetLeaseBinder(&lessor_.binder());
    cluster_.SetIds(id, 7);

    options.core.id = id;
    if (options.core.conf_state.voters.empty()) options.core.conf_state.voters = {1, 2, 3};
    options.driver.tick = std::chrono::milliseconds(50);
    options.driver.request_timeout = std::chrono::seconds(2);
    options.seed = id;
    Replica::Hooks hooks;
    hooks.on_state_change = [](const RaftDriver::State&, bool) {};
    hooks.on_applied_term = [](raft::Term) {};
    hooks.on_applied = [](raft::Index, size_t) {};
    hooks.on_log_failure = [](const absl::Status& status) { ADD_FAILURE() << status; };
    replica_ = std::make_unique<Replica>(
        options, Replica::Executors{consensus_, log_, apply_, background_, background_},
        StateMachine{*store_, lessor_, cluster_, alarms_, auth_}, *wal_, std::make_unique<raft::MemoryLog>(),
        *this, std::move(hooks));
  }

  void Start() {
    apply_.Post([this] { replica_->Start(); });
    background_.Post([this] { ExpireRequests(); });
  }
  void Stop() {
    replica_->Stop();
    for (base::ThreadExecutor* executor : {&network_, &consensus_, &log_, &apply_, &background_}) {
      executor->Stop();
    }
  }

  base::Executor& consensus() { return consensus_; }
  Replica& replica() { return *replica_; }
  const storage::Store& store() const { return *store_; }

  // The revision of the write; 0 if every attempt has failed.
  int64_t Put(const std::string& key) {
    etcdserverpb::PutRequest put;
    put.set_key(key);
    put.set_value("value");
    for (int i = 0; i < kAttempts; ++i) {
      std::promise<int64_t> promise;
      std::future<int64_t> revision = promise.get_future();
      replica_->Propose(RequestView::FromClient(RequestField::kPut, put.SerializeAsString()), Caller{},
                        [promise = std::move(promise)](ApplyOutcome&& outcome) mutable {
                          promise.set_value(outcome.error == Error::kOk ? outcome.revision : 0);
                        });
      if (const int64_t written = revision.get(); written > 0) return written;
    }
    return 0;
  }
  bool LinearizableRead() {
    for (int i = 0; i < kAttempts; ++i) {
      std::promise<Error> promise;
      std::future<Error> result = promise.get_future();
      replica_->LinearizableRead(
          [promise = std::move(promise)](Error error) mutable { promise.set_value(error); });
      if (result.get() == Error::kOk) return true;
    }
    return false;
  }

  void Send(std::vector<raft::Message> messages) override {
    for (raft::Message& message : messages) {
      if (message.to > all_.size()) continue;
      ThreadedMember& to = *all_[message.to - 1];
      to.network_.Post([&to, message = std::move(message)] { to.replica_->driver().Step({message}); });
    }
  }
  std::optional<base::Nanos> ActiveSince(raft::NodeId) const override { return base::Nanos(0); }

 private:
  void ExpireRequests() {
    replica_->ExpireRequests();
    background_.PostAfter(std::chrono::milliseconds(10), [this] { ExpireRequests(); });
  }

  const std::vector<std::unique_ptr<ThreadedMember>>& all_;
  base::ThreadExecutor network_{"network"};
  base::ThreadExecutor consensus_{"consensus"};
  base::ThreadExecutor log_{"log"};
  base::ThreadExecutor apply_{"apply"};
  base::ThreadExecutor background_{"background"};
  base::MemFileSystem fs_;
  std::unique_ptr<wal::Wal> wal_;
  Lessor lessor_{Lessor::Options{}, apply_};
  std::unique_ptr<storage::Store> store_;
  Cluster cluster_{Cluster::Options{}};
  Alarms alarms_;
  AuthStore auth_;
  std::unique_ptr<Replica> replica_;
};

// A thread of an application, which it lends for its writes.
class Lender {
 public:
  Lender() {
    thread_.Post([this] { lent_.emplace(&thread_); });
  }
  ~Lender() {
    std::promise<void> returned;
    thread_.Post([&] {
      lent_.reset();
      returned.set_value();
    });
    returned.get_future().wait();
    thread_.Stop();
  }

  // Whether the put was applied on this thread.
  bool Put(Replica& replica) {
    etcdserverpb::PutRequest put;
    put.set_key("lent");
    std::promise<bool> promise;
    std::future<bool> here = promise.get_future();
    thread_.Post([this, &replica, request = put.SerializeAsString(), done = std::move(promise)]() mutable {
      replica.Propose(
          RequestView::FromClient(RequestField::kPut, request), Caller{},
          [this, result = std::move(done)](ApplyOutcome&& outcome) mutable {
            result.set_value(outcome.error == Error::kOk && base::Executor::OfThisThread() == &thread_);
          });
    });
    return here.get();
  }

 private:
  std::optional<base::LentThread> lent_;
  base::ThreadExecutor thread_{"application"};
};

class ReplicaThreadsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    for (raft::NodeId id = 1; id <= kMembers; ++id) {
      members_.push_back(std::make_unique<ThreadedMember>(id, members_));
    }
    for (const auto& member : members_) member->Start();
  }
  void TearDown() override {
    for (const auto& member : members_) member->Stop();
  }

  // Writes through one member and reads through the next, in turn.
  void WriteAndRead(size_t client, size_t round) {
    const std::string key = std::to_string(client) + "/" + std::to_string(round);
    const int64_t revision = members_[(client + round) % kMembers]->Put(key);
    ASSERT_GT(revision, 0) << key;
    ThreadedMember& reader = *members_[(client + round + 1) % kMembers];
    ASSERT_TRUE(reader.LinearizableRead()) << key;
    EXPECT_GE(reader.store().current_revision(), revision) << key;
    std::string record;
    EXPECT_TRUE(reader.store().GetAt(key, 0, &record)) << key;
  }

  bool MakeLeader(size_t index) {
    ThreadedMember& target = *members_[index];
    for (int i = 0; i < 100 * kAttempts; ++i) {
      if (target.replica().is_leader()) return true;
      for (const auto& member : members_) {
        if (!member->replica().is_leader()) continue;
        member->replica().driver().TransferLeadership(index + 1, [](raft::TransferResult) {});
      }
      if (target.Put("transfer") == 0) return false;
    }
    return false;
  }

  std::vector<std::unique_ptr<ThreadedMember>> members_;
};

TEST_F(ReplicaThreadsTest, WritesAndReads_WhileTheLeaderChanges_SeeEveryAcknowledgedWrite) {
  std::atomic<bool> transfers_done{false};
  std::vector<std::thread> clients;
  for (size_t client = 0; client < 4; ++client) {
    clients.emplace_back([this, client, &transfers_done] {
      for (size_t round = 0; round < 100 || !transfers_done; ++round) WriteAndRead(client, round);
    });
  }
  for (size_t turn = 0; turn < 2 * kMembers; ++turn) EXPECT_TRUE(MakeLeader(turn % kMembers)) << turn;
  transfers_done = true;
  for (std::thread& client : clients) client.join();

  const int64_t last = members_[0]->Put("last");
  ASSERT_GT(last, 400);
  for (const auto& member : members_) {
    ASSERT_TRUE(member->LinearizableRead());
    const storage::HashResult result = member->store().HashKv(last);
    EXPECT_EQ(result.error, storage::StoreError::kNone);
    EXPECT_EQ(result.hash, members_[0]->store().HashKv(last).hash);
  }
}

TEST_F(ReplicaThreadsTest, LentThread_IsNotBorrowed) {
  ASSERT_TRUE(MakeLeader(0));
  Lender lender;
  for (int i = 0; i < 50; ++i) EXPECT_FALSE(lender.Put(members_[0]->replica()));
  EXPECT_EQ(members_[0]->replica().driver().ReadIndexIfAlone(), std::nullopt);
}

class OnlyMemberTest : public ::testing::Test {
 protected:
  static Replica::Options Alone() {
    Replica::Options options;
    options.core.conf_state.voters = {1};
    return options;
  }
  void SetUp() override {
    member_.Start();
    ASSERT_GT(member_.Put("first"), 0);
  }
  void TearDown() override { member_.Stop(); }

  const std::vector<std::unique_ptr<ThreadedMember>> nobody_ = {};
  ThreadedMember member_{1, nobody_, Alone()};
};

TEST_F(OnlyMemberTest, LentThread_AppliesItsPut_AndTakesTurnsWithOthers) {
  Lender lender;
  bool borrowed = false;
  for (int i = 0; i < 10'000 && !borrowed; ++i) borrowed = lender.Put(member_.replica());
  EXPECT_TRUE(borrowed);

  std::thread other([this] {
    Lender second;
    for (int i = 0; i < 300; ++i) second.Put(member_.replica());
  });
  for (int i = 0; i < 300; ++i) {
    lender.Put(member_.replica());
    const int64_t revision = member_.Put("plain");
    EXPECT_GT(revision, 0);
    EXPECT_TRUE(member_.LinearizableRead());
    EXPECT_GE(member_.store().current_revision(), revision);
  }
  other.join();
}

TEST_F(OnlyMemberTest, Read_NeedsARoundOnceThereIsASecondMember) {
  RaftDriver& driver = member_.replica().driver();
  EXPECT_EQ(driver.ReadIndexIfAlone(), driver.commit());
  std::promise<bool> alone;
  driver.SetMembership(driver.commit(), {.voters = {1, 2}},
                       [&] { alone.set_value(driver.ReadIndexIfAlone().has_value()); });
  EXPECT_FALSE(alone.get_future().get());
  member_.Stop();
}

TEST(ReplicaOverload, PriorityRequest_AdmitsOnlyRevocations) {
  for (const bool gate : {false, true}) {
    Replica::Options options;
    options.settings.features.priority_request = gate;
    options.max_pending_bytes = 1000;
    const std::vector<std::unique_ptr<ThreadedMember>> nobody;
    ThreadedMember member(1, nobody, options);
    std::promise<void> release;
    member.consensus().Post([released = release.get_future()] { released.wait(); });
    std::atomic<int> refusals{0};
    const auto is_refused = [&](RequestField field, const std::string& request) {
      const int before = refusals;
      member.replica().Propose(RequestView::FromClient(field, request), Caller{},
                               [&refusals](ApplyOutcome&& outcome) {
                                 if (outcome.error == Error::kTooManyRequests) ++refusals;
                               });
      return refusals > before;
    };
    etcdserverpb::PutRequest put;
    put.set_key(std::string(1200, 'k'));
    etcdserverpb::LeaseRevokeRequest revoke;
    revoke.set_id(1);
    EXPECT_FALSE(is_refused(RequestField::kPut, put.SerializeAsString()));
    EXPECT_TRUE(is_refused(RequestField::kPut, put.SerializeAsString()));
    EXPECT_EQ(is_refused(RequestField::kLeaseRevoke, revoke.SerializeAsString()), !gate);
    release.set_value();
    member.Stop();
  }
}

}  // namespace
}  // namespace kvd::server
