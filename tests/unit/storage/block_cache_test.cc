// What stays in the block cache of a real RocksDB while its files are replaced.
#include <gtest/gtest.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "base/random.h"
#include "storage/engine/engine.h"
#include "storage/engine/rocks_engine.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

constexpr size_t kDataBytes = 256 << 10;  // a thirty-second of the cache
constexpr int kRewrites = 20;

// The parameter is the size of a value.
class BlockCacheTest : public ::testing::TestWithParam<size_t> {
 protected:
  BlockCacheTest() {
    base::Random random(1);
    for (std::string& value : values_) {
      while (value.size() < GetParam()) value.push_back(static_cast<char>(random.Next()));
    }
  }

  static std::string Key(size_t i) { return "a" + std::to_string(1000 + i); }
  void RewriteAll() {
    const auto batch = engine_->NewBatch();
    for (size_t i = 0; i < values_.size(); ++i) batch->Put(Key(i), values_[i]);
    engine_->Write(*batch);
    engine_->CompactRange({}, {});
  }
  void ReadAll() {
    for (size_t i = 0; i < values_.size(); ++i) {
      std::string value;
      ASSERT_TRUE(engine_->Get(Key(i), &value));
      ASSERT_EQ(value, values_[i]);
    }
  }

  std::vector<std::string> values_{kDataBytes / GetParam()};
  EngineHome home_{EngineKind::kRocks};
  std::unique_ptr<Engine> engine_ = home_.Open();
};

TEST_P(BlockCacheTest, BlocksOfDeletedFiles_DoNotAccumulate) {
  for (int round = 0; round < kRewrites; ++round) {
    RewriteAll();
    ReadAll();
    ASSERT_GE(engine_->Sizes().cache_bytes, kDataBytes) << "round " << round;
    ASSERT_LE(engine_->Sizes().cache_bytes, 5 * kDataBytes) << "round " << round;
  }
}

TEST_P(BlockCacheTest, SmallCompactions_KeepTheBlocksOfOtherFiles) {
  RewriteAll();
  int evictions = 0;
  for (int round = 0; round < kRewrites; ++round) {
    ReadAll();
    const auto batch = engine_->NewBatch();
    batch->Put("b1", std::to_string(round));
    engine_->Write(*batch);
    engine_->CompactRange("b", "c");
    if (engine_->Sizes().cache_bytes < kDataBytes) ++evictions;
  }
  EXPECT_LE(evictions, 1);  // RewriteAll may have written almost enough for one
}

TEST_P(BlockCacheTest, ReadersAndOpenIterators_SurviveEvictions) {
  RewriteAll();
  const auto iterator = engine_->NewIterator({});
  std::atomic<bool> done{false};
  std::thread reader([&] {
    while (!done && !HasFailure()) ReadAll();
  });
  for (int round = 0; round < kRewrites; ++round) RewriteAll();
  done = true;
  reader.join();
  std::vector<std::string> found;
  for (; iterator->Valid(); iterator->Next()) found.emplace_back(iterator->value());
  EXPECT_EQ(found, values_);
}

INSTANTIATE_TEST_SUITE_P(InTablesAndInBlobFiles, BlockCacheTest,
                         ::testing::Values(1024, kSeparateValueBytes));

}  // namespace
}  // namespace kvd::storage
