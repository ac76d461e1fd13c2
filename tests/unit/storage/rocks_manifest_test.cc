// RocksDB replaces its manifest while the database is in use.
#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/copy_watch.h"
#include "storage/engine/damage.h"
#include "storage/engine/rocks_engine.h"
#include "storage/engine/rocks_peek.h"
#include "storage_test_util.h"
#include "support/sim_executor.h"

namespace kvd::storage {
namespace {

using std::chrono::seconds;

class RocksManifestTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kAtEachFlush = 1;

  void Open(const std::string& path, const RocksOptions& options) {
    engine_.reset();
    auto opened = OpenRocksEngine(path, options);
    ASSERT_EQ(opened.status(), absl::OkStatus());
    engine_ = *std::move(opened);
  }
  void Store(int number) { PutAndFlush(*engine_, "key", std::to_string(number)); }
  int Stored() {
    std::string value;
    return engine_->Get("key", &value) ? std::stoi(value) : -1;
  }
  absl::Status ScrubCurrent() {
    const DamageProbe instead_of_an_exit;
    return engine_->VerifyFile(home_.path() + "/CURRENT", [](size_t) { return true; });
  }

  EngineHome home_{EngineKind::kRocks};
  EngineHome copy_{EngineKind::kRocks};
  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> background_ = world_.NewExecutor("background");
  std::unique_ptr<Engine> engine_;
};

TEST_F(RocksManifestTest, ManyFlushes_KeepItNearItsLimit) {
  constexpr uint64_t kLimit = 4096;
  Open(home_.path(), {.manifest_bytes = kLimit});
  for (int i = 1; i <= 200; ++i) Store(i);
  engine_.reset();
  ASSERT_EQ(home_.Files("MANIFEST-").size(), 1u);
  EXPECT_LT(std::filesystem::file_size(home_.Files("MANIFEST-")[0]), 2 * kLimit);
  Open(home_.path(), {});
  EXPECT_EQ(Stored(), 200);
}

TEST_F(RocksManifestTest, ScrubDuringAReplacement_FindsNoDamage) {
  Open(home_.path(), {.manifest_bytes = kAtEachFlush});
  for (int i = 0; i < 100; ++i) {
    const std::future<void> flush = std::async(std::launch::async, [this, i] { Store(i); });
    while (flush.wait_for(seconds(0)) != std::future_status::ready)
      ASSERT_EQ(ScrubCurrent(), absl::OkStatus());
  }
}

TEST_F(RocksManifestTest, PeekWhileFilesAreReplaced_Succeeds) {
  Open(home_.path(), {.manifest_bytes = kAtEachFlush});
  for (int i = 0; i < 300; ++i) {
    const std::future<void> work = std::async(std::launch::async, [this, i] {
      Store(i);
      engine_->CompactRange({}, {});
    });
    while (work.wait_for(seconds(0)) != std::future_status::ready)
      ASSERT_EQ(PeekRocksState(home_.path()).status(), absl::OkStatus());
  }
}

TEST_F(RocksManifestTest, Current_IsDamagedUnlessItNamesAManifestThatExists) {
  Open(home_.path(), {});
  std::filesystem::copy_file(home_.Files("MANIFEST-")[0], home_.path() + "/MANIFEST-1000000");
  for (const char* text :
       {"MANIFEST-1000001\n", "MANIFEST-1000000", "MANIFEST-1000000\n\n", "CURRENT\n", "\n", ""}) {
    std::ofstream(home_.path() + "/CURRENT") << text;
    EXPECT_TRUE(absl::IsDataLoss(ScrubCurrent())) << text;
  }
  std::ofstream(home_.path() + "/CURRENT") << "MANIFEST-1000000\n";
  EXPECT_EQ(ScrubCurrent(), absl::OkStatus());
}

TEST_F(RocksManifestTest, CopyAcrossAReplacement_HasTheStateOfItsListing) {
  Open(home_.path(), {});
  Store(1);
  Open(home_.path(), {.manifest_bytes = kAtEachFlush,
                      .background = background_.get(),
                      .copies = std::make_shared<base::CopyWatch>(seconds(60))});
  EXPECT_EQ(home_.Files("MANIFEST-").size(), 1u);
  const std::vector<std::filesystem::path> listed = home_.Files("");
  ASSERT_TRUE(std::ifstream(home_.path() + "/CURRENT").is_open());
  Store(2);
  Store(3);
  std::filesystem::create_directories(copy_.path());
  for (const std::filesystem::path& file : listed) std::filesystem::copy(file, copy_.path());

  Open(copy_.path(), {.create_if_missing = false, .is_copy = true});
  EXPECT_EQ(Stored(), 1);
  Open(home_.path(), {});
  EXPECT_EQ(Stored(), 3);
  EXPECT_EQ(home_.Files("MANIFEST-").size(), 1u);
}

}  // namespace
}  // namespace kvd::storage
