#include "storage/engine/disk_budget.h"

#include <gtest/gtest.h>

namespace kvd::storage {
namespace {

class DiskBudgetTest : public ::testing::Test {
 protected:
  DiskBudgetTest() { EXPECT_TRUE(Admits()); }
  bool Admits() { return budget_.AdmitsPuts(usage_); }
  void Put(uint64_t bytes) {
    usage_.free_bytes -= bytes;
    usage_.written_bytes += bytes;
  }
  // A step whose old files stay on disk.
  void Rewrite(uint64_t bytes) {
    const DiskBudget::Loan loan(budget_, bytes);
    usage_.free_bytes -= bytes / 2;
    EXPECT_TRUE(Admits());
    usage_.free_bytes -= bytes / 2;
  }

  DiskBudget::Usage usage_{.free_bytes = 1800, .file_bytes = 10'000};
  DiskBudget budget_{
      {.reserve_bytes = 1600, .log_segment_bytes = 400, .free_bytes = [this] { return usage_.free_bytes; }}};
};

TEST_F(DiskBudgetTest, ReclaimBorrowsFromTheReserve_PutsKeepExactlyTheirSpace) {
  Rewrite(1000);
  EXPECT_TRUE(Admits());
  Put(200);
  EXPECT_TRUE(Admits());
  Put(1);
  EXPECT_FALSE(Admits());
}

TEST_F(DiskBudgetTest, ReplacedFilesStayOnDisk_StepsBorrowNothingUntilTheyGo) {
  usage_.free_bytes = 3400;
  {
    DiskBudget::Loan loan(budget_, 500);
    usage_.free_bytes -= 500;
    loan.Replaced(800, 500);
  }
  EXPECT_EQ(budget_.unreturned_bytes(), 800u);
  budget_.OnNewReclaim();
  EXPECT_EQ(budget_.ForReclaim(0), 2900 - 2400 - 100);
  // Another program takes the space after it has come back.
  usage_.free_bytes += 800;
  EXPECT_TRUE(Admits());
  usage_.free_bytes = 2000;
  EXPECT_EQ(budget_.ForReclaim(0), 2000 - 400 - 200);
}

TEST_F(DiskBudgetTest, OthersWriteDuringManySteps_TheStepsStillBorrow) {
  for (int i = 0; i < 20; ++i) {
    DiskBudget::Loan loan(budget_, 500);
    usage_.free_bytes += 800 - 500 - 300;
    loan.Replaced(800, 500);
    ASSERT_EQ(budget_.ForReclaim(0), 1800 - 400 - 200);
  }
}

TEST_F(DiskBudgetTest, PutsAreRefusedAnyway_ANewReclaimTriesAgain) {
  DiskBudget::Loan(budget_, 0).Replaced(800, 0);
  usage_.free_bytes = 1000;
  EXPECT_FALSE(Admits());
  EXPECT_LT(budget_.ForReclaim(0), 0);
  budget_.OnNewReclaim();
  EXPECT_EQ(budget_.ForReclaim(0), 900);
}

TEST_F(DiskBudgetTest, StepBeginsBeforeTheLastOneIsFreed_BothAreExcused) {
  Rewrite(600);
  Rewrite(600);
  Put(200);
  EXPECT_TRUE(Admits());
}

TEST_F(DiskBudgetTest, LoanIsReturned_ItExcusesNoLaterLoss) {
  Rewrite(1000);
  EXPECT_TRUE(Admits());
  usage_.free_bytes += 1000;
  EXPECT_TRUE(Admits());
  usage_.free_bytes -= 201;
  EXPECT_FALSE(Admits());
}

TEST_F(DiskBudgetTest, OtherProgramFillsTheDiskSlowly_OnlyTheLoanIsExcused) {
  const DiskBudget::Loan loan(budget_, 300);
  for (; usage_.free_bytes >= 1300; usage_.free_bytes -= 50) EXPECT_TRUE(Admits());
  EXPECT_FALSE(Admits());
}

TEST_F(DiskBudgetTest, Deletions_UseTheReserve_ButNotItsEnd) {
  usage_.unflushed_bytes = 800;
  EXPECT_TRUE(Admits());
  usage_.free_bytes -= 300;
  EXPECT_TRUE(Admits()) << "during the flush";
  usage_.unflushed_bytes = 0;
  usage_.file_bytes += 300;
  EXPECT_TRUE(Admits());
  usage_.unflushed_bytes = 1450;
  EXPECT_FALSE(Admits());
}

TEST_F(DiskBudgetTest, Reclaim_LeavesALogSegmentOnlyWhilePutsAreAdmitted) {
  EXPECT_EQ(budget_.ForReclaim(50), 1150);
  usage_.free_bytes = 500;
  EXPECT_FALSE(Admits());
  EXPECT_EQ(budget_.ForReclaim(50), 350);
}

TEST_F(DiskBudgetTest, Snapshot_LeavesTheSpaceOfUnflushedDataAndOfAReclaim) {
  usage_.free_bytes = 3000;
  usage_.unflushed_bytes = 300;
  EXPECT_TRUE(Admits());
  EXPECT_TRUE(budget_.CheckSnapshot(1000).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(budget_.CheckSnapshot(1001)));
  EXPECT_TRUE(absl::IsResourceExhausted(budget_.CheckSnapshot(UINT64_MAX)));
  const DiskBudget::Loan loan(budget_, 1);
  EXPECT_TRUE(absl::IsResourceExhausted(budget_.CheckSnapshot(1000)));
}

}  // namespace
}  // namespace kvd::storage
