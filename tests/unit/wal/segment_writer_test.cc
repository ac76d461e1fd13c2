// Direct writes of the log, on the machine's file system and on the model in memory.
#include "wal/segment_writer.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <thread>

#include "base/copy_watch.h"
#include "base/random.h"
#include "support/sim_executor.h"
#include "wal_fixture.h"

namespace kvd::wal {
namespace {

class SegmentWriterTest : public WalFixture {
 protected:
  void SetUp() override {
    ASSERT_NE(mkdtemp(directory_.data()), nullptr);
    path_ = directory_ + "/segment";
    struct statfs volume {};
    ASSERT_EQ(statfs(directory_.c_str(), &volume), 0);
    disk_is_direct_ = volume.f_type == EXT4_SUPER_MAGIC || volume.f_type == 0x58465342;  // or XFS
    ASSERT_TRUE(fs_->CreateDirs(directory_).ok());
  }
  void TearDown() override { EXPECT_TRUE(disk_.RemoveAll(directory_).ok()); }

  std::unique_ptr<base::File> NewFile(base::FileSystem& fs, uint64_t bytes) const {
    std::unique_ptr<base::File> file = fs.Open(path_, base::FileSystem::Mode::kCreateNew).value();
    EXPECT_TRUE(file->Preallocate(bytes).ok());
    return file;
  }
  std::string RandomBytes(size_t count) {
    std::string bytes(count, '\0');
    for (char& byte : bytes) byte = static_cast<char>(random_.Between(1, 255));
    return bytes;
  }
  // Whether this process has a file of the test open with O_DIRECT.
  bool HasDirectFile() const {
    for (const auto& link : std::filesystem::directory_iterator("/proc/self/fd")) {
      std::error_code gone;
      if (!std::filesystem::equivalent(std::filesystem::read_symlink(link, gone).parent_path(), directory_,
                                       gone))
        continue;
      if ((fcntl(std::stoi(link.path().filename()), F_GETFL) & O_DIRECT) != 0) return true;
    }
    return false;
  }

  base::FileSystem& disk_ = base::PosixFileSystem();
  std::string directory_ = testing::TempDir() + "kvd-segment-XXXXXX";
  std::string path_;
  bool disk_is_direct_ = false;
  base::Random random_{1};
};

TEST_F(SegmentWriterTest, DirectAndCachedWrites_InAnyOrder_LeaveTheBytesAndThenZeros) {
  constexpr size_t kSize = 400'000;  // no multiple of a block
  for (base::FileSystem* fs : {&disk_, static_cast<base::FileSystem*>(fs_.get())}) {
    SegmentWriter writer(NewFile(*fs, kSize));
    int direct = 0;
    for (std::string written; written.size() < kSize + 10'000;) {
      const size_t to_boundary = base::kDirectAlignment - written.size() % base::kDirectAlignment;
      const size_t lengths[] = {1, random_.Between(1, 400), to_boundary, random_.Between(1, 13'000)};
      const std::string data = RandomBytes(lengths[random_.Below(4)]);
      ASSERT_TRUE(writer.Write(written.size(), data, random_.Chance(0.8)).ok());
      direct += writer.was_direct() ? 1 : 0;
      written += data;
      const std::string zeros(kSize - std::min(kSize, written.size()), '\0');
      ASSERT_TRUE(base::ReadFile(*fs, path_).value() == written + zeros) << written.size();
    }
    EXPECT_EQ(direct > 50, fs != &disk_ || disk_is_direct_);
  }
}

TEST_F(SegmentWriterTest, FailedWrite_RepeatedWithMoreBytes_KeepsTheEarlierOnes) {
  SegmentWriter writer(NewFile(*fs_, 1 << 20));
  const std::string bytes = RandomBytes(20'000);
  ASSERT_TRUE(writer.Write(0, bytes.substr(0, 5'000), true).ok());
  fs_->SetFaultHook([](auto, const auto&) { return absl::ResourceExhaustedError("full"); });
  EXPECT_TRUE(absl::IsResourceExhausted(writer.Write(5'000, bytes.substr(5'000, 9'000), true)));
  fs_->SetFaultHook(nullptr);
  ASSERT_TRUE(writer.Write(5'000, bytes.substr(5'000), true).ok());
  EXPECT_TRUE(base::ReadFile(*fs_, path_).value().starts_with(bytes));
}

TEST_F(SegmentWriterTest, EarlierBytes_CannotBeRead_AreNotOverwritten) {
  SegmentWriter writer(NewFile(*fs_, 1 << 20));
  ASSERT_TRUE(writer.Write(0, "first", false).ok());
  fs_->SetFaultHook([](base::MemFileSystem::Op op, const auto&) {
    return op == base::MemFileSystem::Op::kRead ? absl::DataLossError("injected") : absl::OkStatus();
  });
  ASSERT_TRUE(writer.Write(5, " second", true).ok());
  fs_->SetFaultHook(nullptr);
  EXPECT_TRUE(base::ReadFile(*fs_, path_).value().starts_with("first second"));
}

TEST_F(SegmentWriterTest, Write_TooLongOrAfterATruncation_UsesThePageCache) {
  SegmentWriter writer(NewFile(*fs_, 4 << 20));
  const std::string bytes = RandomBytes(SegmentWriter::kMostDirectBytes + 1);
  ASSERT_TRUE(writer.Write(0, bytes, true).ok());
  EXPECT_FALSE(writer.was_direct());
  ASSERT_TRUE(writer.Truncate(bytes.size()).ok());
  ASSERT_TRUE(writer.Write(bytes.size(), "more", true).ok());
  EXPECT_TRUE(base::ReadFile(*fs_, path_).value() == bytes + "more");
}

// As on a disk whose blocks are larger than kDirectAlignment.
TEST_F(SegmentWriterTest, DirectWrite_RefusedForItsAlignment_IsMadeThroughThePageCache) {
  const std::unique_ptr<base::File> file = NewFile(disk_, 1 << 20);
  auto& direct_io = dynamic_cast<base::DirectIo&>(*file);
  EXPECT_EQ(direct_io.SetDirect(true), disk_is_direct_);
  ASSERT_TRUE(file->WriteAt(0, "odd").ok());
  EXPECT_TRUE(base::ReadFile(disk_, path_).value().starts_with("odd"));
  EXPECT_FALSE(direct_io.SetDirect(true));
}

// The next start reads through the page cache, which must not keep what a reader has put there.
TEST_F(SegmentWriterTest, Reader_BesideDirectWrites_SeesEachSyncedByte) {
  const std::string bytes = RandomBytes(300'000);
  SegmentWriter writer(NewFile(disk_, 1 << 19));
  std::atomic<size_t> synced{0};
  const std::jthread reader([&](const std::stop_token& stop) {
    for (bool last = false; !last;) {
      last = stop.stop_requested();
      const size_t known = synced;
      ASSERT_TRUE(base::ReadFile(disk_, path_).value().starts_with(bytes.substr(0, known))) << known;
    }
  });
  for (; synced < bytes.size(); synced += 1000) {
    ASSERT_TRUE(writer.Write(synced, bytes.substr(synced, 1000), true).ok());
    ASSERT_TRUE(writer.Sync().ok());
  }
}

TEST_F(SegmentWriterTest, Log_WhileAnotherProgramCopiesIt_UsesThePageCache) {
  base::SimScheduler world(1);
  const auto background = world.NewExecutor("background");
  const auto copies = std::make_shared<base::CopyWatch>(std::chrono::minutes(2));
  const Options options{.segment_bytes = 1 << 20,
                        .background = background.get(),
                        .copies = copies,
                        .clock = &background->clock()};
  const std::unique_ptr<Wal> wal = Wal::Create(disk_, directory_, "metadata", options).value();
  const auto writes_directly = [&] {
    MustSave(*wal, {1, 1, 0}, {MakeEntry(wal->last_index() + 1, 1)});
    return HasDirectFile();
  };
  EXPECT_EQ(writes_directly(), disk_is_direct_);
  ASSERT_TRUE(disk_.List(directory_).ok());  // as du does
  EXPECT_EQ(writes_directly(), disk_is_direct_);
  ASSERT_TRUE(base::ReadFile(disk_, directory_ + "/" + SegmentName().ToString()).ok());
  EXPECT_FALSE(writes_directly());
  world.RunFor(std::chrono::seconds(119));
  EXPECT_FALSE(writes_directly());
  world.RunFor(std::chrono::seconds(2));
  EXPECT_EQ(writes_directly(), disk_is_direct_);
  EXPECT_EQ(Wal::Read(disk_, directory_, {}).value().entries, MakeEntries(1, 5, 1));
}

TEST_F(SegmentWriterTest, Log_WithoutSyncs_UsesThePageCache) {
  const Options options{.segment_bytes = 1 << 20, .no_fsync = true};
  const std::unique_ptr<Wal> wal = Wal::Create(disk_, directory_, "metadata", options).value();
  MustSave(*wal, {1, 1, 0}, {MakeEntry(1, 1)});
  EXPECT_FALSE(HasDirectFile());
}

// Alerts for a slow disk use the duration of syncs.
TEST_F(SegmentWriterTest, Log_SlowDirectWrite_CountsAsASlowSync) {
  base::SimScheduler world(1);
  const auto executor = world.NewExecutor("log");
  options_.clock = &executor->clock();
  const std::unique_ptr<Wal> wal = MustCreate();
  fs_->SetFaultHook([&](base::MemFileSystem::Op op, const std::string&) {
    if (op == base::MemFileSystem::Op::kWrite) world.RunFor(std::chrono::seconds(3));
    return absl::OkStatus();
  });
  MustSave(*wal, {1, 1, 0}, {MakeEntry(1, 1)});
  fs_->SetFaultHook(nullptr);
  EXPECT_EQ(wal->stats().syncs.Values({}).sum, 3);
}

}  // namespace
}  // namespace kvd::wal
