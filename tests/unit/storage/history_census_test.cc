#include "storage/history_census.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>

#include "base/random.h"
#include "support/model_engine.h"

namespace kvd::storage {
namespace {

TEST(HistoryCensus, Between_RandomRevisionsWithGaps_EqualsTheSumOfEachRevision) {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    base::Random random(seed);
    // The sums overflow in every other run.
    const int64_t start = seed % 2 == 0 ? 2 : int64_t{1} << 62;
    HistoryCensus census;
    census.Reset(-1);
    std::map<int64_t, uint64_t> records;
    int64_t last = start, floor = start;
    const auto pick = [&] {
      return floor + static_cast<int64_t>(random.Below(static_cast<uint64_t>(last - floor) + 3));
    };
    for (int step = 0; step < 200; ++step) {
      last += random.Chance(0.1) ? 5 : 1;
      records[last] = random.Chance(0.7) ? 1 : 1 + random.Below(3);
      census.Add(last, records[last]);
      if (random.Chance(0.03)) {
        floor = std::min(pick(), last);
        census.ForgetBelow(floor);
        EXPECT_EQ(census.Between(floor - 1, last), std::nullopt);
      }
      const int64_t from = pick(), to = pick();
      Tally expected;
      for (const auto& [revision, count] : records) {
        if (revision >= from && revision <= to) expected.Add(revision, count);
      }
      ASSERT_EQ(census.Between(from, to), expected) << "seed " << seed << ", step " << step;
    }
  }
}

TEST(HistoryCensus, UpTo_CountsCompactedRecordsUntilTheyAreRemoved) {
  const std::unique_ptr<Engine> engine = OpenModelEngine(NewModelDisk());
  HistoryCensus census;
  census.Reset(10);
  census.Add(4, 2);
  census.Add(10, 3);
  census.Add(11, 1);
  EXPECT_EQ(HistoryCensus::BetweenRemovals(census).UpTo(10, *engine).records, (Tally{5, 38}));
  const DeadVersion dead[] = {{.revision = {10, 0}}, {.revision = {4, 1}}};
  ASSERT_TRUE(census.Remove(dead, *engine, *engine->NewBatch()));
  EXPECT_EQ(HistoryCensus::BetweenRemovals(census).UpTo(11, *engine).records, (Tally{4, 35}));
  EXPECT_EQ(HistoryCensus::BetweenRemovals(census).RemovedAt(10, *engine).records, (Tally{1, 10}));
  EXPECT_EQ(HistoryCensus::BetweenRemovals(census).RemovedAt(11, *engine).records, Tally{});
}

}  // namespace
}  // namespace kvd::storage
