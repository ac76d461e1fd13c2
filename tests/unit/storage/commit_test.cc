// What readers and observers see of a commit.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "etcdserverpb/rpc.pb.h"
#include "faulty_engine.h"
#include "storage/records.h"
#include "storage/store.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

std::string ListedValues(const Store& store, const RangeArgs& args) {
  OpResult result;
  store.Range(args, &result);
  etcdserverpb::RangeResponse response;
  EXPECT_TRUE(result.ok() && response.ParseFromString(result.body));
  std::string values;
  for (const auto& kv : response.kvs()) values += kv.value();
  return values;
}

void CommitBothKeys(Store& store, const std::string& value) {
  ApplyBatch batch = store.BeginApply();
  for (const char* key : {"a", "b"}) batch.Put({.key = key, .value = value});
  batch.Commit({.index = store.applied().index + 1, .term = 1});
}

void ExpectFirstCommit(const Store& store) {
  EXPECT_EQ(store.current_revision(), 3);
  EXPECT_EQ(ListedValues(store, {.key = "a"}), "1");
  EXPECT_EQ(ListedValues(store, {.key = "a", .range_end = "z"}), "11");
  EXPECT_EQ(ListedValues(store, {.key = "a", .range_end = "z", .revision = 2}), "1");
  std::string previous;
  EXPECT_TRUE(store.GetAt("b", 3, &previous));
  EXPECT_EQ(store.Events(base::KeyInterval::All(), {.from_revision = 2}).events.size(), 2U);
  EXPECT_EQ(store.HashKv(0).hash_revision, 3);
}

// The second commit makes two writes: the latest records of the first one, which are due, and its own batch.
TEST(Commit, WhileTheEngineWrites_ReadersSeeTheLastCommitWithoutWaiting) {
  EngineHome home(EngineKind::kRocks);
  base::ThreadExecutor background("background");
  auto owned = std::make_unique<FaultyEngine>(home.Open());
  FaultyEngine& engine = *owned;
  const std::unique_ptr<Store> store =
      Store::Open(std::move(owned), background, {.latest = {.due_changes = 1}}).value();
  CommitBothKeys(*store, "1");
  std::vector<std::future<void>> readers;
  engine.after_write = [&] {
    readers.push_back(std::async(std::launch::async, [&] { ExpectFirstCommit(*store); }));
    EXPECT_EQ(readers.back().wait_for(std::chrono::seconds(30)), std::future_status::ready);
  };
  CommitBothKeys(*store, "2");
  EXPECT_EQ(readers.size(), 2U);
  readers.clear();
  engine.after_write = nullptr;
  EXPECT_EQ(ListedValues(*store, {.key = "a", .range_end = "z"}), "22");
}

// The engine would queue such a write behind the commit's.
TEST(Commit, AList_DuringOrAfterIt_DoesNotWrite) {
  EngineHome home(EngineKind::kRocks);
  base::ThreadExecutor background("background");
  auto owned = std::make_unique<FaultyEngine>(home.Open());
  FaultyEngine& engine = *owned;
  const std::unique_ptr<Store> store = Store::Open(std::move(owned), background, {}).value();
  CommitBothKeys(*store, "1");
  std::atomic<int> writes = 0;
  engine.after_write = [&] {
    if (++writes == 1) std::async(std::launch::async, [&] { ExpectFirstCommit(*store); }).get();
  };
  CommitBothKeys(*store, "2");
  EXPECT_EQ(writes, 1);
  EXPECT_EQ(ListedValues(*store, {.key = "a", .range_end = "z"}), "22");
  EXPECT_EQ(writes, 1);
  engine.after_write = nullptr;
}

TEST(Commit, WhileASweepWrites_ItsWaitersHoldUpNoCommitAndNoRange) {
  EngineHome home(EngineKind::kRocks);
  base::ThreadExecutor background("background");
  auto owned = std::make_unique<FaultyEngine>(home.Open());
  FaultyEngine& engine = *owned;
  std::promise<void> writing;
  std::promise<void> released;
  std::promise<void> swept;
  std::atomic<bool> is_first = true;
  engine.after_write = [&] {
    std::string record;
    if (!background.IsCurrent() || engine.Get(RevisionTableKey({2, 0}, false), &record, nullptr)) return;
    if (!is_first.exchange(false)) return;
    writing.set_value();
    released.get_future().wait();
  };
  const std::unique_ptr<Store> store = Store::Open(std::move(owned), background, {}).value();
  CommitBothKeys(*store, "1");
  CommitBothKeys(*store, "2");
  {
    ApplyBatch batch = store->BeginApply();
    ASSERT_TRUE(batch.Compact(5, [&] { swept.set_value(); }).ok());
    batch.Commit({.index = store->applied().index + 1, .term = 1});
  }
  writing.get_future().wait();
  auto hash = std::async(std::launch::async, [&] { return store->HashKv(0); });
  auto events = std::async(std::launch::async,
                           [&] { return store->Events(base::KeyInterval::All(), {.from_revision = 5}); });
  EXPECT_EQ(hash.wait_for(std::chrono::milliseconds(200)), std::future_status::timeout);
  auto others = std::async(std::launch::async, [&] {
    CommitBothKeys(*store, "3");
    return ListedValues(*store, {.key = "a", .range_end = "z"});
  });
  EXPECT_EQ(others.wait_for(std::chrono::seconds(30)), std::future_status::ready);
  released.set_value();
  EXPECT_EQ(others.get(), "33");
  EXPECT_EQ(hash.get().hash, store->HashKv(0).hash);
  EXPECT_EQ(events.get().events.size(), 3U);
  swept.get_future().wait();
}

class NamedObserver final : public StoreObserver {
 public:
  NamedObserver(std::string name, std::string& log) : name_(std::move(name)), log_(log) {}
  void OnCommit(int64_t, int64_t last, absl::Span<const Event>) override {
    log_ += name_ + std::to_string(last);
  }
  void OnReplaced(int64_t) override { log_ += name_ + "!"; }

 private:
  const std::string name_;
  std::string& log_;
};

TEST(Commit, SeveralObservers_AreCalledInOrder_AlsoAfterAReplacement) {
  base::ThreadExecutor background("background");
  std::string log;
  NamedObserver first("a", log);
  NamedObserver second("b", log);
  const std::unique_ptr<Store> store = Store::Open(OpenModelEngine(NewModelDisk()), background).value();
  store->AddObserver(first);
  store->AddObserver(second);
  CommitBothKeys(*store, "1");
  std::unique_ptr<Store> received = Store::Open(OpenModelEngine(NewModelDisk()), background).value();
  CommitBothKeys(*received, "1");
  store->ReplaceWith(std::move(received), nullptr);
  store->RemoveObserver(first);
  CommitBothKeys(*store, "2");
  EXPECT_EQ(log, "a3b3a!b!b5");
}

}  // namespace
}  // namespace kvd::storage
