#include "base/late_remover.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "support/mem_file_system.h"
#include "support/sim_executor.h"

namespace kvd::base {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class LateRemoverTest : public ::testing::Test {
 protected:
  LateRemoverTest()
      : executor_(world_.NewExecutor("background")),
        remover_(fs_, executor_.get(), {[this] { return std::exchange(copied_, false); }, seconds(60)}) {
    EXPECT_TRUE(fs_.CreateDirs("/d").ok());
  }
  void Write(const std::string& name, size_t bytes = 1000) {
    EXPECT_TRUE(WriteFileAtomically(fs_, "/d/" + name, std::string(bytes, 'x')).ok());
  }

  bool copied_ = false;
  MemFileSystem fs_;
  SimScheduler world_{1};
  std::unique_ptr<Executor> executor_;
  LateRemover remover_;
};

TEST_F(LateRemoverTest, FilesStay_WhileTheDirectoryIsCopied) {
  Write("a");
  Write("b");
  remover_.Remove({"/d/a"});
  world_.RunFor(seconds(1));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("b"));
  copied_ = true;
  remover_.Remove({"/d/b", "/d/b"});
  world_.RunFor(seconds(58));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("b"));
  world_.RunFor(seconds(5));
  EXPECT_THAT(*fs_.List("/d"), IsEmpty());
}

TEST_F(LateRemoverTest, NearlyFullDisk_KeepsOnlyLittle) {
  Write("a", 10'000);
  Write("b", 10'000);
  fs_.SetCapacity(20'000 + 100'000);
  copied_ = true;
  remover_.Remove({"/d/a", "/d/b"});  // an eighth of the free space is 12,500
  world_.RunFor(seconds(2));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("b"));
  remover_.RemoveSoon();
  world_.RunFor(seconds(2));
  EXPECT_THAT(*fs_.List("/d"), IsEmpty());
}

TEST_F(LateRemoverTest, NewFileOfTheSameName_IsKept) {
  Write("a");
  copied_ = true;
  remover_.Remove({"/d/a"});
  remover_.Keep("/d/a");
  world_.RunFor(seconds(120));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("a"));
}

TEST(WatchOpens, TellsOfTheDirectory_NotOfItsFiles) {
  const std::string dir = ::testing::TempDir() + "kvd-watch-" + std::to_string(getpid());
  FileSystem& fs = PosixFileSystem();
  ASSERT_TRUE(fs.CreateDirs(dir + "/inner").ok());
  const std::function<bool()> opened = WatchOpens(dir);
  EXPECT_FALSE(opened());
  ASSERT_TRUE(fs.Open(dir + "/file", FileSystem::Mode::kCreate).ok());
  ASSERT_TRUE(fs.List(dir + "/inner").ok());
  EXPECT_FALSE(opened());
  ASSERT_TRUE(fs.List(dir).ok());
  EXPECT_TRUE(opened());
  EXPECT_FALSE(opened());
  EXPECT_FALSE(WatchOpens(dir + "/missing")());
  ASSERT_TRUE(fs.RemoveAll(dir).ok());
}

}  // namespace
}  // namespace kvd::base
