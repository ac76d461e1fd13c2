#include "base/user_file.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "base/file_system.h"
#include "base/io_error.h"

namespace kvd::base {
namespace {

class UserFileTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(mkdtemp(root_.data()), nullptr);
    path_ = root_ + "/file";
  }
  void TearDown() override { std::filesystem::remove_all(root_); }

  std::string Read() const { return ReadUserFile(PosixFileSystem(), path_).value_or("failed"); }

  std::string root_ = testing::TempDir() + "/user-file-XXXXXX";
  std::string path_;
};

TEST_F(UserFileTest, NamedPipe_GivesItsBytesAgainUntilItHasNewOnes) {
  ASSERT_EQ(mkfifo(path_.c_str(), 0600), 0);
  const std::string first(200'000, 'a');  // more than a pipe holds
  std::jthread writer([&] { std::ofstream(path_) << first; });
  EXPECT_EQ(Read(), first);
  writer.join();
  EXPECT_EQ(Read(), first);

  writer = std::jthread([&] { std::ofstream(path_) << "second"; });
  std::string now = first;
  for (int i = 0; i < 10'000 && now == first; ++i, usleep(1000)) now = Read();
  EXPECT_EQ(now, "second");
}

TEST_F(UserFileTest, RegularFile_IsReadAnewEachTime) {
  EXPECT_TRUE(absl::IsNotFound(ReadUserFile(path_).status()));
  for (const std::string text : {"one", ""}) {
    std::ofstream(path_) << text;
    EXPECT_EQ(Read(), text);
    EXPECT_EQ(ReadUserFile(path_).value_or("failed"), text);
  }
}

TEST_F(UserFileTest, MoreThanTheLimit_IsRefused) {
  std::ofstream(path_) << "four";
  EXPECT_TRUE(ReadUserFile(path_, 4).ok() && ReadUserFile(PosixFileSystem(), path_, 4).ok());
  for (const std::string& path : {path_, std::string("/dev/zero")}) {
    EXPECT_EQ(ErrnoOf(ReadUserFile(path, 3).status()), EFBIG);
    EXPECT_EQ(ErrnoOf(ReadUserFile(PosixFileSystem(), path, 3).status()), EFBIG);
  }
}

}  // namespace
}  // namespace kvd::base
