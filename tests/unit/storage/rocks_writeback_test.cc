// RocksDB writes real files. Only the time is simulated.
#include "storage/engine/rocks_writeback.h"

#include <gtest/gtest.h>
#include <rocksdb/sst_file_writer.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <future>
#include <initializer_list>
#include <latch>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "storage/engine/rocks_engine.h"
#include "storage/engine/rocks_open.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

using std::chrono::milliseconds;

constexpr uint64_t kFileBytes = uint64_t{32} << 20;
constexpr uint64_t kValueBytes = uint64_t{16} << 10;

struct Steps {
  uint64_t end = 0;
  uint64_t largest = 0;
};

class CountedFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  CountedFile(std::unique_ptr<rocksdb::FSWritableFile> file, Steps& steps)
      : FSWritableFileOwnerWrapper(std::move(file)), steps_(steps) {}

  rocksdb::IOStatus RangeSync(uint64_t offset, uint64_t bytes, const rocksdb::IOOptions& options,
                              rocksdb::IODebugContext* debug) override {
    EXPECT_EQ(offset, steps_.end);
    steps_.end = offset + bytes;
    steps_.largest = std::max(steps_.largest, bytes);
    return FSWritableFileOwnerWrapper::RangeSync(offset, bytes, options, debug);
  }

 private:
  Steps& steps_;
};

class CountedFiles final : public rocksdb::FileSystemWrapper {
 public:
  explicit CountedFiles(Steps& steps) : FileSystemWrapper(rocksdb::FileSystem::Default()), steps_(steps) {}

  const char* Name() const override { return "kvd.CountedFiles"; }
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus opened = target()->NewWritableFile(path, options, file, debug);
    if (opened.ok()) *file = std::make_unique<CountedFile>(std::move(*file), steps_);
    return opened;
  }

 private:
  Steps& steps_;
};

void WriteTable(Steps& steps, bool is_behind) {
  const EngineHome home(EngineKind::kRocks);
  std::filesystem::create_directories(home.path());
  const auto writeback =
      std::make_shared<RocksWriteback>(std::make_shared<CountedFiles>(steps), base::SystemClock());
  writeback->pace()->SetBehind(is_behind);
  const std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(writeback);
  rocksdb::Options options;
  options.env = env.get();
  options.compression = rocksdb::kNoCompression;
  writeback->SetSteps(options, nullptr);
  rocksdb::SstFileWriter writer(rocksdb::EnvOptions(options), options);
  ASSERT_TRUE(writer.Open(home.path() + "/1.sst").ok());
  const std::string value(kValueBytes, 'v');
  for (uint64_t i = 0; i < kFileBytes / value.size(); ++i)
    ASSERT_TRUE(writer.Put(std::to_string(1'000'000 + i), value).ok());
  ASSERT_TRUE(writer.Finish().ok());
}

TEST(RocksWriteback, BehindOrNot_WritesBoundedSteps) {
  for (const bool is_behind : {false, true}) {
    Steps steps;
    WriteTable(steps, is_behind);
    EXPECT_EQ(steps.largest, is_behind ? WritebackPace::kHurriedStepBytes : WritebackPace::kStepBytes);
    EXPECT_EQ(steps.end, kFileBytes);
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

// Holds back each flush before its table.
TEST(RocksWriteback, StartFlush_BesideAFlush_SealsNoSecondMemtable) {
  const EngineHome home(EngineKind::kRocks);
  std::latch go_on(1);
  const auto hold = [&go_on] {
    go_on.wait();
    return absl::OkStatus();
  };
  const auto engine = OpenRocksEngine(home.path(), {.before_table = hold}).value();
  // RocksDB would stop writes at the fourth memtable that waits.
  for (const char* key : {"a", "b", "c", "d", "e", "f"}) {
    const auto batch = engine->NewBatch();
    batch->Put(key, "v");
    EXPECT_TRUE(engine->TryWrite(*batch));
    engine->StartFlush();
  }
  go_on.count_down();
  std::string value;
  while (!engine->GetPersisted("a", &value)) ASSERT_TRUE(engine->WaitForRoom());
  EXPECT_FALSE(engine->GetPersisted("f", &value));
}

TEST(RocksWriteback, StartFlush_DuringALongCompaction_AddsFewFiles) {
  const EngineHome home(EngineKind::kRocks);
  const auto engine = OpenRocksEngine(home.path(), {}).value();
  const auto batch = engine->NewBatch();
  batch->Put("k", "v");
  batch->Put("l", "v");  // files of a single key would only be moved
  const auto tables = [&] {
    return std::ranges::count_if(engine->Files(),
                                 [](const std::string& file) { return file.ends_with(".sst"); });
  };
  engine->PauseCompactions(true);
  for (int i = 0; i < 20; ++i) {
    engine->Write(*batch);
    engine->Flush();
  }
  engine->Write(*batch);
  engine->StartFlush();
  std::this_thread::sleep_for(milliseconds(50));  // a flush would not be merged with the next one
  engine->Write(*batch);
  engine->Flush();
  EXPECT_EQ(tables(), 21);
  engine->PauseCompactions(false);
}

// A database whose clock stands still, so that a job gets no second turn while the pace has pauses.
class PacedDatabaseTest : public ::testing::Test {
 protected:
  struct Clock final : base::Clock {
    base::Nanos Monotonic() const override {
      ++readings;
      return {};
    }
    base::Nanos Wall() const override { return {}; }
    mutable std::atomic<int> readings{0};
  };

  void Open(std::shared_ptr<DiskBudget> budget = nullptr) {
    options_.env = env_.get();
    options_.create_if_missing = true;
    options_.compression = rocksdb::kNoCompression;
    options_.disable_auto_compactions = true;
    writeback_->SetSteps(options_, std::move(budget));
    rocksdb::DB* db = nullptr;
    ASSERT_TRUE(OpenRocksDatabase(options_, home_.path(), &db).ok());
    db_.reset(db);
  }
  void Put(uint64_t bytes) { ASSERT_TRUE(db_->Put({}, "key", std::string(bytes, 'v')).ok()); }
  // Whether the database is behind after one more flush.
  bool IsBehindAfter(uint64_t bytes) {
    Put(bytes);
    EXPECT_TRUE(db_->Flush({}).ok());
    // Flush can return before RocksDB has called its listeners.
    EXPECT_TRUE(db_->PauseBackgroundWork().ok() && db_->ContinueBackgroundWork().ok());
    return pace().step_bytes() == WritebackPace::kHurriedStepBytes;
  }
  // Whether the job asks for its turn again and again. It then ends without pauses.
  bool Pauses(const std::function<rocksdb::Status()>& job) {
    pace().OnCommit(0);
    clock_.readings = 0;
    std::future<rocksdb::Status> done = std::async(std::launch::async, job);
    bool has_ended = false;
    while (!has_ended && clock_.readings < 8)
      has_ended = done.wait_for(milliseconds(1)) == std::future_status::ready;
    const WritebackPace::Awaited awaited(pace());
    EXPECT_TRUE(done.get().ok());
    return !has_ended;
  }
  WritebackPace& pace() { return *writeback_->pace(); }

  const EngineHome home_{EngineKind::kRocks};
  Clock clock_;
  const std::shared_ptr<RocksWriteback> writeback_ =
      std::make_shared<RocksWriteback>(rocksdb::FileSystem::Default(), clock_);
  const std::unique_ptr<rocksdb::Env> env_ = rocksdb::NewCompositeEnv(writeback_);
  rocksdb::Options options_;
  std::unique_ptr<rocksdb::DB> db_;
};

TEST_F(PacedDatabaseTest, FlushesAndCompactions_WaitForTheirTurn) {
  Open();
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(db_->Put({}, "a", "").ok());  // files of a single key would only be moved
    Put(3 * WritebackPace::kStepBytes);
    EXPECT_TRUE(Pauses([this] { return db_->Flush({}); }));
  }
  EXPECT_TRUE(Pauses([this] { return db_->CompactRange({}, nullptr, nullptr); }));
}

TEST_F(PacedDatabaseTest, AnotherDatabaseOfTheProcess_DoesNotWaitForThePauses) {
  Open();
  const EngineHome other_home(EngineKind::kRocks);
  const auto other = OpenRocksEngine(other_home.path(), {}).value();
  const auto batch = other->NewBatch();
  batch->Put("k", "v");
  batch->Put("l", "v");
  const auto ends_beside = [this](const std::function<rocksdb::Status()>& job,
                                  const std::function<void()>& work) {
    pace().OnCommit(0);
    clock_.readings = 0;
    std::future<rocksdb::Status> paced = std::async(std::launch::async, job);
    while (clock_.readings < 3 && paced.wait_for(milliseconds(1)) != std::future_status::ready) continue;
    std::future<void> done = std::async(std::launch::async, work);
    const bool has_ended = done.wait_for(std::chrono::seconds(20)) == std::future_status::ready;
    const WritebackPace::Awaited awaited(pace());
    EXPECT_TRUE(paced.get().ok());
    done.get();
    return has_ended;
  };
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(db_->Put({}, "a", "").ok());  // files of a single key would only be moved
    Put(3 * WritebackPace::kStepBytes);
    other->Write(*batch);
    EXPECT_TRUE(ends_beside([this] { return db_->Flush({}); }, [&] { other->Flush(); }));
  }
  EXPECT_TRUE(ends_beside([this] { return db_->CompactRange({}, nullptr, nullptr); },
                          [&] { other->CompactRange({}, {}); }));
}

TEST_F(PacedDatabaseTest, LargeLevel0_IsBehind) {
  options_.max_bytes_for_level_base = 100'000;
  Open();
  EXPECT_FALSE(IsBehindAfter(200'000));
  EXPECT_TRUE(IsBehindAfter(100'000));
}

TEST_F(PacedDatabaseTest, LittleFreeSpace_IsBehind) {
  const auto free = std::make_shared<std::atomic<uint64_t>>(3 * options_.write_buffer_size);
  Open(std::make_shared<DiskBudget>(DiskBudget::Options{.free_bytes = [free] { return free->load(); }}));
  EXPECT_FALSE(IsBehindAfter(1));
  *free = options_.write_buffer_size;
  EXPECT_TRUE(IsBehindAfter(1));
}

using Job = WritebackPace::Job;

// Jobs that take each turn that they get, on a simulated clock. A step keeps its job busy for a millisecond.
class WritebackPaceTest : public ::testing::Test {
 protected:
  static constexpr double kLeast = WritebackPace::kLeastBytesPerSecond;
  static constexpr double kUnpaced = 1000.0 * WritebackPace::kStepBytes;

  // Commits `load` bytes a second, and returns the bytes a second that each job has written.
  std::map<Job, double> Simulate(int seconds, uint64_t load, std::initializer_list<Job> jobs) {
    std::map<Job, double> rates;
    std::map<Job, base::Nanos> busy_until;
    for (int ms = 0; ms < seconds * 1000; ++ms, now_ += milliseconds(1)) {
      if (load > 0) pace_.OnCommit(load / 1000);
      for (const Job job : jobs) {
        if (now_ < busy_until[job]) continue;
        const base::Nanos pause = pace_.TakeTurn(job, now_);
        busy_until[job] = now_ + pause;
        if (pause > base::Nanos(0)) continue;
        rates[job] += static_cast<double>(WritebackPace::kStepBytes) / seconds;
        most_in_period_ = std::max(most_in_period_, ++in_period_[now_ / milliseconds(100)]);
      }
    }
    return rates;
  }
  double RateOf(Job job, int seconds, uint64_t load) { return Simulate(seconds, load, {job})[job]; }

  WritebackPace pace_;
  base::Nanos now_ = std::chrono::hours(1);
  std::map<int64_t, int> in_period_;  // steps in each 100 ms, which is the period of Linux's caps
  int most_in_period_ = 0;
};

TEST_F(WritebackPaceTest, LightLoad_StepsAreEvenFromTheFirstOn) {
  for (const Job job : {Job::kCompaction, Job::kFlush}) {
    Simulate(60, 1'000'000, {});
    EXPECT_NEAR(RateOf(job, 10, 1'000'000), kLeast, kLeast / 50);
  }
  EXPECT_LE(most_in_period_, std::ceil(kLeast / 10 / WritebackPace::kStepBytes));
}

TEST_F(WritebackPaceTest, BurstAfterAQuietTime_TheRateFollowsAndReturns) {
  constexpr uint64_t kLoad = 20'000'000;
  constexpr double kRate = WritebackPace::kBytesPerCommittedByte * kLoad;
  Simulate(600, 1000, {});
  EXPECT_GT(RateOf(Job::kFlush, 1, kLoad), 2.0 * kLoad) << "each record is flushed twice";
  RateOf(Job::kFlush, 5, kLoad);
  EXPECT_NEAR(RateOf(Job::kFlush, 5, kLoad), kRate, kRate / 50);
  RateOf(Job::kFlush, 5, 1000);
  EXPECT_NEAR(RateOf(Job::kFlush, 10, 1000), kLeast, kLeast / 50);
}

TEST_F(WritebackPaceTest, FlushBesideACompaction_GetsTheWholeRate) {
  std::map<Job, double> rates = Simulate(10, 1000, {Job::kCompaction, Job::kFlush});
  EXPECT_NEAR(rates[Job::kFlush], kLeast, kLeast / 50);
  EXPECT_LT(rates[Job::kCompaction], kLeast / 50);
}

TEST_F(WritebackPaceTest, SlowFlush_LeavesItsTurnsToACompaction) {
  double rate = 0;
  for (int second = 0; second < 10; ++second) {
    for (base::Nanos pause; (pause = pace_.TakeTurn(Job::kFlush, now_)) > base::Nanos(0);) now_ += pause;
    rate += RateOf(Job::kCompaction, 1, 1000) / 10;
  }
  EXPECT_GT(rate, 0.9 * kLeast);
}

TEST_F(WritebackPaceTest, DiskSlowerThanThePace_AddsNoPause) {
  for (int step = 0; step < 100; ++step, now_ += milliseconds(60)) {
    pace_.OnCommit(1000);
    ASSERT_EQ(pace_.TakeTurn(Job::kFlush, now_), base::Nanos(0));
  }
}

TEST_F(WritebackPaceTest, NoCommitForASecond_NoPausesUntilTheNextOne) {
  pace_.OnCommit(0);
  EXPECT_LT(RateOf(Job::kCompaction, 1, 0), 1.1 * kLeast);
  EXPECT_GT(RateOf(Job::kCompaction, 1, 0), 0.9 * kUnpaced);
  EXPECT_LT(RateOf(Job::kCompaction, 1, 1000), 1.1 * kLeast);
}

TEST_F(WritebackPaceTest, AwaitedOrBehindOrClosing_NoPauses) {
  {
    const WritebackPace::Awaited awaited(pace_);
    EXPECT_EQ(RateOf(Job::kCompaction, 1, 1000), kUnpaced);
  }
  EXPECT_LT(RateOf(Job::kCompaction, 1, 1000), 1.1 * kLeast);
  pace_.SetBehind(true);
  EXPECT_EQ(RateOf(Job::kCompaction, 1, 1000), kUnpaced);
  pace_.SetBehind(false);
  EXPECT_LT(RateOf(Job::kCompaction, 1, 1000), 1.1 * kLeast);
  pace_.Hurry();
  EXPECT_EQ(RateOf(Job::kCompaction, 1, 1000), kUnpaced);
}

}  // namespace
}  // namespace kvd::storage
