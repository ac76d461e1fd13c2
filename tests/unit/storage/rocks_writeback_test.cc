// RocksDB writes a real table file. Only the time that a step of its writeback takes is simulated.
#include "storage/engine/rocks_writeback.h"

#include <gtest/gtest.h>
#include <rocksdb/sst_file_writer.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <utility>

#include "storage/engine/rocks_engine.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

using std::chrono::milliseconds;

constexpr uint64_t kFileBytes = uint64_t{32} << 20;
constexpr uint64_t kValueBytes = uint64_t{16} << 10;

struct Steps final : base::Clock {
  base::Nanos Monotonic() const override { return waited; }
  base::Nanos Wall() const override { return waited; }

  base::Nanos latency{0};
  base::Nanos waited{0};
  uint64_t end = 0;
  uint64_t largest = 0;
};

class TimedFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  TimedFile(std::unique_ptr<rocksdb::FSWritableFile> file, Steps& steps)
      : FSWritableFileOwnerWrapper(std::move(file)), steps_(steps) {}

  rocksdb::IOStatus RangeSync(uint64_t offset, uint64_t bytes, const rocksdb::IOOptions& options,
                              rocksdb::IODebugContext* debug) override {
    EXPECT_EQ(offset, steps_.end);
    steps_.end = offset + bytes;
    steps_.largest = std::max(steps_.largest, bytes);
    steps_.waited += steps_.latency;
    return FSWritableFileOwnerWrapper::RangeSync(offset, bytes, options, debug);
  }

 private:
  Steps& steps_;
};

class TimedFiles final : public rocksdb::FileSystemWrapper {
 public:
  explicit TimedFiles(Steps& steps) : FileSystemWrapper(rocksdb::FileSystem::Default()), steps_(steps) {}

  const char* Name() const override { return "kvd.TimedFiles"; }
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus opened = target()->NewWritableFile(path, options, file, debug);
    if (opened.ok()) *file = std::make_unique<TimedFile>(std::move(*file), steps_);
    return opened;
  }

 private:
  Steps& steps_;
};

void WriteTable(Steps& steps, bool is_behind) {
  const EngineHome home(EngineKind::kRocks);
  std::filesystem::create_directories(home.path());
  const auto writeback = std::make_shared<RocksWriteback>(std::make_shared<TimedFiles>(steps), steps);
  writeback->pace()->SetBehind(is_behind);
  const std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(writeback);
  rocksdb::Options options;
  options.env = env.get();
  options.compression = rocksdb::kNoCompression;
  writeback->SetSteps(options);
  rocksdb::SstFileWriter writer(rocksdb::EnvOptions(options), options);
  ASSERT_TRUE(writer.Open(home.path() + "/1.sst").ok());
  const std::string value(kValueBytes, 'v');
  for (uint64_t i = 0; i < kFileBytes / value.size(); ++i)
    ASSERT_TRUE(writer.Put(std::to_string(1'000'000 + i), value).ok());
  ASSERT_TRUE(writer.Finish().ok());
}

TEST(RocksWriteback, OnAnyDisk_WritesBoundedSteps) {
  for (const int latency : {2, 100}) {
    for (const bool is_behind : {false, true}) {
      Steps steps;
      steps.latency = milliseconds(latency);
      WriteTable(steps, is_behind);
      EXPECT_EQ(steps.largest, is_behind ? WritebackPace::kHurriedStepBytes : WritebackPace::kStepBytes);
      EXPECT_EQ(steps.end, kFileBytes);
    }
  }
}

TEST(RocksWriteback, BeforeTable_Fails_NothingIsFlushed) {
  const EngineHome home(EngineKind::kRocks);
  const auto refuse = [] { return absl::ResourceExhaustedError("the log"); };
  const auto engine = OpenRocksEngine(home.path(), {.before_table = refuse}).value();
  const auto batch = engine->NewBatch();
  batch->Put("k", "v");
  engine->Write(*batch);
  EXPECT_FALSE(engine->TryFlush());
  std::string value;
  EXPECT_FALSE(engine->GetPersisted("k", &value));
  EXPECT_NE(engine->damage().failure().find("the log"), std::string::npos);
}

// The disk takes four steps in each period, and then holds back all writes until the next one.
TEST(WritebackPace, UnderACap_SeldomReachesItAndUsesMostOfIt) {
  constexpr base::Nanos kPeriod = milliseconds(100);
  constexpr int kSteps = 2000;
  WritebackPace pace;
  base::Nanos now{0}, held{0};
  int64_t period = 0, used = 0;
  for (int i = 0; i < kSteps; ++i) {
    pace.OnWrite();
    now += pace.TakeTurn(now) + milliseconds(1);
    used = std::exchange(period, now / kPeriod) == now / kPeriod ? used + 1 : 1;
    const base::Nanos wait = used > 4 ? kPeriod - now % kPeriod : base::Nanos(0);
    pace.OnStep(wait);
    now += wait;
    held += wait;
  }
  EXPECT_LT(held, now / 5);
  EXPECT_LT(now, kSteps * kPeriod / 3);
  pace.Hurry();
  EXPECT_EQ(pace.TakeTurn(now) + pace.TakeTurn(now), base::Nanos(0));
}

TEST(WritebackPace, NoWriteForASecond_NoPausesUntilTheNextOne) {
  WritebackPace pace;
  const auto pause_at = [&pace](base::Nanos now) { return pace.TakeTurn(now) + pace.TakeTurn(now); };
  pace.OnStep(milliseconds(60));
  pace.OnWrite();
  EXPECT_GT(pause_at(milliseconds(100)), base::Nanos(0));
  EXPECT_GT(pause_at(milliseconds(1000)), base::Nanos(0));
  EXPECT_EQ(pause_at(milliseconds(1200)), base::Nanos(0));
  pace.OnWrite();
  EXPECT_GT(pause_at(milliseconds(1300)), base::Nanos(0));
}

TEST(WritebackPace, EachStepTakesEquallyLong_AddsNoPause) {
  for (const int latency : {1, 30, 500}) {
    WritebackPace pace;
    for (base::Nanos now{0}; now < 200 * milliseconds(latency); now += milliseconds(latency)) {
      pace.OnWrite();
      ASSERT_EQ(pace.TakeTurn(now), base::Nanos(0));
      pace.OnStep(milliseconds(latency));
    }
  }
}

}  // namespace
}  // namespace kvd::storage
