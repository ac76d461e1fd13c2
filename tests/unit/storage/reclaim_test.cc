// The reclaim on a real RocksDB, whose sizes are about a hundredth of those of a member.

#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/bytes.h"
#include "base/random.h"
#include "storage/engine/disk_budget.h"
#include "storage/engine/rocks_engine.h"
#include "storage/store.h"
#include "storage_test_util.h"
#include "support/sim_executor.h"

namespace kvd::storage {
namespace {

using Outcome = ReclaimStep::Outcome;

class ReclaimTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kFileBytes = 640'000;
  static constexpr uint64_t kDataBytes = 6'000'000;

  std::unique_ptr<Engine> Open() {
    return OpenRocksEngine(
               home_.path(),
               {.level_base_bytes = 4 * kFileBytes, .target_file_bytes = kFileBytes, .budget = budget_})
        .value();
  }
  std::map<std::string, uint64_t> DataFiles() const {
    std::map<std::string, uint64_t> files;
    for (const auto& file : std::filesystem::directory_iterator(home_.path())) {
      std::error_code gone;
      const uint64_t size = file.file_size(gone);
      if (!gone && (file.path().extension() == ".sst" || file.path().extension() == ".blob"))
        files[file.path()] = size;
    }
    return files;
  }
  uint64_t BytesSince(const std::map<std::string, uint64_t>& before = {}) const {
    uint64_t bytes = 0;
    for (const auto& [name, size] : DataFiles()) bytes += before.contains(name) ? 0 : size;
    return bytes;
  }
  std::string Value(size_t bytes) {
    std::string value;
    while (value.size() < bytes) base::AppendBigEndian64(value, random_.Next());
    return value;
  }
  // Each flush has keys from the whole range.
  void Fill(size_t value_bytes, uint64_t bytes = kDataBytes, std::string_view tables = "LR") {
    for (uint64_t flushed = 0; flushed < bytes; flushed += kFileBytes) {
      const auto batch = engine_->NewBatch();
      for (uint64_t i = 0; i < kFileBytes / (value_bytes + 30); ++i) {
        const std::string key = tables[i % tables.size()] + std::to_string(random_.Next() % 1'000'000);
        batch->Put(key, model_[key] = Value(value_bytes));
      }
      engine_->Write(*batch);
      engine_->Flush();
    }
  }
  void Delete(double share) {
    const auto batch = engine_->NewBatch();
    std::erase_if(model_, [&](const auto& record) {
      const bool chosen = random_.Chance(share);
      if (chosen) batch->Delete(record.first);
      return chosen;
    });
    engine_->Write(*batch);
    engine_->Flush();
  }
  ReclaimStep Step(Reclaim& reclaim) {
    const auto before = DataFiles();
    const ReclaimStep step = reclaim.Step();
    EXPECT_LE(BytesSince(before), free_);
    return step;
  }
  ReclaimStep Finish(Reclaim& reclaim) {
    ReclaimStep step{Outcome::kMoreToDo};
    for (int i = 0; i < 5000 && step.outcome == Outcome::kMoreToDo; ++i) step = Step(reclaim);
    return step;
  }
  std::unique_ptr<Reclaim> Begin(ReclaimScope scope = ReclaimScope::kAll) {
    return engine_->NewReclaim(scope, *budget_);
  }
  std::map<std::string, std::string> Contents(const EngineSnapshot* snapshot = nullptr) {
    std::map<std::string, std::string> records;
    for (const auto it = engine_->NewIterator({.lower = {}, .upper = {}, .snapshot = snapshot}); it->Valid();
         it->Next())
      records.emplace(it->key(), it->value());
    return records;
  }
  void ExpectOnlyLiveData() {
    EXPECT_TRUE(Contents() == model_);
    uint64_t live = 0;
    for (const auto& [key, value] : model_) live += key.size() + value.size();
    EXPECT_LT(BytesSince(), live * 9 / 8);
    EXPECT_EQ(engine_->damage().error(), "");
  }

  base::Random random_{1};
  // Stays the same, as if another program took what a step has freed.
  std::atomic<uint64_t> free_{2 * kFileBytes};
  std::shared_ptr<DiskBudget> budget_ =
      std::make_shared<DiskBudget>(DiskBudget::Options{.free_bytes = [this] { return free_.load(); }});
  EngineHome home_{EngineKind::kRocks};
  std::unique_ptr<Engine> engine_ = Open();
  std::map<std::string, std::string> model_;
};

TEST_F(ReclaimTest, Level0SpansAllKeys_EachStepFits) {
  Fill(200, kDataBytes / 2);
  engine_->CompactRange({}, {});
  Fill(200, kDataBytes / 2);
  Delete(0.4);
  EXPECT_EQ(Finish(*Begin()).outcome, Outcome::kDone);
  ExpectOnlyLiveData();
}

TEST_F(ReclaimTest, OneTableRefersToAllLargeValues_EachStepFits) {
  for (const std::string_view tables : {"V", "LR"}) {
    Fill(10'000, kDataBytes, tables);
    Delete(0.4);
    EXPECT_EQ(Finish(*Begin()).outcome, Outcome::kDone);
    ExpectOnlyLiveData();
  }
}

TEST_F(ReclaimTest, FilesAreLargerThanTheFreeSpaceButMostlyDead_TheyAreFreed) {
  for (const double share : {0.8, 0.99}) {
    Fill(2000);
    if (share < 0.9) engine_->CompactRange({}, {});
    Delete(share);
    free_ = kFileBytes / 2;
    EXPECT_EQ(Finish(*Begin()).outcome, Outcome::kDone) << share;
    ExpectOnlyLiveData();
  }
}

TEST_F(ReclaimTest, NoStepFits_ItNamesWhatIsMissing) {
  Fill(10'000, kDataBytes, "V");
  Delete(0.4);
  free_ = kFileBytes / 4;
  const auto reclaim = Begin();
  const ReclaimStep stalled = Finish(*reclaim);
  ASSERT_EQ(stalled.outcome, Outcome::kNoSpace);
  free_ += stalled.missing_bytes / 2;
  EXPECT_EQ(Step(*reclaim).outcome, Outcome::kNoSpace);
  free_ = kFileBytes / 4 + stalled.missing_bytes;
  EXPECT_EQ(Step(*reclaim).outcome, Outcome::kMoreToDo);
}

TEST_F(ReclaimTest, CompactionOfRocksDoesNotFit_StepsReplaceIt) {
  Fill(2000);
  const auto files = DataFiles();
  engine_.reset();
  engine_ = Open();
  EXPECT_TRUE(Contents() == model_);
  EXPECT_EQ(DataFiles(), files);
  EXPECT_TRUE(engine_->Sizes().compaction_overdue);
  EXPECT_EQ(Finish(*Begin(ReclaimScope::kOverdue)).outcome, Outcome::kDone);
  EXPECT_FALSE(engine_->Sizes().compaction_overdue);
  ExpectOnlyLiveData();
}

TEST_F(ReclaimTest, CompactionOfRocksRuns_ASnapshotDoesNotGetItsSpace) {
  free_ = 10 * kDataBytes;
  engine_->PauseCompactions(true);
  Fill(2000, 5 * kFileBytes);
  const auto snapshot_fits = [this] { return budget_->CheckSnapshot(free_ - 3 * kFileBytes).ok(); };
  for (int i = 0; i < 6000 && snapshot_fits(); ++i)
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  EXPECT_FALSE(snapshot_fits());
  engine_->PauseCompactions(false);
  EXPECT_EQ(Begin(ReclaimScope::kOverdue)->Step().outcome, Outcome::kDone);
  EXPECT_TRUE(snapshot_fits());
}

TEST_F(ReclaimTest, NothingFits_WritesDoNotStopForLevel0) {
  free_ = 0;
  for (int i = 0; i < 50; ++i) {
    const auto batch = engine_->NewBatch();
    batch->Put("L", model_["L"] = Value(8));
    engine_->Write(*batch);
    engine_->Flush();
  }
  EXPECT_TRUE(Contents() == model_);
}

TEST_F(ReclaimTest, SnapshotKeepsTheData_TheReclaimEndsAfterIt) {
  Fill(2000, kDataBytes / 2);
  Fill(10'000, kDataBytes / 2, "V");
  auto snapshot = engine_->TakeSnapshot();
  const auto old = model_;
  Delete(0.5);
  const auto reclaim = Begin();
  EXPECT_EQ(Finish(*reclaim).outcome, Outcome::kPinned);
  EXPECT_TRUE(Contents(snapshot.get()) == old);
  snapshot.reset();
  EXPECT_EQ(Finish(*reclaim).outcome, Outcome::kDone);
  ExpectOnlyLiveData();
}

TEST_F(ReclaimTest, IteratorKeepsTheFiles_TheReclaimWaitsForIt) {
  Fill(10'000, kDataBytes, "V");
  Delete(0.4);
  auto iterator = engine_->NewIterator({});
  const auto before = DataFiles();
  const auto reclaim = Begin();
  EXPECT_EQ(Finish(*reclaim).outcome, Outcome::kNoSpace);
  EXPECT_LT(BytesSince(before), free_);
  iterator.reset();
  EXPECT_EQ(Finish(*reclaim).outcome, Outcome::kDone);
  ExpectOnlyLiveData();
}

TEST_F(ReclaimTest, SnapshotOfTheVolumeKeepsTheFiles_TheReclaimLeavesTheReserveUntilTheyGo) {
  constexpr uint64_t kReserve = 2 * kFileBytes;
  Fill(10'000, kDataBytes, "V");
  Delete(0.4);
  auto linked = DataFiles();
  const uint64_t volume = BytesSince() + 2 * kReserve;
  const auto free = [&] {
    uint64_t used = BytesSince(linked);
    for (const auto& [name, size] : linked) used += size;
    return volume - used;
  };
  DiskBudget budget({.reserve_bytes = kReserve, .log_segment_bytes = kReserve / 4, .free_bytes = free});
  const auto reclaim = engine_->NewReclaim(ReclaimScope::kAll, budget);
  free_ = volume;
  EXPECT_EQ(Finish(*reclaim).outcome, Outcome::kNoSpace);
  EXPECT_GT(free(), kReserve);
  EXPECT_GT(budget.unreturned_bytes(), 0u);
  linked.clear();
  EXPECT_EQ(Finish(*reclaim).outcome, Outcome::kDone);
  ExpectOnlyLiveData();
}

// RocksDB deletes no file when a short read is the last user of the files that a step has replaced.
TEST_F(ReclaimTest, ShortReadsOutlastTheSteps_TheReplacedFilesGoAllTheSame) {
  constexpr uint64_t kReserve = 2 * kFileBytes;
  Fill(10'000, 3 * kDataBytes, "V");
  Delete(0.4);
  const uint64_t volume = free_ = BytesSince() + kReserve;
  DiskBudget budget({.reserve_bytes = kReserve, .free_bytes = [&] { return volume - BytesSince(); }});
  const auto reclaim = engine_->NewReclaim(ReclaimScope::kAll, budget);
  ReclaimStep step{Outcome::kMoreToDo};
  for (int i = 0; i < 2000 && step.outcome != Outcome::kDone; ++i) {
    std::vector<std::jthread> readers;
    for (int reader = 0; reader < 8; ++reader) {
      readers.emplace_back([this](const std::stop_token& stop) {
        std::string value;
        while (!stop.stop_requested()) EXPECT_TRUE(engine_->Get(model_.begin()->first, &value));
      });
    }
    step = Step(*reclaim);
  }
  EXPECT_EQ(step.outcome, Outcome::kDone);
  ExpectOnlyLiveData();
}

TEST_F(ReclaimTest, ManySmallFlushes_MergesKeepFewFilesAndEachRecord) {
  free_ = 100 * kDataBytes;
  std::unique_ptr<EngineSnapshot> snapshot;
  std::map<std::string, std::string> old;
  for (int flush = 0; flush < 150; ++flush) {
    const auto batch = engine_->NewBatch();
    const std::string small = "L" + std::to_string(flush % 7), large = "V" + std::to_string(1000 + flush);
    batch->Put(small, model_[small] = Value(10));
    batch->Put(large, model_[large] = Value(9000));
    if (flush % 5 == 4) batch->Delete(model_.extract(std::next(model_.begin(), flush / 2)).key());
    engine_->Write(*batch);
    engine_->Flush();
    if (flush == 30) engine_->CompactRange({}, {});
    if (flush == 100) std::tie(snapshot, old) = std::pair(engine_->TakeSnapshot(), model_);
    engine_->MergeSmallFiles(*budget_);
    ASSERT_LT(DataFiles().size(), 28u) << flush;
  }
  EXPECT_TRUE(Contents(snapshot.get()) == old);
  snapshot.reset();
  engine_.reset();
  engine_ = Open();
  EXPECT_TRUE(Contents() == model_);
  EXPECT_EQ(engine_->damage().error(), "");
}

TEST_F(ReclaimTest, CompactionWasDueAtTheStart_ACloseFinishesIt) {
  free_ = 0;
  Fill(1000);
  const auto before = DataFiles();
  engine_->PrepareClose();
  engine_.reset();
  free_ = 100 * kDataBytes;
  engine_ = Open();
  engine_->PrepareClose();
  engine_.reset();
  EXPECT_GT(BytesSince(before), kDataBytes / 2);
}

TEST_F(ReclaimTest, DeletedValueHasADamagedHeader_ItsFileGoes) {
  Fill(10'000, 1, "V");
  const std::string path = DataFiles().rbegin()->first;
  ASSERT_TRUE(path.ends_with(".blob"));
  std::fstream(path).seekp(30) << std::string(5000, 'x');
  engine_->damage().Note("found by the scrub");
  const auto batch = engine_->NewBatch();
  batch->Delete(model_.extract(model_.begin()).key());
  engine_->Write(*batch);
  engine_->Flush();
  EXPECT_EQ(Finish(*Begin()).outcome, Outcome::kDone);
  EXPECT_FALSE(DataFiles().contains(path));
  EXPECT_TRUE(Contents() == model_);
}

TEST_F(ReclaimTest, RandomWritesAndBudgetsBetweenSteps_ChangeNoRecord) {
  random_ = base::Random(static_cast<uint64_t>(GTEST_FLAG_GET(random_seed)));
  std::unique_ptr<EngineSnapshot> snapshot;
  std::map<std::string, std::string> old;
  std::unique_ptr<Reclaim> reclaim = Begin();
  for (int round = 0; round < 40; ++round) {
    free_ = kFileBytes / 4 << random_.Next() % 8;
    Fill(random_.Chance(0.7) ? 1000 : 9000, 1, "LRV");
    if (random_.Chance(0.3)) Delete(0.3);
    if (random_.Chance(0.2)) {
      EXPECT_TRUE(snapshot == nullptr || Contents(snapshot.get()) == old);
      snapshot = snapshot == nullptr ? engine_->TakeSnapshot() : nullptr;
      old = model_;
    }
    if (random_.Chance(0.3)) reclaim = Begin(static_cast<ReclaimScope>(random_.Next() % 3));
    for (int i = 0; i < 4; ++i) ASSERT_NE(reclaim->Step().outcome, Outcome::kFailed);
  }
  snapshot.reset();
  free_ = 100 * kDataBytes;
  EXPECT_EQ(Finish(*Begin()).outcome, Outcome::kDone);
  ExpectOnlyLiveData();
}

TEST_F(ReclaimTest, DefragmentationLacksSpace_ItSaysSoAndGoesOnLater) {
  base::SimScheduler world(1);
  const auto executor = world.NewExecutor("bulk");
  const auto store = Store::Open(std::move(engine_), *executor, {.budget = budget_}).value();
  for (uint64_t index = 1; index <= 2; ++index) {
    ApplyBatch batch = store->BeginApply();
    for (uint64_t key = 0; key < 200; key += index)
      batch.Put({.key = std::to_string(key), .value = Value(index == 1 ? 10'000 : 1)});
    batch.Compact(batch.revision());
    batch.Commit({.index = index, .term = 1});
    world.RunFor(std::chrono::seconds(1));
    store->Flush();
  }
  free_ = 100'000;
  const uint64_t before = BytesSince();
  absl::Status result;
  store->HintCompaction(*executor, [&](absl::Status status) { result = std::move(status); });
  world.RunFor(std::chrono::minutes(5));
  EXPECT_TRUE(absl::IsResourceExhausted(result)) << result;
  EXPECT_TRUE(store->reclaim_lacks_space());
  free_ = kFileBytes;
  world.RunFor(std::chrono::seconds(1));
  EXPECT_FALSE(store->reclaim_lacks_space());
  EXPECT_LT(BytesSince(), before * 0.6);
}

}  // namespace
}  // namespace kvd::storage
