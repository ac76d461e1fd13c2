// A compaction that is committed while the sweep of the one before it begins, and the databases that kvd 0.2.0
// left behind after a crash in this state.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <string>
#include <thread>

#include "base/executor.h"
#include "base/notification.h"
#include "faulty_engine.h"
#include "storage/store.h"
#include "storage_test_util.h"
#include "support/model_engine.h"

namespace kvd::storage {
namespace {

class SweepRace : public ::testing::TestWithParam<EngineKind> {
 protected:
  void TearDown() override { store_.reset(); }

  absl::Status Open() {
    store_.reset();
    auto engine = std::make_unique<FaultyEngine>(home_.Open());
    engine_ = engine.get();
    auto opened = Store::Open(std::move(engine), background_, {.sweep_pause_ns = 0});
    if (!opened.ok()) return opened.status();
    store_ = *std::move(opened);
    return absl::OkStatus();
  }
  void Apply(absl::FunctionRef<void(ApplyBatch&)> operations) {
    ApplyBatch batch = store_->BeginApply();
    operations(batch);
    batch.Commit({.index = ++index_, .term = 1});
  }
  bool Exists(std::string_view key) const {
    OpResult result;
    store_->Range({.key = key}, &result);
    return result.count == 1;
  }
  // Leaves the latest record of `key` without a history, and closes the store.
  void RemoveHistoryOf(std::string_view key) {
    store_.reset();
    const std::unique_ptr<Engine> engine = home_.Open();
    const std::unique_ptr<WriteBatch> batch = engine->NewBatch();
    for (auto it = engine->NewIterator({.lower = "R", .upper = "S"}); it->Valid(); it->Next()) {
      StoredRecord record;
      if (DecodeStored(it->value(), &record) && record.kv.key == key) batch->Delete(it->key());
    }
    engine->Write(*batch);
    engine->Flush();
  }
  // Revisions 2 to 6, compacted at 6.
  void FillAndCompact() {
    ASSERT_TRUE(Open().ok());
    base::Notification swept;
    Apply([&](ApplyBatch& batch) {
      for (const char* key : {"a", "b", "c", "d", "e"}) batch.Put({.key = key, .value = "1"});
      batch.Compact(6, [&swept] { swept.Notify(); });
    });
    swept.WaitForNotification();
    store_->Flush();  // the model engine does not flush when it is closed
  }

  EngineHome home_{GetParam()};
  base::ThreadExecutor background_{"background"};
  FaultyEngine* engine_ = nullptr;
  std::unique_ptr<Store> store_;
  uint64_t index_ = 0;
};

TEST_P(SweepRace, SecondCompactionWhileASweepBegins_LeavesNoLatestRecordWithoutHistory) {
  ASSERT_TRUE(Open().ok());
  Apply([](ApplyBatch& batch) {
    batch.Put({.key = "a/deleted", .value = "1"});
    for (int i = 0; i < 20'000; ++i) batch.Put({.key = "old/" + std::to_string(i), .value = ""});
  });
  // The sweep writes the latest records in slices, "a/deleted" in the first. It is slow until the second
  // compaction is committed.
  base::Notification sweep_began, swept;
  std::atomic<bool> committed{false};
  engine_->after_write = [&] {
    if (!background_.IsCurrent() || committed) return;
    if (!sweep_began.HasBeenNotified()) sweep_began.Notify();
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  };
  bool has_latest = false, has_history = false;
  Apply([&](ApplyBatch& batch) {
    batch.Compact(batch.revision(), [&] {
      // What a flush and a crash would leave now. The next pass runs on this thread, so it has not begun.
      const std::unique_ptr<EngineSnapshot> state = engine_->TakeSnapshot();
      std::string ignored;
      has_latest = engine_->Get(TableKey(Table::kLatest, "a/deleted"), &ignored, state.get());
      has_history = engine_->Get(RevisionTableKey({2, 0}, false), &ignored, state.get());
      swept.Notify();
    });
  });
  sweep_began.WaitForNotification();
  Apply([](ApplyBatch& batch) {
    batch.DeleteRange({.key = "a/deleted"});
    batch.Put({.key = "kept", .value = "1"});
    batch.Compact(batch.revision());
  });
  committed = true;
  swept.WaitForNotification();
  store_.reset();
  EXPECT_TRUE(has_history || !has_latest);
}

TEST_P(SweepRace, LatestRecordsAfterTheCompactRevision_StayUnwritten_AndSurviveACrash) {
  FillAndCompact();  // has written the latest records up to revision 6
  Apply([](ApplyBatch& batch) { batch.Put({.key = "a", .value = "2"}); });
  const auto compact = [this](int64_t revision, const char* deleted) {
    base::Notification swept;
    Apply([&](ApplyBatch& batch) {
      batch.DeleteRange({.key = deleted});
      batch.Compact(revision, [&swept] { swept.Notify(); });
    });
    swept.WaitForNotification();
  };
  std::string ignored;
  compact(7, "b");  // writes them up to revision 8
  EXPECT_FALSE(engine_->Get(TableKey(Table::kLatest, "b"), &ignored));
  compact(8, "c");
  EXPECT_TRUE(engine_->Get(TableKey(Table::kLatest, "c"), &ignored));

  std::unique_ptr<Engine> crashed = OpenModelEngine(NewModelDisk());
  const std::unique_ptr<WriteBatch> all = crashed->NewBatch();
  for (auto it = engine_->NewIterator({}); it->Valid(); it->Next()) all->Put(it->key(), it->value());
  crashed->Write(*all);
  store_ = Store::Open(std::move(crashed), background_).value();
  EXPECT_FALSE(Exists("b") || Exists("c"));
  EXPECT_EQ(store_->live_keys(), 3);
}

TEST_P(SweepRace, Open_LatestRecordOfASweptKey_IsRemoved) {
  FillAndCompact();
  RemoveHistoryOf("b");
  for (int start = 0; start < 2; ++start) {
    const absl::Status opened = Open();
    ASSERT_TRUE(opened.ok()) << opened;
    EXPECT_FALSE(Exists("b"));
    EXPECT_TRUE(Exists("a") && Exists("c"));
    EXPECT_EQ(store_->live_keys(), 4);
  }
}

TEST_P(SweepRace, Open_LostRecordThatNoSweepCanHaveRemoved_IsRefused) {
  FillAndCompact();
  RemoveHistoryOf("b");
  RemoveHistoryOf("d");  // revision 5: its tombstone would be at the compact revision or later
  EXPECT_TRUE(absl::IsDataLoss(Open()));
  std::string ignored;
  EXPECT_TRUE(home_.Open()->Get(TableKey(Table::kLatest, "b"), &ignored));
}

TEST_P(SweepRace, Open_RecordThatOnlyTheFirstScanMisses_IsNotRemoved) {
  FillAndCompact();
  store_.reset();
  auto engine = std::make_unique<FaultyEngine>(home_.Open());
  std::atomic<bool> missed{false};
  engine->hidden = [&missed](std::string_view key) {
    return key == RevisionTableKey({3, 0}, false) && !missed.exchange(true);
  };
  EXPECT_TRUE(absl::IsDataLoss(Store::Open(std::move(engine), background_).status()));
  ASSERT_TRUE(Open().ok());
  EXPECT_TRUE(Exists("b"));
}

INSTANTIATE_TEST_SUITE_P(Engines, SweepRace,
                         ::testing::Values(EngineKind::kModel, EngineKind::kRocks, EngineKind::kBuffered),
                         [](const auto& kind) { return NameOfKind(kind.param); });

}  // namespace
}  // namespace kvd::storage
