// RocksDB with a table file that is damaged on disk. A scan must not end or skip without an error.
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "storage/engine/engine.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

class DamagedTableDeathTest : public ::testing::Test {
 protected:
  // One level of several files. The first block of the second file has a flipped bit.
  void SetUp() override {
    const std::unique_ptr<Engine> engine = home_.Open();
    base::Random random(1);
    for (int i = 0; i < 2000; ++i) {
      std::string value(200, '\0');
      for (char& byte : value) byte = static_cast<char>(random.Below(256));
      const std::unique_ptr<WriteBatch> batch = engine->NewBatch();
      batch->Put("R" + std::to_string(10'000 + i), value);
      engine->Write(*batch);
    }
    engine->Flush();
    engine->CompactRange({}, {});
  }
  void FlipBitInSecondFile() {
    std::vector<std::filesystem::path> tables;
    for (const auto& file : std::filesystem::directory_iterator(home_.path())) {
      if (file.path().extension() == ".sst") tables.push_back(file.path());
    }
    ASSERT_GE(tables.size(), 3u);
    std::sort(tables.begin(), tables.end());
    std::fstream file(tables[1], std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(100);
    const int byte = file.get();
    file.seekp(100);
    file.put(static_cast<char>(byte ^ 1));
  }

  EngineHome home_{EngineKind::kRocksTiny};
};

TEST_F(DamagedTableDeathTest, Scan_FirstBlockOfALaterFile_StopsTheProcess) {
  FlipBitInSecondFile();
  const std::unique_ptr<Engine> engine = home_.Open();
  const auto scan = [&engine] {
    for (auto it = engine->NewIterator({}); it->Valid();) it->Next();
  };
  EXPECT_DEATH(scan(), "checksum mismatch");
}

}  // namespace
}  // namespace kvd::storage
