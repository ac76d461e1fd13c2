// What a power failure leaves of a log that does not sync each write.
#include <gtest/gtest.h>

#include "base/random.h"
#include "wal/log_barrier.h"
#include "wal_fixture.h"

namespace kvd::wal {
namespace {

class NoFsyncTest : public WalFixture {
 protected:
  NoFsyncTest() {
    options_.no_fsync = true;
    options_.barrier = std::make_shared<LogBarrier>();
  }
  static void Save(Wal& wal, Term term = 1) {
    const Index index = wal.last_index() + 1;
    const HardState state{term, 1, index};
    ASSERT_TRUE(wal.Append(&state, {MakeEntry(index, term, 500)}).ok());
    ASSERT_TRUE(wal.Save().ok());
  }
  Contents AfterPowerFailure(const base::MemFileSystem::CrashOptions& crash = {0, 0, 0}) {
    const auto crashed = fs_->CrashClone(random_, crash);
    const SnapshotMarker from = Wal::ReadSnapshotMarkers(*crashed, kDir).value().back();
    return Wal::Open(*crashed, kDir, from, {.no_fsync = true}).value().contents;
  }

  base::Random random_{1};
};

TEST_F(NoFsyncTest, Save_SyncsOnlyANewTerm) {
  const auto wal = MustCreate();
  for (int i = 0; i < 3; ++i) Save(*wal);
  EXPECT_EQ(AfterPowerFailure().entries.size(), 1u);
  Save(*wal, 2);
  Save(*wal, 2);
  EXPECT_EQ(AfterPowerFailure().entries.size(), 4u);
  ASSERT_TRUE(wal->Sync().ok());
  EXPECT_EQ(AfterPowerFailure().entries.size(), 5u);
}

TEST_F(NoFsyncTest, PowerFailure_KeepsAllBeforeTheBarrierOrTheMarker) {
  options_.max_segments = 1;
  std::unique_ptr<Wal> wal = MustCreate();
  SnapshotMarker marker;
  Index safe = 0;
  for (int i = 0; i < 400; ++i) {
    Save(*wal);
    if (random_.Chance(0.1)) {
      ASSERT_TRUE(options_.barrier->Pass().ok());
      safe = wal->last_index();
    } else if (random_.Chance(0.03)) {
      marker = {safe = wal->last_index(), 1, ""};
      ASSERT_TRUE(wal->SaveSnapshot(marker).ok());
      wal->ReleaseTo(safe);
    } else if (random_.Chance(0.03)) {
      wal.reset();
      wal = MustOpen(marker).wal;
    }
    const Contents found = AfterPowerFailure({});
    ASSERT_EQ(found.snapshots.back(), marker);
    ASSERT_EQ(found.repair.value_or(Repair()).broken_copy, "");
    const Index last = marker.index + found.entries.size();
    ASSERT_GE(last, safe);
    ASSERT_EQ(found.entries, MakeEntries(marker.index + 1, last, 1, 500));
  }
}

TEST_F(NoFsyncTest, ReceivedSnapshot_CountsAfterTheNextSave) {
  const auto wal = MustCreate();
  Save(*wal);
  ASSERT_TRUE(wal->SaveSnapshot({100, 1, ""}).ok());
  MustSave(*wal, {1, 1, 100}, {});
  EXPECT_EQ(AfterPowerFailure().snapshots.back().index, 100u);
}

TEST_F(NoFsyncTest, Barrier_AfterAFailedSync_StaysClosed) {
  const auto wal = MustCreate();
  FailOneSync();
  EXPECT_FALSE(options_.barrier->Pass().ok());
  EXPECT_FALSE(options_.barrier->Pass().ok());
}

}  // namespace
}  // namespace kvd::wal
