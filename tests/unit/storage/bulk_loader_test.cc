// Filling a new RocksDB database with sorted files (CreateRocksEngineForLoading).
#include <gtest/gtest.h>

#include <filesystem>
#include <map>
#include <string>

#include "base/executor.h"
#include "base/random.h"
#include "storage/engine/rocks_engine.h"
#include "storage/records.h"
#include "storage/store.h"
#include "support/model_engine.h"

namespace kvd::storage {
namespace {

// Keys are written, deleted and written again, so that a later run replaces or deletes records of earlier ones.
TEST(BulkLoader, StoreFilledInManyRuns_EqualsItsSource) {
  base::ThreadExecutor background("background"), syncing("syncing"), sorting("sorting");
  auto source = Store::Open(OpenModelEngine(NewModelDisk()), background);
  ASSERT_TRUE(source.ok()) << source.status();
  base::Random random(7);
  for (uint64_t i = 1; i <= 5000; ++i) {
    ApplyBatch batch = (*source)->BeginApply();
    const std::string key = "key" + std::to_string(random.Below(400));
    if (random.Below(4) == 0) {
      batch.DeleteRange({.key = key});
    } else {
      const size_t size = random.Below(100) == 0 ? 2 * kLargeValueBytes : random.Below(200);
      batch.Put({.key = key, .value = std::string(size, static_cast<char>('a' + i % 26))});
    }
    batch.Commit({.index = i, .term = 1});
  }

  const std::string path = std::filesystem::path(::testing::TempDir()) / "bulk_loader_test";
  std::filesystem::remove_all(path);
  {
    auto engine = CreateRocksEngineForLoading(path, {.load_run_bytes = 32 << 10}, sorting, syncing);
    ASSERT_TRUE(engine.ok()) << engine.status();
    StoreBuilder builder(**engine);
    (*source)->OpenImage()->ForEachRecord(
        [&](std::string_view bucket, std::string_view key, std::string_view value) {
          EXPECT_TRUE(builder.Add(bucket, key, value).ok());
          return true;
        });
    ASSERT_TRUE(builder.Finish().ok());
  }
  auto engine = OpenRocksEngine(path, {.create_if_missing = false});
  ASSERT_TRUE(engine.ok()) << engine.status();
  auto copy = Store::Open(*std::move(engine), background);  // compares the latest records with the history
  ASSERT_TRUE(copy.ok()) << copy.status();
  EXPECT_EQ((*copy)->HashKv(0).hash, (*source)->HashKv(0).hash);
  EXPECT_EQ((*copy)->live_keys(), (*source)->live_keys());
  OpResult expected, found;
  (*source)->Range({.key = "key", .range_end = "kez"}, &expected);
  (*copy)->Range({.key = "key", .range_end = "kez"}, &found);
  EXPECT_EQ(found.body, expected.body);
  copy->reset();
  std::filesystem::remove_all(path);
}

// Keys that are the beginnings of others, have zeros in them, or have long common beginnings.
TEST(BulkLoader, KeysOfAnyKind_AreSorted) {
  base::ThreadExecutor syncing("syncing"), sorting("sorting");
  const std::string path = std::filesystem::path(::testing::TempDir()) / "bulk_loader_keys_test";
  std::filesystem::remove_all(path);
  auto engine = CreateRocksEngineForLoading(path, {.load_run_bytes = 256 << 10}, sorting, syncing);
  ASSERT_TRUE(engine.ok()) << engine.status();
  base::Random random(11);
  std::map<std::string, std::string> expected;
  auto batch = (*engine)->NewBatch();
  for (int i = 0; i < 50'000; ++i) {
    std::string key = TableKey(Table::kLatest, random.Below(2) == 0 ? "" : "/registry/pods/default/");
    if (random.Below(100) == 0) key.append(2000 + random.Below(3), 'x');
    for (uint64_t more = random.Below(20); more > 0; --more) key += "\0a\xff"[random.Below(3)];
    if (random.Below(10) == 0) {
      batch->Delete(key);
      expected.erase(key);
    } else {
      batch->Put(key, expected[key] = std::to_string(i));
    }
  }
  (*engine)->Write(*batch);
  (*engine)->Flush();
  auto found =
      (*engine)->NewIterator({.lower = TableKey(Table::kLatest, {}), .upper = TableEnd(Table::kLatest)});
  for (const auto& [key, value] : expected) {
    ASSERT_TRUE(found->Valid());
    ASSERT_EQ(found->key(), key);
    ASSERT_EQ(found->value(), value);
    found->Next();
  }
  EXPECT_FALSE(found->Valid());
  found.reset();
  engine->reset();
  std::filesystem::remove_all(path);
}

}  // namespace
}  // namespace kvd::storage
