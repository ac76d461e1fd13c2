#include "base/late_remover.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <memory>
#include <string>

#include "base/copy_watch.h"
#include "base/removed_file.h"
#include "support/mem_file_system.h"
#include "support/sim_executor.h"

namespace kvd::base {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// A real directory with the file "live".
class RealDirectoryTest : public ::testing::Test {
 protected:
  RealDirectoryTest() {
    EXPECT_TRUE(real_.CreateDirs(dir_).ok());
    EXPECT_TRUE(WriteFileAtomically(real_, live_, std::string(3000, 'x')).ok());
  }
  ~RealDirectoryTest() override { EXPECT_TRUE(real_.RemoveAll(dir_).ok()); }
  void List() { EXPECT_TRUE(real_.List(dir_).ok()); }
  void Copy() {
    List();
    EXPECT_TRUE(ReadFile(real_, live_).ok());
  }

  FileSystem& real_ = PosixFileSystem();
  const std::string dir_ = ::testing::TempDir() + "kvd-watch-" + std::to_string(getpid());
  const std::string live_ = dir_ + "/live";
};

// The files to remove are in memory, so that the test can list them without being seen.
class LateRemoverTest : public RealDirectoryTest {
 protected:
  LateRemoverTest()
      : executor_(world_.NewExecutor("background")),
        remover_(fs_, executor_.get(), std::make_shared<CopyWatch>(seconds(60))) {
    EXPECT_TRUE(fs_.CreateDirs("/d").ok());
    remover_.Watch(dir_);
  }
  void Write(const std::string& name, size_t bytes = 1000) {
    EXPECT_TRUE(WriteFileAtomically(fs_, "/d/" + name, std::string(bytes, 'x')).ok());
  }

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
  Copy();
  remover_.Remove({"/d/b", "/d/b"});
  world_.RunFor(seconds(58));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("b"));
  world_.RunFor(seconds(5));
  EXPECT_THAT(*fs_.List("/d"), IsEmpty());
}

TEST_F(LateRemoverTest, Listing_KeepsFilesUntilACopyHasOpenedOne) {
  Write("a");
  List();
  remover_.Remove({"/d/a"});
  world_.RunFor(std::chrono::milliseconds(1500));
  EXPECT_TRUE(ReadFile(real_, live_).ok());
  world_.RunFor(seconds(50));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("a"));
}

TEST_F(LateRemoverTest, ListingsWithoutEnd_KeepFilesOnlyForSeconds) {
  Write("a");
  remover_.Remove({"/d/a"});
  for (int i = 0; i < 8; ++i) {
    List();
    world_.RunFor(seconds(1));
  }
  EXPECT_THAT(*fs_.List("/d"), IsEmpty());
}

TEST_F(LateRemoverTest, NearlyFullDisk_KeepsOnlyLittle) {
  Write("a", 10'000);
  Write("b", 10'000);
  fs_.SetCapacity(20'000 + 100'000);
  Copy();
  remover_.Remove({"/d/a", "/d/b"});  // an eighth of the free space is 12,500
  world_.RunFor(seconds(2));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("b"));
  remover_.RemoveSoon();
  world_.RunFor(seconds(2));
  EXPECT_THAT(*fs_.List("/d"), IsEmpty());
}

TEST_F(LateRemoverTest, NewFileOfTheSameName_IsKept) {
  Write("a");
  Copy();
  remover_.Remove({"/d/a"});
  remover_.Keep("/d/a");
  world_.RunFor(seconds(120));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("a"));
}

TEST_F(LateRemoverTest, Destroyed_LeavesTheFilesThatWait) {
  Write("a");
  LateRemover(fs_, executor_.get(), nullptr).Remove({"/d/a"});
  world_.RunFor(seconds(120));
  EXPECT_THAT(*fs_.List("/d"), ElementsAre("a"));
}

TEST_F(RealDirectoryTest, LateRemover_DoesNotTakeItselfForACopy) {
  SimScheduler world{1};
  const std::unique_ptr<Executor> executor = world.NewExecutor("background");
  const std::string other = dir_ + "/other";
  ASSERT_TRUE(WriteFileAtomically(real_, other, std::string(5 << 20, 'x')).ok());
  LateRemover remover(real_, executor.get(), std::make_shared<CopyWatch>(seconds(60)));
  remover.Watch(dir_);
  remover.Remove({other, live_});
  world.RunFor(seconds(1));
  EXPECT_THAT(*real_.List(dir_), IsEmpty());
}

TEST_F(RealDirectoryTest, CopyWatch_CountsOnlyTheOpeningsOfOthers) {
  CopyWatch watch(seconds(60));
  EXPECT_EQ(watch.Watch(dir_ + "/missing"), -1);
  const int watched = watch.Watch(dir_);
  {
    const CopyWatch::Own directory(&watch, {}), file(&watch, live_);
    Copy();
    ASSERT_TRUE(real_.Open(dir_ + "/next.tmp", FileSystem::Mode::kCreate).ok());
  }
  EXPECT_EQ(watch.openings().directories + watch.openings().files, 0u);
  List();
  EXPECT_EQ(watch.openings().directories, 1u);
  EXPECT_EQ(watch.openings().files, 0u);
  Copy();
  { const CopyWatch::Own later(&watch, live_); }
  EXPECT_EQ(watch.openings().files, 1u);
  watch.Unwatch(watched);
  Copy();
  EXPECT_EQ(watch.openings().files, 1u);
}

TEST_F(RealDirectoryTest, RemovedFile_IsFreedOnlyIfNobodyCanReadIt) {
  RemovedFile removed(live_);
  std::filesystem::create_hard_link(live_, dir_ + "/link");
  ASSERT_TRUE(real_.Remove(live_).ok());
  EXPECT_FALSE(removed.Free(1000)) << "it has another name";
  std::unique_ptr<File> reader = real_.Open(dir_ + "/link", FileSystem::Mode::kRead).value();
  ASSERT_TRUE(real_.Remove(dir_ + "/link").ok());
  EXPECT_FALSE(removed.Free(1000)) << "it is open";
  EXPECT_EQ(reader->Size().value(), 3000u);
  reader.reset();
  EXPECT_TRUE(removed.Free(1000));
  EXPECT_TRUE(removed.Free(1000));
  EXPECT_FALSE(removed.Free(1000));
}

}  // namespace
}  // namespace kvd::base
