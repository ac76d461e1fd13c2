// The zeros that the log writes ahead of its end.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>

#include "base/random.h"
#include "wal/segment_writer.h"
#include "wal_fixture.h"

namespace kvd::wal {
namespace {

using std::chrono::milliseconds;

class PreparedBlocksTest : public WalFixture, public base::Clock {
 protected:
  PreparedBlocksTest() { options_ = {.segment_bytes = 700'000, .clock = this}; }
  base::Nanos Monotonic() const override { return now_ += std::chrono::microseconds(1); }
  base::Nanos Wall() const override { return now_; }

  // Returns how many of the syncs were followed by a preparation.
  int Save(Wal& wal, int count, size_t bytes, base::Nanos pause) {
    int preparations = 0;
    for (int i = 0; i < count; ++i) {
      now_ += pause;
      saved_.push_back(MakeEntry(wal.last_index() + 1, 1, bytes));
      MustSave(wal, {1, 1, 0}, {saved_.back()});
      preparations += wal.WantsToPrepare() ? 1 : 0;
      EXPECT_TRUE(wal.Prepare().ok());
    }
    return preparations;
  }

  mutable base::Nanos now_{0};
  std::vector<Entry> saved_;
  base::Random random_{1};
};

TEST_F(PreparedBlocksTest, Log_WithPauses_PreparesInThemInFewSteps) {
  options_.segment_bytes = 8'000'000;
  const auto wal = MustCreate();
  EXPECT_EQ(Save(*wal, 10, 4000, milliseconds(1)), 0) << "a short program";
  EXPECT_GT(Save(*wal, 100, 4000, milliseconds(1)), 0);
  const int steps = Save(*wal, 500, 4000, milliseconds(1));
  EXPECT_TRUE(steps == 4 || steps == 5) << steps;
  EXPECT_EQ(Save(*wal, 300, 4000, {}), 0) << "the next request would wait";
  Save(*wal, 10, 100'000, {});
  EXPECT_EQ(Save(*wal, 10, 100'000, milliseconds(1)), 0) << "large syncs";
}

TEST_F(PreparedBlocksTest, PowerFailure_BeforeAnySync_KeepsEachSyncedEntry) {
  for (const uint32_t max_segments : {0, 1}) {
    fs_ = std::make_unique<base::MemFileSystem>();
    saved_.clear();
    options_.max_segments = max_segments;
    const std::unique_ptr<Wal> wal = MustCreate();
    fs_->SetFaultHook([&](base::MemFileSystem::Op op, const std::string&) {
      if (op != base::MemFileSystem::Op::kSync || !random_.Chance(0.3)) return absl::OkStatus();
      const auto crashed = fs_->CrashClone(random_, {});
      const std::vector<Entry> found = Wal::Open(*crashed, kDir, {}, options_).value().contents.entries;
      EXPECT_GE(found.size() + 1, saved_.size());
      EXPECT_TRUE(std::equal(found.begin(), found.end(), saved_.begin()));
      return absl::OkStatus();
    });
    for (int i = 0; i < 300; ++i) Save(*wal, 1, random_.Between(1, 9000), milliseconds(i / 60 % 2));
    fs_->SetFaultHook(nullptr);
    EXPECT_GT(Segments().size(), 1u);
  }
}

TEST_F(PreparedBlocksTest, FailedSync_OfZeros_IsFinal) {
  const auto wal = MustCreate();
  Save(*wal, 15, 100, milliseconds(1));
  now_ += milliseconds(1);
  MustSave(*wal, {1, 1, 0}, {MakeEntry(16, 1)});
  ASSERT_TRUE(wal->WantsToPrepare());
  FailOneSync();
  EXPECT_FALSE(wal->Prepare().ok());
  EXPECT_FALSE(wal->Sync().ok());
}

// Marks instead of zeros show which blocks the writer has written.
TEST_F(PreparedBlocksTest, Writer_InAnyOrder_WritesOnlyZerosAndOnlyAfterTheData) {
  constexpr size_t kSize = 1'000'000;  // no multiple of a block
  std::unique_ptr<base::File> file = fs_->Open("/segment", base::FileSystem::Mode::kCreate).value();
  std::string written(5000, 'o');
  ASSERT_TRUE(file->WriteAt(0, written + std::string(kSize - written.size(), 'x')).ok());
  SegmentWriter writer(std::move(file));
  for (size_t furthest = 0; written.size() < kSize - 20'000;) {
    const size_t zero_bytes = random_.Between(0, 60'000);
    if (random_.Chance(0.3)) {
      writer.Prepare(written.size(), zero_bytes);
      const size_t block = (written.size() + zero_bytes) / 4096;
      if (block * 4096 >= written.size() + 4096 && block * 4096 < kSize) {
        EXPECT_EQ(base::ReadFile(*fs_, "/segment").value()[block * 4096 - 1], '\0');
      }
    } else {
      const std::string data(random_.Between(1, 9000), static_cast<char>(random_.Between('a', 'n')));
      ASSERT_TRUE(writer.Write(written.size(), data, random_.Chance(0.5), zero_bytes).ok());
      written += data;
    }
    furthest = std::max(furthest, written.size() + std::max<size_t>(zero_bytes, 4096));
    const std::string all = base::ReadFile(*fs_, "/segment").value();
    ASSERT_TRUE(all.size() == kSize && all.starts_with(written)) << written.size();
    ASSERT_EQ(all.find_first_not_of('x', furthest), std::string::npos);
  }
}

TEST_F(PreparedBlocksTest, Writer_AtAnUnpreparedBlock_WritesTheZerosWithTheData) {
  for (const bool direct : {false, true}) {
    std::unique_ptr<base::File> file = fs_->Open("/segment", base::FileSystem::Mode::kCreate).value();
    ASSERT_TRUE(file->WriteAt(0, std::string(100'000, 'x')).ok());
    SegmentWriter writer(std::move(file));
    for (const uint64_t offset : {0, 5000, 10'000})
      ASSERT_TRUE(writer.Write(offset, std::string(5000, 'a'), direct, 16'384).ok());
    EXPECT_TRUE(base::ReadFile(*fs_, "/segment").value() ==
                std::string(15'000, 'a') + std::string(5480, '\0') + std::string(79'520, 'x'));
  }
}

}  // namespace
}  // namespace kvd::wal
