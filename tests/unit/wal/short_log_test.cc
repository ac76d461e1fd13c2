// A log with Options::max_segments of 1.
#include "wal_fixture.h"

namespace kvd::wal {
namespace {

class ShortLog : public WalFixture {
 protected:
  ShortLog() { options_ = {.segment_bytes = 32'000, .max_segments = 1}; }

  std::unique_ptr<Wal> CreateWith(Index last, size_t bytes = 500) {
    auto wal = MustCreate();
    MustSave(*wal, {1, 1, last}, MakeEntries(1, last, 1, bytes));
    return wal;
  }
  void Checkpoint(Wal& wal) const {
    EXPECT_TRUE(wal.SaveSnapshot(marker_).ok());
    wal.ReleaseTo(marker_.index);
  }

  const SnapshotMarker marker_{20, 1, ""};
};

TEST_F(ShortLog, Marker_AfterFewBytes_KeepsTheWholeLogInASmallFile) {
  Checkpoint(*CreateWith(20, 10));
  EXPECT_EQ(MustOpen().contents.entries, MakeEntries(1, 20, 1, 10));
  EXPECT_LT(ReadSegment(Segments().front()).size(), 3000U);
}

TEST_F(ShortLog, Marker_OfTheLastEntry_DropsAllEntries) {
  Checkpoint(*CreateWith(20));
  ASSERT_EQ(Segments().size(), 1U);
  EXPECT_LT(ReadSegment(Segments().front()).size(), 2000U);
  EXPECT_EQ(*Wal::ReadSnapshotMarkers(*fs_, kDir), std::vector{marker_});
  EXPECT_EQ(MustOpen(marker_).contents.hard_state, (HardState{1, 1, 20}));
}

TEST_F(ShortLog, Marker_WithASecondMember_KeepsTheSegment) {
  auto wal = CreateWith(20);
  ASSERT_TRUE(wal->SaveSnapshot({20, 1, "\x08\x01\x10\x02"}).ok());  // a voter and a learner
  wal->ReleaseTo(20);
  wal.reset();
  EXPECT_EQ(MustOpen().contents.entries, MakeEntries(1, 20, 1, 500));
}

TEST_F(ShortLog, Marker_OfAnEarlierEntry_KeepsTheLaterOnes) {
  Checkpoint(*CreateWith(22));
  EXPECT_EQ(MustOpen(marker_).contents.entries, MakeEntries(21, 22, 1, 500));
}

TEST_F(ShortLog, Marker_RepeatedAfterAFailureAtAnyStep_LosesNoLaterEntry) {
  for (int steps = 0; steps < 30; ++steps) {
    fs_ = std::make_unique<base::MemFileSystem>();
    auto wal = CreateWith(20);
    fs_->SetFaultHook([left = steps](base::MemFileSystem::Op, const std::string&) mutable {
      return left-- > 0 ? absl::OkStatus() : absl::DataLossError("injected");
    });
    wal->SaveSnapshot(marker_).IgnoreError();
    wal.reset();
    fs_->SetFaultHook(nullptr);
    wal = MustOpen(Wal::ReadSnapshotMarkers(*fs_, kDir)->back()).wal;
    MustSave(*wal, {2, 1, 22}, MakeEntries(21, 22, 2));
    Checkpoint(*wal);
    wal.reset();
    EXPECT_EQ(MustOpen(marker_).contents.entries, MakeEntries(21, 22, 2)) << steps;
  }
}

}  // namespace
}  // namespace kvd::wal
