#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>

#include "base/file_system.h"

namespace kvd::base {
namespace {

class HeldPathsTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(mkdtemp(root_.data()), nullptr);
    data_ = root_ + "/data";
    old_ = root_ + "/data.old";
    Fill("own");
    ASSERT_TRUE(fs_->Hold(data_ + "/").ok());
  }
  void TearDown() override { std::filesystem::remove_all(root_); }

  void Fill(const std::string& text) const {
    std::filesystem::create_directory(data_);
    std::ofstream(data_ + "/file") << text;
  }
  void Replace() const {
    std::filesystem::rename(data_, old_);
    Fill("other");
  }
  static std::string TextIn(const std::string& directory) {
    return ReadFile(PosixFileSystem(), directory + "/file").value_or("missing");
  }

  std::string root_ = testing::TempDir() + "/held-XXXXXX";
  std::string data_;
  std::string old_;
  const std::unique_ptr<FileSystem> fs_ = NewStoreFileSystem();
};

TEST_F(HeldPathsTest, Replaced_RefusesEachChangeAndReadsItsOwnFiles) {
  Replace();
  const std::string file = data_ + "/file";
  for (const absl::Status& status :
       {fs_->CheckHeld(), WriteFileAtomically(*fs_, file, "new"), fs_->Remove(file), fs_->RemoveAll(data_),
        fs_->Rename(file, file + "2"), fs_->CreateDirs(data_ + "/a/b"), fs_->Lock(data_ + "/lock").status(),
        fs_->Open(file, FileSystem::Mode::kReadWrite).status()}) {
    EXPECT_EQ(status, absl::FailedPreconditionError(data_ + " was replaced while it was in use"));
  }
  EXPECT_EQ(ReadFile(*fs_, file).value_or(""), "own");
  EXPECT_EQ(TextIn(data_), "other");
  EXPECT_EQ(PosixFileSystem().List(data_)->size(), 1U);
}

TEST_F(HeldPathsTest, ReplacedAfterTheCheck_TheChangeStaysInTheHeldDirectory) {
  const auto at = fs_->Resolve(data_ + "/file", FileSystem::Access::kChange);
  ASSERT_TRUE(at.ok()) << at.status();
  Replace();
  fs_->Release(data_);
  std::ofstream(at->name) << "late";
  EXPECT_EQ(TextIn(old_), "late");
  EXPECT_EQ(TextIn(data_), "other");
}

TEST_F(HeldPathsTest, MovedBack_TakesChangesAgain) {
  std::filesystem::rename(data_, old_);
  EXPECT_FALSE(fs_->CreateDirs(data_).ok());
  std::filesystem::rename(old_, data_);
  EXPECT_TRUE(WriteFileAtomically(*fs_, data_ + "/file", "new").ok());
  EXPECT_EQ(TextIn(data_), "new");
}

TEST_F(HeldPathsTest, EmptiedAndFilledAgain_TheLockShowsIt) {
  const auto lock = fs_->Lock(data_ + "/file");
  ASSERT_TRUE(lock.ok() && fs_->Hold(data_ + "/file").ok() && fs_->CheckHeld().ok());
  std::filesystem::remove(data_ + "/file");
  Fill("other");
  EXPECT_TRUE(absl::IsFailedPrecondition(fs_->Remove(data_ + "/file")));
}

TEST_F(HeldPathsTest, MovedWithALinkInItsPlace_IsStillInItsPlace) {
  std::filesystem::rename(data_, old_);
  std::filesystem::create_directory_symlink(old_, data_);
  EXPECT_TRUE(WriteFileAtomically(*fs_, data_ + "/file", "new").ok());
  EXPECT_EQ(TextIn(old_), "new");
}

}  // namespace
}  // namespace kvd::base
