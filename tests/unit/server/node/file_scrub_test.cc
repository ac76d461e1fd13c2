// The scrub with a real thread, database and log.
#include "server/node/integrity/file_scrub.h"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>

#include "base/random.h"
#include "storage/engine/rocks_engine.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

class FileScrubTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kTableBytes = 200'000;
  static constexpr uint64_t kTables = 5;

  void SetUp() override {
    ASSERT_NE(mkdtemp(dir_.data()), nullptr);
    store_ = storage::Store::Open(storage::OpenRocksEngine(dir_ + "/db", {}).value(), background_).value();
    base::Random random(1);
    for (uint64_t table = 0; table < kTables; ++table) {
      storage::ApplyBatch batch = store_->BeginApply();
      std::string value(kTableBytes / 100, '\0');
      for (int i = 0; i < 100; ++i) {
        for (char& byte : value) byte = static_cast<char>(random.Next());
        batch.Put({.key = "k", .value = value});
      }
      batch.Commit({.index = table + 1, .term = 1});
      store_->Flush();
    }
    wal_ = wal::Wal::Create(fs_, dir_ + "/wal", "metadata", {.segment_bytes = 8192}).value();
  }
  void TearDown() override {
    store_.reset();
    wal_.reset();
    std::filesystem::remove_all(dir_);
  }

  // Runs a scrub until `done` accepts its saved progress. Returns its metrics.
  template <typename Done>
  std::string RunScrub(uint64_t bytes_per_second, const Done& done) {
    base::ThreadExecutor thread("scrub");
    FileScrub scrub({.member_dir = dir_,
                     .wal_dir = dir_ + "/wal",
                     .interval = std::chrono::milliseconds(100),
                     .bytes_per_second = bytes_per_second},
                    *store_, base::PosixFileSystem(), thread);
    scrub.Start();
    for (int i = 0; i < 6000 && !done(Progress()); ++i)
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    scrub.Stop();
    thread.Stop();
    base::MetricSink sink;
    scrub.Collect(sink);
    return sink.Text();
  }
  ScrubProgress Progress() { return ReadScrubProgress(fs_, dir_); }

  base::FileSystem& fs_ = base::PosixFileSystem();
  std::string dir_ = (std::filesystem::temp_directory_path() / "kvd-scrub-XXXXXX").string();
  base::ThreadExecutor background_{"background"};
  std::unique_ptr<storage::Store> store_;
  std::unique_ptr<wal::Wal> wal_;
};

TEST_F(FileScrubTest, RestartAfterEachFile_CompletesThePass) {
  const size_t files = store_->Files().size() + 1;
  size_t runs = 0;
  for (; runs <= files && Progress().completed == base::Nanos(0); ++runs) {
    RunScrub(4 << 20, [before = Progress()](const ScrubProgress& now) {
      return now != before && now != ScrubProgress();
    });
  }
  EXPECT_NE(Progress().completed, base::Nanos(0));
}

TEST_F(FileScrubTest, Pass_IsNoFasterThanTheRate) {
  constexpr uint64_t kRate = 4 << 20;
  const std::string metrics =
      RunScrub(kRate, [](const ScrubProgress& now) { return now.completed != base::Nanos(0); });
  EXPECT_EQ(metrics.find("kvd_scrub_passes_total 0\n"), std::string::npos) << metrics;
  EXPECT_NE(metrics.find("kvd_scrub_errors_total 0\n"), std::string::npos) << metrics;
  ASSERT_TRUE(WriteScrubProgress(fs_, dir_, {}).ok());
  const base::Nanos begun = base::SystemClock().Wall();
  RunScrub(kRate, [](const ScrubProgress& now) { return now.completed != base::Nanos(0); });
  EXPECT_GE(Progress().completed - begun,
            std::chrono::milliseconds(100 + 1000 * kTables * kTableBytes / kRate));
}

TEST_F(FileScrubTest, DamagedProgressFile_CountsAsMissing) {
  const ScrubProgress progress{base::Nanos(1), base::Nanos(2), "database/000009.sst"};
  ASSERT_TRUE(WriteScrubProgress(fs_, dir_, progress).ok());
  EXPECT_EQ(Progress(), progress);
  const std::string intact = base::ReadFile(fs_, dir_ + "/scrub").value();
  for (const std::string& damaged : {std::string(), intact.substr(0, 50), "x" + intact}) {
    ASSERT_TRUE(base::WriteFileAtomically(fs_, dir_ + "/scrub", damaged).ok());
    EXPECT_EQ(Progress(), ScrubProgress());
  }
}

}  // namespace
}  // namespace kvd::server
