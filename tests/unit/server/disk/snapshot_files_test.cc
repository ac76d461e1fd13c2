// Temporary files below the data directory, and the space on the disk that they may take.
#include "server/disk/snapshot_files.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "support/mem_file_system.h"

namespace kvd::server {
namespace {

using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr char kDir[] = "/snap";

class SnapshotFilesTest : public ::testing::Test {
 protected:
  SnapshotFilesTest() { EXPECT_TRUE(fs_.CreateDirs(kDir).ok()); }

  // A file with some bytes.
  std::shared_ptr<const SnapshotFiles::Temporary> MustWrite() {
    auto file = files_->NewFile();
    EXPECT_TRUE(base::WriteFileAtomically(fs_, file->path(), "bytes").ok());
    return file;
  }
  std::vector<std::string> OnDisk() { return *fs_.List(kDir); }

  base::MemFileSystem fs_;
  std::unique_ptr<SnapshotFiles> files_ = std::make_unique<SnapshotFiles>(fs_, kDir);
};

TEST_F(SnapshotFilesTest, TheLastReference_RemovesTheFile) {
  auto first = MustWrite();
  auto second = first;
  first.reset();
  EXPECT_THAT(OnDisk(), SizeIs(1));
  second.reset();
  EXPECT_THAT(OnDisk(), IsEmpty());
}

TEST_F(SnapshotFilesTest, ReferencesMayOutliveTheOwner_AndTheNextStartRemovesTheirFiles) {
  auto file = MustWrite();
  files_.reset();
  file.reset();
  EXPECT_THAT(OnDisk(), SizeIs(1));
  files_ = std::make_unique<SnapshotFiles>(fs_, kDir);
  ASSERT_TRUE(files_->RemoveLeftOver().ok());
  EXPECT_THAT(OnDisk(), IsEmpty());
}

}  // namespace
}  // namespace kvd::server
