#include "storage/engine/engine.h"

#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>
#include <future>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/random.h"
#include "storage/engine/disk_budget.h"
#include "storage/engine/rocks_engine.h"
#include "storage_test_util.h"
#include "support/model_engine.h"

namespace kvd::storage {
namespace {

// All engines must pass the same tests.
class EngineTest : public ::testing::TestWithParam<EngineKind> {
 protected:
  void SetUp() override { Open(); }
  void Open() { engine_ = home_.Open(); }
  void Put(std::string_view key, std::string_view value) {
    auto batch = engine_->NewBatch();
    batch->Put(key, value);
    engine_->Write(*batch);
  }
  std::string All(const IteratorOptions& options = {}) {
    std::string out;
    for (auto it = engine_->NewIterator(options); it->Valid(); it->Next()) {
      out.append(it->key()).append("=").append(it->value()).append(" ");
    }
    return out;
  }

  EngineHome home_{GetParam()};
  std::unique_ptr<Engine> engine_;
};

TEST_P(EngineTest, Batch_AppliesWhole_LaterChangesWin) {
  auto batch = engine_->NewBatch();
  batch->Put("a", "1");
  batch->Put("b", "1");
  batch->Put("a", "2");
  batch->Delete("b");
  EXPECT_EQ(batch->count(), 4u);
  EXPECT_EQ(All(), "");
  engine_->Write(*batch);
  EXPECT_EQ(All(), "a=2 ");
  std::string value;
  EXPECT_TRUE(engine_->Get("a", &value));
  EXPECT_EQ(value, "2");
  EXPECT_FALSE(engine_->Get("b", &value));
}

TEST_P(EngineTest, SnapshotAndIterator_KeepTheirState) {
  Put("a", "1");
  Put("c", "1");
  auto snapshot = engine_->TakeSnapshot();
  auto it = engine_->NewIterator({});
  Put("a", "2");
  Put("b", "2");
  auto batch = engine_->NewBatch();
  batch->Delete("c");
  engine_->Write(*batch);
  EXPECT_EQ(All(), "a=2 b=2 ");
  EXPECT_EQ(All({.lower = "", .upper = "", .snapshot = snapshot.get()}), "a=1 c=1 ");
  std::string value;
  EXPECT_TRUE(engine_->Get("c", &value, snapshot.get()));
  EXPECT_FALSE(engine_->Get("b", &value, snapshot.get()));
  EXPECT_EQ(it->key(), "a");
  EXPECT_EQ(it->value(), "1");
  it->Next();
  EXPECT_EQ(it->key(), "c");
}

TEST_P(EngineTest, Iterator_StaysWithinItsBounds) {
  for (const char* key : {"a", "b", "c", "d"}) Put(key, "1");
  EXPECT_EQ(All({.lower = "b", .upper = "d"}), "b=1 c=1 ");
  auto it = engine_->NewIterator({.lower = "b", .upper = "d"});
  it->Seek("a");
  EXPECT_EQ(it->key(), "b");
  it->Seek("bb");
  EXPECT_EQ(it->key(), "c");
  it->Seek("d");
  EXPECT_FALSE(it->Valid());
}

TEST_P(EngineTest, Iterator_WithoutSeekToFirst_ReadsTheStateAtItsCreation) {
  for (const char* key : {"a", "b", "c", "d"}) Put(key, "1");
  auto it = engine_->NewIterator({.lower = "b", .upper = "d", .seek_to_first = false});
  Put("b", "2");
  Put("bb", "2");
  EXPECT_FALSE(it->Valid());
  it->Seek("a");
  ASSERT_TRUE(it->Valid());
  EXPECT_EQ(it->key(), "b");
  EXPECT_EQ(it->value(), "1");
  it->Next();
  EXPECT_EQ(it->key(), "c");
}

TEST_P(EngineTest, GetPersisted_SeesOnlyWhatWasFlushed) {
  std::string value;
  Put("a", "1");
  EXPECT_FALSE(engine_->GetPersisted("a", &value));
  engine_->Flush();
  EXPECT_TRUE(engine_->GetPersisted("a", &value));
  Put("a", "2");
  EXPECT_TRUE(engine_->GetPersisted("a", &value));
  EXPECT_EQ(value, "1");
}

TEST_P(EngineTest, Crash_LeavesTheStateOfTheLastFlush) {
  Put("a", "1");
  Put("b", "1");
  engine_->Flush();
  Put("a", "2");
  auto batch = engine_->NewBatch();
  batch->Delete("b");
  batch->Put("c", "2");
  engine_->Write(*batch);
  home_.Crash(&engine_);
  Open();
  EXPECT_EQ(All(), "a=1 b=1 ");
  Put("a", "3");
  engine_->Flush();
  home_.Crash(&engine_);
  Open();
  EXPECT_EQ(All(), "a=3 b=1 ");
}

TEST_P(EngineTest, CompactRange_ChangesNothingThatCanBeRead) {
  for (int i = 0; i < 500; ++i) Put("k" + std::to_string(i % 50), std::to_string(i));
  engine_->Flush();
  std::string before = All();
  engine_->CompactRange({}, {});
  EXPECT_EQ(All(), before);
}

INSTANTIATE_TEST_SUITE_P(Engines, EngineTest,
                         ::testing::Values(EngineKind::kModel, EngineKind::kRocks, EngineKind::kBuffered),
                         [](const auto& kind) { return NameOfKind(kind.param); });

// Large values, which lie in files apart from their keys. Each file has about ten of them.
class SeparateValuesTest : public ::testing::Test {
 protected:
  static constexpr int kValues = 600;
  void SetUp() override {
    base::Random random(7);
    for (int i = 0; i < kValues; ++i) {
      std::string& value = values_[Key(i)];
      while (value.size() < 5000) value.push_back(static_cast<char>(random.Below(256)));
    }
    Write([this](WriteBatch& batch) {
      for (const auto& [key, value] : values_) batch.Put(key, value);
    });
    engine_->Flush();
  }
  static std::string Key(int i) { return "V" + std::to_string(1000 + i); }
  void Write(absl::FunctionRef<void(WriteBatch&)> changes) {
    auto batch = engine_->NewBatch();
    changes(*batch);
    engine_->Write(*batch);
  }
  // Deletes nine of ten.
  void DeleteMost() {
    Write([this](WriteBatch& batch) {
      for (int i = 0; i < kValues; ++i) {
        if (i % 10 == 0) continue;
        batch.Delete(Key(i));
        values_.erase(Key(i));
      }
    });
    engine_->Flush();
    engine_->CompactRange({}, {});
  }
  void Collect(ReclaimScope scope) {
    DiskBudget unlimited({});
    const std::unique_ptr<Reclaim> reclaim = engine_->NewReclaim(scope, unlimited);
    for (int steps = 0; reclaim->Step().outcome == ReclaimStep::Outcome::kMoreToDo; ++steps)
      ASSERT_LT(steps, 1000);
  }
  void ExpectAllThere() {
    auto it = engine_->NewIterator({});
    for (const auto& [key, value] : values_) {
      ASSERT_TRUE(it->Valid());
      EXPECT_EQ(it->key(), key);
      EXPECT_EQ(it->value(), value) << key;
      it->Next();
    }
    EXPECT_FALSE(it->Valid());
  }
  std::set<std::string> FilesOfValues() {
    std::set<std::string> names;
    for (const auto& file : std::filesystem::directory_iterator(home_.path())) {
      if (file.path().extension() == ".blob") names.insert(file.path().filename());
    }
    return names;
  }

  EngineHome home_{EngineKind::kRocksTiny};
  std::unique_ptr<Engine> engine_ = home_.Open();
  std::map<std::string, std::string> values_;
};

TEST_F(SeparateValuesTest, AreNotRewrittenWhenTheirKeysAreCompacted) {
  const std::set<std::string> files = FilesOfValues();
  ASSERT_GE(files.size(), 10u);
  EXPECT_GE(engine_->Sizes().separate_bytes, uint64_t{kValues} * 5000);
  for (int round = 0; round < 3; ++round) {
    Write([](WriteBatch& batch) {
      for (int i = 0; i < 1000; ++i) batch.Put("L" + std::to_string(i), "small");
    });
    engine_->Flush();
    engine_->CompactRange({}, {});
  }
  EXPECT_EQ(FilesOfValues(), files);
  EXPECT_EQ(engine_->Sizes().garbage_bytes, 0u);
}

TEST_F(SeparateValuesTest, CountOnceAsLiveData) {
  DeleteMost();
  const EngineSizes sizes = engine_->Sizes();
  EXPECT_GE(sizes.live_bytes, values_.size() * 5000);
  EXPECT_LE(sizes.live_bytes, sizes.disk_bytes - sizes.garbage_bytes);
}

TEST_F(SeparateValuesTest, DeletedOnesAreGarbageUntilCollected) {
  DeleteMost();
  EngineSizes before = engine_->Sizes();
  EXPECT_GT(before.garbage_bytes, before.separate_bytes / 2);
  EXPECT_GE(before.disk_bytes, before.separate_bytes);
  EXPECT_LT(before.live_bytes, before.disk_bytes / 2);
  Collect(ReclaimScope::kOverdue);
  EXPECT_EQ(engine_->Sizes().garbage_bytes, before.garbage_bytes);
  Collect(ReclaimScope::kLargeValues);
  EngineSizes after = engine_->Sizes();
  EXPECT_LE(after.garbage_bytes, after.separate_bytes / 5 + 1);
  EXPECT_LT(after.disk_bytes, before.disk_bytes / 3);
  ExpectAllThere();
  engine_.reset();
  engine_ = home_.Open();
  ExpectAllThere();
}

TEST_F(SeparateValuesTest, FilesWithoutLiveOnesAreDeletedWithoutCollection) {
  Write([this](WriteBatch& batch) {
    for (const auto& [key, value] : values_) batch.Delete(key);
  });
  values_.clear();
  engine_->Flush();
  engine_->CompactRange({}, {});
  EXPECT_TRUE(FilesOfValues().empty());
  ExpectAllThere();
}

TEST_F(SeparateValuesTest, ASnapshotKeepsItsValues_OthersAreCollected) {
  auto snapshot = engine_->TakeSnapshot();
  const std::map<std::string, std::string> all = values_;
  DeleteMost();
  Collect(ReclaimScope::kAll);
  for (const auto& [key, value] : all) {
    std::string found;
    ASSERT_TRUE(engine_->Get(key, &found, snapshot.get())) << key;
    EXPECT_EQ(found, value);
  }
  snapshot.reset();
  ExpectAllThere();
}

TEST_F(SeparateValuesTest, StopCompacting_StopsCollection) {
  DeleteMost();
  const uint64_t garbage = engine_->Sizes().garbage_bytes;
  engine_->StopCompacting();
  Collect(ReclaimScope::kAll);
  engine_->CompactRange({}, {});
  EXPECT_EQ(engine_->Sizes().garbage_bytes, garbage);
  ExpectAllThere();
}

TEST_F(SeparateValuesTest, PauseCompactions_HoldsACompactionButNoRead) {
  // A second table with the same key, so that the compaction has to write.
  Write([this](WriteBatch& batch) { batch.Put(Key(0), values_[Key(0)]); });
  engine_->Flush();
  engine_->PauseCompactions(true);
  std::future<void> compaction = std::async(std::launch::async, [this] { engine_->CompactRange({}, {}); });
  EXPECT_EQ(compaction.wait_for(std::chrono::milliseconds(300)), std::future_status::timeout);
  ExpectAllThere();
  engine_->PauseCompactions(false);
  compaction.get();
  ExpectAllThere();
}

// The sizes are kept up to date with every change, so each kind of change has to count.
TEST(ModelEngineTest, Sizes_AreThoseOfAllKeptValues) {
  EngineHome home(EngineKind::kModel);
  std::unique_ptr<Engine> engine = home.Open();
  auto write = [&engine](absl::FunctionRef<void(WriteBatch&)> change) {
    auto batch = engine->NewBatch();
    change(*batch);
    engine->Write(*batch);
    return engine->Sizes().disk_bytes;
  };
  EXPECT_EQ(write([](WriteBatch& b) { b.Put("key", "1"); }), 3u + 1);
  EXPECT_EQ(write([](WriteBatch& b) { b.Put("key", "22"); }), 3u + 1 + 2)
      << "a crash brings the first value back";
  engine->Flush();
  EXPECT_EQ(write([](WriteBatch& b) { b.Put("key", "333"); }), 3u + 2 + 3);
  EXPECT_EQ(write([](WriteBatch& b) {
              b.Put("other", "4444");
              b.Put("other", "55555");
              b.Delete("key");
            }),
            3u + 2 + 3 + 5 + 5);
  home.Crash(&engine);
  engine = home.Open();
  EXPECT_EQ(engine->Sizes().disk_bytes, 3u + 2);
  EXPECT_EQ(engine->Sizes().live_bytes, 3u + 2);
  write([](WriteBatch& b) { b.Delete("key"); });
  engine->Flush();
  EXPECT_EQ(write([](WriteBatch& b) { b.Delete("key"); }), 3u) << "the deletion is kept until it is flushed";
  engine->Flush();
}

TEST(RocksEngineTest, SecondOpener_IsRefused) {
  EngineHome home(EngineKind::kRocks);
  auto first = home.Open();
  auto second = OpenRocksEngine(home.path(), {});
  ASSERT_FALSE(second.ok());
  EXPECT_EQ(second.status().code(), absl::StatusCode::kFailedPrecondition) << second.status();
}

TEST(RocksEngineTest, MissingManifestInAPathWithTheWordLock_IsNotTakenForASecondOpener) {
  EngineHome home(EngineKind::kRocks);
  const std::string path = home.path() + "/block-storage/LOCK/1";
  std::filesystem::create_directories(path);
  ASSERT_TRUE(OpenRocksEngine(path, {}).ok());
  for (const auto& file : std::filesystem::directory_iterator(path)) {
    if (file.path().filename().string().starts_with("MANIFEST")) std::filesystem::remove(file);
  }
  const absl::Status opened = OpenRocksEngine(path, {}).status();
  EXPECT_FALSE(opened.ok() || absl::IsFailedPrecondition(opened)) << opened;
}

TEST(RocksEngineTest, NewDatabase_LogsNoError) {
  EngineHome home(EngineKind::kRocks);
  ::testing::internal::CaptureStderr();
  auto engine = home.Open();
  EXPECT_EQ(::testing::internal::GetCapturedStderr(), "");
}

// The number of the engine's files that this process has open.
size_t OpenFiles(const std::string& directory) {
  size_t count = 0;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
    std::error_code gone;
    const std::string target = std::filesystem::read_symlink(entry.path(), gone).string();
    if (!gone && target.starts_with(directory) && (target.ends_with(".sst") || target.ends_with(".blob")))
      ++count;
  }
  return count;
}

TEST(RocksEngineTest, MaxOpenFiles_IsNotExceeded) {
  constexpr int kLimit = 20;
  constexpr int kFiles = 60;
  const std::string directory = ::testing::TempDir() + "/open-files-db";
  std::filesystem::remove_all(directory);
  RocksOptions options;
  options.max_open_files = kLimit;
  options.target_file_bytes = 16 << 10;
  options.level_base_bytes = 16 << 10;
  options.compaction_bytes_per_second = 0;
  for (int round = 0; round < 2; ++round) {  // opens a new database, then one with many files
    auto engine = OpenRocksEngine(directory, options);
    ASSERT_TRUE(engine.ok()) << engine.status();
    for (int i = 0; i < kFiles; ++i) {
      auto batch = (*engine)->NewBatch();
      batch->Put("k" + std::to_string(round * kFiles + i), std::string(16 << 10, 'v'));
      (*engine)->Write(*batch);
      (*engine)->Flush();
    }
    (*engine)->CompactRange({}, {});
    std::string value;
    for (int i = 0; i < (round + 1) * kFiles; ++i) {
      EXPECT_TRUE((*engine)->Get("k" + std::to_string(i), &value)) << i;
    }
    EXPECT_LE(OpenFiles(directory), static_cast<size_t>(kLimit));
  }
  std::filesystem::remove_all(directory);
}

TEST(RocksEngineTest, MissingDatabase_IsCreatedOnlyIfAsked) {
  auto engine = OpenRocksEngine(::testing::TempDir() + "/no-such-db", {.create_if_missing = false});
  ASSERT_FALSE(engine.ok());
  EXPECT_EQ(engine.status().code(), absl::StatusCode::kNotFound) << engine.status();
}

TEST(RocksEngineTest, CleanClose_KeepsEverything) {
  EngineHome home(EngineKind::kRocks);
  auto engine = home.Open();
  auto batch = engine->NewBatch();
  batch->Put("a", "1");
  engine->Write(*batch);
  engine.reset();
  engine = home.Open();
  std::string value;
  EXPECT_TRUE(engine->Get("a", &value));
}

}  // namespace
}  // namespace kvd::storage
