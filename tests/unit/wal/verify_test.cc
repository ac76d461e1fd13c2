// The verification of the segments of an open log, and the removal of a damaged one.
#include "wal/verify.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "wal_fixture.h"

namespace kvd::wal {
namespace {

class VerifySegmentTest : public WalFixture {
 protected:
  void SetUp() override {
    wal_ = MustCreate();
    while (Segments().size() < 3) Write();
    for (int i = 0; i < 5; ++i) Write();
  }
  void Write() {
    ++last_;
    MustSave(*wal_, {.term = 1, .vote = 0, .commit = last_}, {MakeEntry(last_, 1, 300)});
  }
  absl::Status Verify(const std::string& segment) {
    SegmentName name;
    SegmentName::Parse(segment, &name);
    return VerifySegment(*fs_, kDir, name, [this](const std::string& path) {
      return fs_->Open(path, base::FileSystem::Mode::kRead);
    });
  }

  std::unique_ptr<Wal> wal_;
  Index last_ = 0;
};

TEST_F(VerifySegmentTest, DamageInAnySegment_IsFoundThere) {
  for (const std::string& segment : Segments()) {
    const std::string intact = ReadSegment(segment);
    std::string flipped = intact;
    flipped[600] ^= 1;
    // Zeros from the start of a record on look like the end of the segment.
    const std::string zeros = intact.substr(0, 16) + std::string(intact.size() - 16, '\0');
    for (const std::string& damaged : {flipped, zeros, intact.substr(0, 1000)}) {
      Overwrite(segment, damaged);
      for (const std::string& other : Segments()) {
        EXPECT_EQ(absl::IsDataLoss(Verify(other)), other == segment) << segment << ": " << Verify(other);
      }
    }
    Overwrite(segment, intact);
    EXPECT_EQ(Verify(segment), absl::OkStatus());
  }
}

TEST_F(VerifySegmentTest, WriteThatIsUnderWay_IsNoDamage) {
  std::string bytes = ReadSegment(Segments().back());
  const size_t end = bytes.find_last_not_of('\0');
  bytes.replace((end / 8 + 1) * 8, 4, "torn");
  Overwrite(Segments().back(), bytes);
  EXPECT_EQ(Verify(Segments().back()), absl::OkStatus());
}

TEST_F(VerifySegmentTest, AbandonedSegment_IsRemovedOnceItIsNotNeeded) {
  const std::string damaged = Segments().back();
  std::string bytes = ReadSegment(damaged);
  bytes[600] ^= 1;
  Overwrite(damaged, bytes);
  wal_->Abandon(2);
  Write();
  wal_->ReleaseTo(last_ - 1);
  EXPECT_EQ(Segments().front(), damaged);

  const SnapshotMarker marker{.index = last_, .term = 1, .conf_state = ""};
  ASSERT_TRUE(wal_->SaveSnapshot(marker).ok());
  wal_->ReleaseTo(last_);
  Write();
  EXPECT_EQ(Segments().size(), 1u);
  EXPECT_EQ(Verify(damaged), absl::OkStatus());
  wal_.reset();
  EXPECT_TRUE(Wal::ReadSnapshotMarkers(*fs_, kDir).ok());
  EXPECT_EQ(MustOpen(marker).contents.entries.size(), 1u);
}

}  // namespace
}  // namespace kvd::wal
