#include "storage/history_loader.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "storage/records.h"
#include "storage_test_util.h"
#include "support/sim_executor.h"

namespace kvd::storage {
namespace {

class HistoryLoaderTest : public ::testing::Test {
 protected:
  static constexpr int64_t kRecords = 20'000;

  HistoryLoaderTest() {
    for (int64_t main = 1; main <= kRecords; ++main) {
      std::string record;
      AppendKeyValue(record, {.key = std::to_string(main), .mod_revision = main, .value = "v"});
      Write(main, record);
    }
  }
  void Write(int64_t main, std::string_view record) {
    auto batch = engine_->NewBatch();
    batch->Put(RevisionTableKey({main, 0}, false), record);
    engine_->Write(*batch);
  }
  // Returns the number of records, and expects each in its place.
  static int64_t ReadAll(HistoryLoader& loader, bool damaged = false) {
    int64_t count = 0;
    HistoryLoader::Chunk chunk;
    while (!chunk.last) {
      chunk = loader.Next();
      size_t at = 0;
      for (const HistoryLoader::Record& record : chunk.records) {
        EXPECT_EQ(record.version.mod_main, ++count);
        EXPECT_EQ(chunk.keys.substr(at, record.key_size), std::to_string(count));
        at += record.key_size;
      }
    }
    EXPECT_EQ(chunk.damaged, damaged);
    return count;
  }

  EngineHome home_{EngineKind::kRocks};
  std::unique_ptr<Engine> engine_ = home_.Open();
  base::ThreadExecutor helper_{"helper"};
};

TEST_F(HistoryLoaderTest, WithAnyReadAhead_GivesEachRecordOnceInOrder) {
  for (size_t ahead : {0, 1, 200'000, 1 << 30}) {
    HistoryLoader loader(*engine_, helper_, ahead);
    EXPECT_EQ(ReadAll(loader), kRecords);
  }
}

TEST_F(HistoryLoaderTest, HelperThatRunsTooLate_IsNotNeeded_AndDoesNotUseTheEngine) {
  base::SimScheduler world(1);
  const auto late = world.NewExecutor("late");
  {
    HistoryLoader read(*engine_, *late, 1 << 30), unread(*engine_, *late, 1 << 30);
    EXPECT_EQ(ReadAll(read), kRecords);
  }
  engine_.reset();
  world.RunFor(std::chrono::seconds(1));
}

TEST_F(HistoryLoaderTest, EngineMayCloseRightAfterAnUnfinishedLoader) {
  for (int i = 0; i < 10; ++i) {
    EXPECT_FALSE(HistoryLoader(*engine_, helper_, 1 << 30).Next().last);
    engine_.reset();
    engine_ = home_.Open();
  }
}

TEST_F(HistoryLoaderTest, DamagedRecord_EndsTheHistory) {
  Write(5000, "\x0a\x7f");
  HistoryLoader loader(*engine_, helper_, 1 << 30);
  EXPECT_EQ(ReadAll(loader, /*damaged=*/true), 4999);
}

}  // namespace
}  // namespace kvd::storage
