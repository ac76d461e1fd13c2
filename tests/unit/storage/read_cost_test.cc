// What reads have to examine in a store with a past, and when dead data leave the disk. The tests count work, not time.
#include <gtest/gtest.h>
#include <rocksdb/perf_context.h>
#include <rocksdb/perf_level.h>

#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "storage/index/key_index.h"
#include "storage/index/past_counts.h"
#include "storage/reading/previous_records.h"
#include "storage/store.h"
#include "storage/store_stats.h"
#include "storage_test_util.h"
#include "support/sim_executor.h"

namespace kvd::storage {
namespace {

std::string NumberedKey(uint64_t number) {
  return "k" + std::to_string(1'000'000 + number);
}

TEST(IndexCost, WalksAndCounts_ExamineOnlyWhatHasTurnedSinceTheirRevision) {
  constexpr int64_t kKeys = 50'000;
  KeyIndex index;
  for (uint64_t i = 0; i < kKeys; ++i) index.Append(NumberedKey(i), {.mod_main = 2});
  for (uint64_t i = 0; i < kKeys; ++i) {
    if (i != kKeys / 2) index.Append(NumberedKey(i), {.mod_main = 3, .tombstone = i < kKeys - 10'000});
  }
  index.Append(NumberedKey(kKeys - 5'000), {.mod_main = 4, .tombstone = true});
  const std::string end = NumberedKey(kKeys - 9'999);
  const auto interval = base::KeyInterval::Between("k", end);
  int64_t seen = 0;
  const auto see = [&seen](std::string_view, const KeyVersion&) { return ++seen > 0; };
  std::string next;
  EXPECT_TRUE(index.Walk(interval, {}, 3, 10, see, &next));
  EXPECT_TRUE(index.WalkBack(interval, 3, 10, see, &next));
  EXPECT_EQ(seen, 4);
  int64_t count = 0;
  EXPECT_TRUE(index.CountAt(base::KeyInterval::All(), {}, 3, 100, &count, &next));
  EXPECT_EQ(count, 10'001);
  EXPECT_FALSE(index.CountAt(base::KeyInterval::All(), {}, 2, 100, &count, &next));
}

TEST(IndexCost, PagesOfAList_CountEachKeyAtMostTwice) {
  constexpr uint64_t kKeys = 10'000, kPage = 100;
  PastCounts counts;
  uint64_t examined = 0;
  // Revision r has the first r * kKeys keys.
  const auto count = [&](const base::KeyInterval& page, uint64_t revision) {
    return static_cast<uint64_t>(
        counts.Count(page, static_cast<int64_t>(revision), [&](const base::KeyInterval& part) {
          const auto number = [](std::string_view key) {
            return std::stoull(std::string(key.substr(1))) - 1'000'000;
          };
          const uint64_t keys =
              (part.is_open() ? revision * kKeys : number(part.end())) - number(part.start());
          examined += keys;
          return static_cast<int64_t>(keys);
        }));
  };
  for (uint64_t done = 0; done < kKeys; done += kPage) {
    ASSERT_EQ(count(base::KeyInterval::From(NumberedKey(done)), 1), kKeys - done);
    ASSERT_EQ(count(base::KeyInterval::From(NumberedKey(done)), 2), 2 * kKeys - done);
    const std::string first = NumberedKey(0), end = NumberedKey(3 * kKeys - done);
    ASSERT_EQ(count(done == 0 ? base::KeyInterval::From(first) : base::KeyInterval::Between(first, end), 3),
              3 * kKeys - done);
  }
  EXPECT_LE(examined, (1 + 2 + 3 + 3) * kKeys);
  EXPECT_EQ(count(base::KeyInterval::From(NumberedKey(5)), 1), kKeys - 5) << "a list that starts again";
}

class ReadCostTest : public ::testing::Test {
 protected:
  void Open(EngineKind kind) {
    store_.reset();
    if (home_ == nullptr) home_ = std::make_unique<EngineHome>(kind);
    store_ = Store::Open(home_->Open(), *background_, {.min_garbage_bytes = 1 << 20}).value();
  }
  void Apply(absl::FunctionRef<void(ApplyBatch&)> change) {
    ApplyBatch batch = store_->BeginApply();
    change(batch);
    ASSERT_TRUE(batch.Commit({.index = store_->applied().index + 1, .term = 1}));
  }
  void Put(uint64_t first, uint64_t end, size_t bytes) {
    std::string value(bytes, 0);
    Apply([&](ApplyBatch& batch) {
      for (uint64_t i = first; i < end; ++i) {
        for (char& c : value) c = static_cast<char>(random_.Below(256));
        batch.Put({.key = NumberedKey(i), .value = value});
      }
    });
  }
  void Delete(uint64_t first, uint64_t end) {
    Apply([&](ApplyBatch& batch) {
      batch.DeleteRange({.key = NumberedKey(first), .range_end = NumberedKey(end)});
    });
  }
  void Compact(int64_t revision) {
    Apply([&](ApplyBatch& batch) { batch.Compact(revision); });
    world_.RunFor(std::chrono::seconds(10));
    ASSERT_FALSE(store_->is_sweeping());
  }
  // As a member calls it. Returns the bytes on disk.
  uint64_t HintTwice(absl::FunctionRef<void()> between = [] {}) {
    for (int i = 0; i < 2; ++i) {
      between();
      store_->HintGarbage(*background_);
      world_.RunFor(std::chrono::seconds(10));
    }
    return store_->engine_sizes().disk_bytes;
  }

  base::Random random_{1};
  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> background_ = world_.NewExecutor("background");
  std::unique_ptr<EngineHome> home_;
  std::unique_ptr<Store> store_;
};

TEST_F(ReadCostTest, Pages_OfReplacedKeys_CountWhatIsLeft) {
  constexpr uint64_t kKeys = 9'000, kPage = 500;
  Open(EngineKind::kModel);
  Put(0, kKeys, 1);
  const int64_t revision = store_->current_revision();
  Delete(0, kKeys);
  Put(kKeys / 2, 2 * kKeys, 1);
  const auto count = [&](uint64_t from, uint64_t to, int64_t at) {
    OpResult page;
    store_->Range({.key = NumberedKey(from), .range_end = NumberedKey(to), .limit = kPage, .revision = at},
                  &page);
    return static_cast<uint64_t>(page.count);
  };
  for (uint64_t done = 0; done < kKeys; done += kPage) {
    ASSERT_EQ(count(done, 2 * kKeys, revision), kKeys - done);
    ASSERT_EQ(count(done, 2 * kKeys, revision + 1), 0U);
    ASSERT_EQ(count(0, kKeys - done, revision), kKeys - done);
  }
}

TEST_F(ReadCostTest, Count_AtOldRevisions_EqualsAModel) {
  constexpr uint64_t kSpace = 12'000;
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    store_.reset();
    home_.reset();
    Open(EngineKind::kModel);
    random_ = base::Random(seed);
    std::set<uint64_t> live;
    std::map<int64_t, std::set<uint64_t>> states;
    for (int step = 0; step < 40; ++step) {
      const uint64_t first = random_.Below(kSpace);
      const uint64_t end = first + 1 + random_.Below(random_.Chance(0.5) ? 3 : 4'000);
      if (random_.Chance(0.6)) {
        Put(first, end, 1);
        for (uint64_t i = first; i < end; ++i) live.insert(i);
      } else {
        Delete(first, end);
        live.erase(live.lower_bound(first), live.lower_bound(end));
      }
      states[store_->current_revision()] = live;
      if (states.size() > 8) {
        states.erase(states.begin(), std::next(states.begin(), 3));
        Compact(states.begin()->first);
      }
      if (random_.Chance(0.1)) {
        store_->Flush();
        Open(EngineKind::kModel);
      }
      for (const auto& [revision, keys] : states) {
        const uint64_t from = random_.Below(kSpace), to = from + random_.Below(kSpace);
        OpResult page;
        store_->Range(
            {.key = NumberedKey(from), .range_end = NumberedKey(to), .limit = 70, .revision = revision},
            &page);
        ASSERT_TRUE(page.ok());
        ASSERT_EQ(page.count, std::distance(keys.lower_bound(from), keys.lower_bound(to)))
            << "seed " << seed << ", step " << step << ", revision " << revision;
      }
    }
  }
}

TEST_F(ReadCostTest, List_AmongDeletedKeys_StepsOverFewOfThemInRocksDb) {
  Open(EngineKind::kRocks);
  Put(0, 9'000, 10);
  Open(EngineKind::kRocks);
  Delete(0, 3'000);
  Delete(3'002, 6'000);
  Delete(6'001, 9'000);
  for (const bool compacted : {false, true}) {
    if (compacted) Compact(store_->current_revision());
    Open(EngineKind::kRocks);  // empties the caches
    rocksdb::SetPerfLevel(rocksdb::kEnableCount);
    rocksdb::get_perf_context()->Reset();
    OpResult list;
    store_->Range({.key = "k", .range_end = "l"}, &list);
    EXPECT_EQ(list.count, 3);
    EXPECT_GT(rocksdb::get_perf_context()->user_key_comparison_count, 0U);
    EXPECT_LT(rocksdb::get_perf_context()->internal_delete_skipped_count, 200U);
    EXPECT_EQ(store_->damage(), "");
  }
}

TEST_F(ReadCostTest, EstimateRange_BesideALargeOpenBatch_IsNotShort) {
  Open(EngineKind::kModel);
  Put(0, 5'000, 1);
  Apply([&](ApplyBatch& batch) {
    batch.DeleteRange({.key = "k", .range_end = "l"});
    EXPECT_GE(store_->EstimateRange({.key = "k", .range_end = "l", .limit = 1}).keys_before, 5'000);
  });
  EXPECT_EQ(store_->EstimateRange({.key = "k", .range_end = "l", .limit = 1}).keys_before, 0);
}

TEST_F(ReadCostTest, PreviousRecords_SweptAfterTheyWereAdded_AreLeftOutWithoutDamage) {
  Open(EngineKind::kModel);
  Put(0, 2, 100);
  Put(0, 2, 200);  // revisions 4 and 5
  const std::vector<Event> events = store_->Events(base::KeyInterval::All(), {.from_revision = 2}).events;
  PreviousRecords previous(*store_);
  for (size_t i = 0; i < events.size(); ++i)
    EXPECT_EQ(previous.Add(i, events[i]), i < 2 ? 0 : events[i - 2].kv.size());
  Compact(4);
  std::map<size_t, std::string> read;
  previous.Read(events.size(), [&read](size_t i, std::string_view record) { read[i] = record; });
  EXPECT_EQ(read, (std::map<size_t, std::string>{{3, std::string(events[1].kv.view())}}));
  EXPECT_EQ(store_->damage(), "");
}

TEST_F(ReadCostTest, HintGarbage_StoreHasShrunk_FreesTheDiskSpaceOnceItIsQuiet) {
  Open(EngineKind::kRocks);
  for (const size_t bytes : {size_t{1'000}, size_t{100'000}}) {
    const uint64_t keys = 4'000'000 / bytes;
    Put(0, keys, bytes);
    store_->Flush();
    const uint64_t full = HintTwice();
    Delete(keys / 4, keys);
    Compact(store_->current_revision());
    EXPECT_GE(HintTwice([&] { Put(0, 1, 100'000); }), full) << "writes will free it";
    EXPECT_LT(HintTwice(), full * 3 / 4) << bytes;
    Delete(0, keys);
    Compact(store_->current_revision());
    store_->Flush();
    Open(EngineKind::kRocks);
    EXPECT_LT(HintTwice(), 100'000U) << "after a restart";
  }
}

}  // namespace
}  // namespace kvd::storage
