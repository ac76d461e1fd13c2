// What can be restored, from the names of an archive's files.
#include "server/archive/catalogue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "support/mem_file_system.h"

namespace kvd::server::archive {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

SegmentName Entries(int first, int last) {
  return {raft::Index(first), raft::Index(last), last, last * int64_t{1000}, last * int64_t{1000}};
}
BaseName Base(int index) {
  return {{raft::Index(index), index, index * int64_t{1000}}};
}
std::vector<int> Lasts(const std::vector<SegmentName>& segments) {
  std::vector<int> lasts;
  for (const SegmentName& segment : segments) lasts.push_back(static_cast<int>(uint64_t{segment.last}));
  return lasts;
}

TEST(ArchiveCatalogue, SegmentsOfTwoWriters_AreJoined) {
  Timeline timeline;
  timeline.segments = {Entries(1, 10), Entries(5, 8), Entries(5, 15), Entries(11, 12), Entries(13, 20)};
  EXPECT_THAT(Lasts(SegmentsAfter(timeline, 0)), ElementsAre(10, 15, 20));
  EXPECT_THAT(Lasts(SegmentsAfter(timeline, 9)), ElementsAre(15, 20));
  EXPECT_THAT(SegmentsAfter(timeline, 20), IsEmpty());
  EXPECT_THAT(SegmentsAfter(timeline, 30), IsEmpty());
}

TEST(ArchiveCatalogue, AMissingSegment_EndsARange_UntilTheNextBase) {
  Timeline timeline;
  timeline.bases = {Base(5), Base(8), Base(25)};
  timeline.segments = {Entries(1, 10), Entries(16, 20), Entries(21, 30)};
  timeline.newest = Mark{30, 30, 99'000};
  const std::vector<Range> ranges = RestorableRanges(timeline);
  ASSERT_THAT(ranges, SizeIs(2));
  EXPECT_EQ(ranges[0].first.index, 5);
  EXPECT_EQ(ranges[0].last.index, 10);
  EXPECT_EQ(ranges[1].first.index, 25);
  EXPECT_EQ(ranges[1].last, (Mark{30, 30, 99'000}));
  EXPECT_EQ(timeline.end(), 99'000);
}

TEST(ArchiveFileTarget, MissingDirectory_IsNotMade) {
  base::MemFileSystem fs;
  const auto target = MakeFileTarget(fs, "/mnt/backup", 0, 1);
  EXPECT_TRUE(absl::IsFailedPrecondition(PutBytes(*target, "t/a", "x")));
  EXPECT_FALSE(*fs.Exists("/mnt"));
  ASSERT_TRUE(fs.CreateDirs("/mnt/backup").ok());
  EXPECT_TRUE(PutBytes(*target, "t/a", "x").ok());
  EXPECT_EQ(GetBytes(*target, "t/a", 10).value(), "x");
  EXPECT_TRUE(absl::IsDataLoss(GetBytes(*target, "t/a", 0).status()));
  EXPECT_TRUE(absl::IsNotFound(GetBytes(*target, "t/b", 10).status()));
}

TEST(ArchiveFileTarget, AFailedWrite_LeavesNothing) {
  base::MemFileSystem fs;
  ASSERT_TRUE(fs.CreateDirs("/backup").ok());
  const auto target = MakeFileTarget(fs, "/backup", 0, 1);
  int pieces = 0;
  const absl::Status put = target->Put("t/a", [&]() -> absl::StatusOr<std::string> {
    if (++pieces == 3) return absl::CancelledError("enough");
    EXPECT_THAT(target->Files("t", "").value(), IsEmpty());
    return std::string("piece");
  });
  EXPECT_TRUE(absl::IsCancelled(put));
  EXPECT_THAT(*fs.List("/backup/t"), IsEmpty());
}

TEST(ArchiveFileTarget, Tidy_RemovesWhatOthersHaveLeft) {
  base::MemFileSystem fs;
  ASSERT_TRUE(fs.CreateDirs("/backup").ok());
  const auto old = MakeFileTarget(fs, "/backup", 0, 1);
  const auto target = MakeFileTarget(fs, "/backup", 0, 2);
  const absl::Status put = old->Put("t/a", [&]() -> absl::StatusOr<std::string> {
    EXPECT_THAT(*fs.List("/backup/t"), SizeIs(1));
    EXPECT_TRUE(target->Tidy("t").ok());
    return std::string();
  });
  EXPECT_FALSE(put.ok());  // it begins anew
  EXPECT_THAT(target->Directories().value(), IsEmpty());
}

}  // namespace
}  // namespace kvd::server::archive
