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

void WriteTable(Steps& steps) {
  const EngineHome home(EngineKind::kRocks);
  std::filesystem::create_directories(home.path());
  const std::unique_ptr<rocksdb::Env> env =
      rocksdb::NewCompositeEnv(std::make_shared<RocksWriteback>(std::make_shared<TimedFiles>(steps), steps));
  rocksdb::Options options;
  options.env = env.get();
  options.compression = rocksdb::kNoCompression;
  RocksWriteback::SetSteps(options);
  rocksdb::SstFileWriter writer(rocksdb::EnvOptions(options), options);
  ASSERT_TRUE(writer.Open(home.path() + "/1.sst").ok());
  const std::string value(kValueBytes, 'v');
  for (uint64_t i = 0; i < kFileBytes / value.size(); ++i)
    ASSERT_TRUE(writer.Put(std::to_string(1'000'000 + i), value).ok());
  ASSERT_TRUE(writer.Finish().ok());
}

TEST(RocksWriteback, OnAFastDisk_WritesSmallSteps) {
  Steps steps;
  steps.latency = milliseconds(2);
  WriteTable(steps);
  // A step ends at a block of the table, rounded to a page. RocksDB 9 splits a block to fill its buffer.
  EXPECT_LE(steps.largest, RocksWriteback::kStepBytes + 2 * kValueBytes);
  EXPECT_GE(steps.end, kFileBytes * 9 / 10);
}

TEST(RocksWriteback, OnADiskWithHighLatency_KeepsTheLeastRate) {
  Steps steps;
  steps.latency = milliseconds(100);
  WriteTable(steps);
  EXPECT_LE(steps.waited,
            milliseconds(1000 * kFileBytes / RocksWriteback::kLeastBytesPerSecond) + steps.latency);
  EXPECT_GE(steps.end, kFileBytes / 2);
}

}  // namespace
}  // namespace kvd::storage
