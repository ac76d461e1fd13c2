#include "server/node/integrity/hash_queue.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "storage/store.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

class HashQueueTest : public ::testing::Test {
 protected:
  void SetUp() override {
    auto store = storage::Store::Open(storage::OpenModelEngine(storage::NewModelDisk()), *executor_);
    ASSERT_TRUE(store.ok()) << store.status();
    store_ = *std::move(store);
    Put("a");
    queue_ = std::make_unique<HashQueue>(*store_, *executor_);
  }
  void Put(const std::string& key) {
    storage::ApplyBatch batch = store_->BeginApply();
    batch.Put({.key = key, .value = "v"});
    batch.Commit({.index = ++index_, .term = 1});
  }
  HashQueue::Caller Caller(const std::string& name, bool open = true) {
    return {[open] { return open; },
            [this, name](const storage::HashResult& hash) {
              answers_ += name + "@" + std::to_string(hash.hash_revision) + " ";
              last_ = hash;
            }};
  }

  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> executor_ = world_.NewExecutor("hashes");
  std::unique_ptr<storage::Store> store_;
  std::unique_ptr<HashQueue> queue_;
  uint64_t index_ = 0;
  std::string answers_;
  storage::HashResult last_;
};

TEST_F(HashQueueTest, CallsForOneRevision_ShareACalculation) {
  ASSERT_TRUE(queue_->HashKv(0, Caller("a")));
  ASSERT_TRUE(queue_->HashKv(2, Caller("b")));
  ASSERT_TRUE(queue_->HashKv(0, Caller("c")));
  Put("b");
  world_.RunOne();
  EXPECT_EQ(answers_, "a@3 c@3 ") << "one calculation, at the revision of its start";
  EXPECT_EQ(last_.hash, store_->HashKv(3).hash);
  world_.RunOne();
  EXPECT_EQ(answers_, "a@3 c@3 b@2 ");
}

TEST_F(HashQueueTest, TooManyRevisions_AreRefused_AndEndedCallsAreSkipped) {
  for (size_t i = 0; i < HashQueue::kMostWaiting; ++i) {
    ASSERT_TRUE(queue_->HashKv(static_cast<int64_t>(i), Caller("gone", /*open=*/false)));
  }
  EXPECT_FALSE(queue_->HashKv(99, Caller("refused")));
  EXPECT_FALSE(queue_->HashAll(Caller("refused")));
  ASSERT_TRUE(queue_->HashKv(1, Caller("x"))) << "the same hash waits already";
  while (world_.RunOne()) {
  }
  EXPECT_EQ(answers_, "x@1 ");
}

TEST_F(HashQueueTest, HashAll_ChangesWithEveryBucket) {
  auto hash = [this] {
    EXPECT_TRUE(queue_->HashAll(Caller("all")));
    while (world_.RunOne()) {
    }
    return last_.hash;
  };
  const uint32_t before = hash();
  storage::ApplyBatch batch = store_->BeginApply();
  batch.PutTable(storage::Table::kAuthRoles, "role", "x");
  batch.Commit({.index = ++index_, .term = 1});
  EXPECT_NE(hash(), before);
  EXPECT_EQ(last_.current_revision, 2);
}

}  // namespace
}  // namespace kvd::server
