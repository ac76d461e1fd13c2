// An engine whose iterators skip records without an error. Every long read has to notice that.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "faulty_engine.h"
#include "storage/store.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"

namespace kvd::storage {
namespace {

constexpr const char* kIncomplete = "other records than the key index expects";

class IncompleteScanDeathTest : public ::testing::Test {
 protected:
  // Revisions 2 to 61 create the keys k100 to k159. Revisions 62 to 66 write the key "hot".
  void SetUp() override {
    ASSERT_TRUE(Open().ok());
    ApplyBatch batch = store_->BeginApply();
    batch.PutTable(Table::kLease, "lease--1", "1");
    batch.PutTable(Table::kLease, "lease--2", "2");
    batch.PutTable(Table::kAuthUsers, "ann", "1");
    for (int i = 100; i < 160; ++i) batch.Put({.key = "k" + std::to_string(i), .value = "v", .lease = 1});
    for (int i = 0; i < 5; ++i) batch.Put({.key = "hot", .value = std::to_string(i)});
    batch.Commit({.index = ++index_, .term = 1});
    store_->OpenFullHash();  // writes the latest records
    store_->Flush();
  }
  void TearDown() override { store_.reset(); }

  absl::Status Open(const std::string& hidden = {}) {
    store_.reset();
    auto engine = std::make_unique<FaultyEngine>(OpenModelEngine(disk_));
    engine_ = engine.get();
    Hide(hidden);
    auto opened = Store::Open(std::move(engine), *background_);
    if (!opened.ok()) return opened.status();
    store_ = *std::move(opened);
    return absl::OkStatus();
  }
  void Hide(const std::string& engine_key) {
    engine_->hidden = [engine_key](std::string_view key) { return key == engine_key; };
  }
  static std::string At(int64_t revision) { return RevisionTableKey({revision, 0}, false); }

  void Compact(int64_t revision) {
    ApplyBatch batch = store_->BeginApply();
    ASSERT_TRUE(batch.Compact(revision).ok());
    batch.Commit({.index = ++index_, .term = 1});
    world_.RunFor(std::chrono::seconds(10));
  }
  std::string List(int64_t limit) {
    OpResult result;
    store_->Range({.key = "a", .range_end = "z", .limit = limit}, &result);
    return result.body;
  }
  // Stops after every record, as the reader of a snapshot does after some.
  void ReadImageInSteps() {
    const std::unique_ptr<StoreImage> image = store_->OpenImage();
    StoreImage::Position position;
    for (bool more = true; more;) {
      more = false;
      const StoreImage::Position after = position;
      image->ForEachRecord(
          [&](std::string_view bucket, std::string_view key, std::string_view) {
            position = {std::string(bucket), std::string(key)};
            more = true;
            return false;
          },
          after);
    }
  }
  void CatchUp(int64_t from, size_t max_events) {
    while (from <= store_->current_revision()) {
      from = store_->Events(base::KeyInterval::All(), {.from_revision = from, .max_events = max_events})
                 .next_revision;
    }
  }

  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> background_ = world_.NewExecutor("background");
  std::shared_ptr<ModelDisk> disk_ = NewModelDisk();
  FaultyEngine* engine_ = nullptr;
  std::unique_ptr<Store> store_;
  uint64_t index_ = 0;
};

TEST_F(IncompleteScanDeathTest, ReadsOfTheHistory_FirstMiddleOrLastRecordMissing_Abort) {
  for (const int64_t revision : {2, 30, 66}) {
    Hide(At(revision));
    EXPECT_DEATH(ReadImageInSteps(), kIncomplete) << revision;
    EXPECT_DEATH(store_->HashKv(0), kIncomplete) << revision;
    EXPECT_DEATH(CatchUp(1, 1000), kIncomplete) << revision;
    EXPECT_DEATH(CatchUp(1, 1), kIncomplete) << revision;
  }
  Compact(66);
  EXPECT_NE(store_->damage().find("hash of a compaction"), std::string::npos);
}

TEST_F(IncompleteScanDeathTest, ReadsAfterACompaction_CompactedLiveRecordMissing_Abort) {
  Compact(64);
  ReadImageInSteps();
  CatchUp(64, 1);
  Hide(At(30));
  EXPECT_DEATH(ReadImageInSteps(), kIncomplete);
  EXPECT_DEATH(store_->HashKv(0), kIncomplete);
  EXPECT_DEATH(store_->HashKv(64), kIncomplete);
  Hide(At(64));
  EXPECT_DEATH(CatchUp(64, 1000), kIncomplete);
}

TEST_F(IncompleteScanDeathTest, List_LatestRecordSkipped_HasItFromTheHistory) {
  ASSERT_TRUE(Open().ok());  // empties the caches
  const std::string all = List(0), page = List(10);
  for (const char* key : {"Lhot", "Lk103", "Lk108"}) {
    Hide(key);
    EXPECT_EQ(List(0), all) << key;
    EXPECT_EQ(List(10), page) << key;
  }
  const std::unique_ptr<WriteBatch> batch = engine_->NewBatch();
  batch->Delete(At(10));  // of k108
  engine_->Write(*batch);
  EXPECT_DEATH(List(0), "the index names a revision that the engine does not have");
}

TEST_F(IncompleteScanDeathTest, List_OlderVersionOfTheSameSize_IsNotTaken) {
  ApplyBatch batch = store_->BeginApply();
  batch.Put({.key = "hot", .value = "5"});
  batch.Commit({.index = ++index_, .term = 1});
  store_->Flush();
  const std::string all = List(0);
  ASSERT_TRUE(Open().ok());
  std::string older;
  ASSERT_TRUE(store_->GetAt("hot", 66, &older));
  const std::unique_ptr<WriteBatch> stale = engine_->NewBatch();
  stale->Put("Lhot", older);
  engine_->Write(*stale);
  EXPECT_EQ(List(0), all);
}

TEST_F(IncompleteScanDeathTest, ReadsOfOtherTables_RowMissing_Abort) {
  ASSERT_TRUE(Open().ok());
  Hide("Tlease--2");
  EXPECT_DEATH(ReadImageInSteps(), kIncomplete);
  EXPECT_DEATH(store_->ForEachInTable(Table::kLease, [](std::string_view, std::string_view) {}), kIncomplete);
  Hide("Gann");
  EXPECT_DEATH(ReadImageInSteps(), kIncomplete);
  Hide("Lk159");
  EXPECT_DEATH(store_->ForEachLeasedKey([](std::string_view, int64_t) {}), kIncomplete);
}

TEST_F(IncompleteScanDeathTest, Open_OverwrittenVersionSkipped_IsRefused) {
  EXPECT_TRUE(absl::IsDataLoss(Open(At(63))));
  EXPECT_TRUE(Open().ok());
}

TEST_F(IncompleteScanDeathTest, Open_DatabaseThatReallyHasAGap_OpensAndServes) {
  const std::unique_ptr<WriteBatch> batch = engine_->NewBatch();
  batch->Delete(At(63));
  engine_->Write(*batch);
  engine_->Flush();
  ASSERT_TRUE(Open().ok());
  ReadImageInSteps();
  EXPECT_EQ(store_->Events(base::KeyInterval::All(), {.from_revision = 62}).events.size(), 4u);
}

}  // namespace
}  // namespace kvd::storage
