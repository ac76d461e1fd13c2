#include "backup_facts.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/crc32c.h"
#include "base/file_system.h"
#include "storage/image/image_writer.h"
#include "support/mem_file_system.h"

namespace kvd::ctl {
namespace {

using ::testing::HasSubstr;

// etcd's key for a revision.
std::string At(char revision, bool tombstone = false) {
  std::string key(17, '\0');
  key[7] = revision;
  key[8] = '_';
  return tombstone ? key + "t" : key;
}

class BackupFactsTest : public ::testing::Test {
 protected:
  void Write(bool with_hash) {
    auto file = *fs_.Open("/backup", base::FileSystem::Mode::kCreate);
    storage::image::ImageWriter writer(*file);
    ASSERT_TRUE(writer.BeginBucket("key").ok());
    ASSERT_TRUE(writer.Put(At(2), std::string("\x0a\x01") + "a").ok());
    ASSERT_TRUE(writer.Put(At(3), std::string("\x0a\x01") + "b").ok());
    ASSERT_TRUE(writer.Put(At(4, true), std::string("\x0a\x01") + "a").ok());
    ASSERT_TRUE(writer.Put(At(5), std::string("\x0a\x01") + "b").ok());
    ASSERT_TRUE(writer.BeginBucket("meta").ok());
    ASSERT_TRUE(writer.Put("storageVersion", "3.7.0").ok());
    size_ = *writer.Finish();
    if (!with_hash) return;
    ASSERT_TRUE(storage::image::AppendSha256(*file, size_).ok());
  }

  base::MemFileSystem fs_;
  uint64_t size_ = 0;
};

TEST_F(BackupFactsTest, CountsKeysAsEtcdutlDoes) {
  Write(/*with_hash=*/true);
  const absl::StatusOr<SnapshotFacts> facts = InspectBackup(fs_, "/backup");
  ASSERT_TRUE(facts.ok()) << facts.status();
  EXPECT_EQ(facts->revision, 5);
  EXPECT_EQ(facts->total_keys, 5);
  EXPECT_EQ(facts->live_keys, 1);
  EXPECT_EQ(facts->total_bytes, size_);
  EXPECT_EQ(facts->version, "3.7.0");
}

TEST_F(BackupFactsTest, CutInTheChecksum_IsRefusedOrNotVerified) {
  Write(/*with_hash=*/true);
  EXPECT_TRUE(InspectBackup(fs_, "/backup")->has_checksum);
  auto file = *fs_.Open("/backup", base::FileSystem::Mode::kReadWrite);
  for (uint64_t left = 31; left > 0; --left) {
    ASSERT_TRUE(file->Truncate(size_ + left).ok());
    EXPECT_THAT(std::string(InspectBackup(fs_, "/backup").status().message()), HasSubstr("is cut off"));
  }
  ASSERT_TRUE(file->Truncate(size_).ok());
  EXPECT_FALSE(InspectBackup(fs_, "/backup")->has_checksum);
}

TEST_F(BackupFactsTest, DamagedFile_IsRefused) {
  Write(/*with_hash=*/true);
  auto file = *fs_.Open("/backup", base::FileSystem::Mode::kReadWrite);
  ASSERT_TRUE(file->WriteAt(size_ - 1, "x").ok());
  EXPECT_THAT(std::string(InspectBackup(fs_, "/backup").status().message()),
              HasSubstr("/backup is damaged: expected sha256 ["));
  ASSERT_TRUE(file->Truncate(size_ / 2).ok());
  EXPECT_THAT(std::string(InspectBackup(fs_, "/backup").status().message()), HasSubstr("cut off"));
  ASSERT_TRUE(file->Truncate(0).ok());
  EXPECT_THAT(std::string(InspectBackup(fs_, "/backup").status().message()),
              HasSubstr("not an etcd database"));
  EXPECT_TRUE(absl::IsNotFound(InspectBackup(fs_, "/none").status()));
}

}  // namespace
}  // namespace kvd::ctl
