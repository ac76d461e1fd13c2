// The verification of RocksDB's files, on real files.
#include "storage/engine/rocks_verify.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "storage/engine/engine.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

class RocksVerifyDeathTest : public ::testing::Test {
 protected:
  void SetUp() override {
    engine_ = home_.Open();
    base::Random random(1);
    for (int i = 0; i < 200; ++i) {
      std::string value(i == 0 ? 600'000 : i % 10 == 0 ? 1000 : 200, '\0');
      for (char& byte : value) byte = static_cast<char>(random.Below(256));
      const std::unique_ptr<WriteBatch> batch = engine_->NewBatch();
      batch->Put("R" + std::to_string(10'000 + i), value);
      engine_->Write(*batch);
    }
    engine_->Flush();
    engine_->CompactRange({}, {});
    files_ = engine_->Files();
    const std::string manifest = FileWith("MANIFEST");
    manifest_ = {std::filesystem::path(manifest).filename(), std::filesystem::file_size(manifest)};
  }
  std::string FileWith(const std::string& text) const {
    const auto found = std::find_if(files_.begin(), files_.end(), [&text](const std::string& path) {
      return path.find(text) != std::string::npos;
    });
    return found == files_.end() ? "" : *found;
  }
  static void FlipBit(const std::string& path, uintmax_t offset) {
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(static_cast<std::streamoff>(offset));
    const int byte = file.get();
    file.seekp(static_cast<std::streamoff>(offset));
    file.put(static_cast<char>(byte ^ 1));
  }
  static bool Always(size_t /*bytes*/) { return true; }
  absl::Status Verify(const std::string& path) const { return VerifyRocksFile(path, manifest_, Always); }

  EngineHome home_{EngineKind::kRocksTiny};
  std::unique_ptr<Engine> engine_;
  std::vector<std::string> files_;
  RocksManifest manifest_;
};

TEST_F(RocksVerifyDeathTest, IntactFiles_AreReadWhole_AtThePace) {
  for (const std::string& path : files_) {
    size_t paced = 0;
    const auto count = [&paced](size_t bytes) {
      paced += bytes;
      return true;
    };
    EXPECT_EQ(engine_->VerifyFile(path, count), absl::OkStatus());
    if (path.find("OPTIONS") != std::string::npos) continue;
    EXPECT_GE(paced, std::filesystem::file_size(path)) << path;
    EXPECT_TRUE(absl::IsCancelled(engine_->VerifyFile(path, [](size_t) { return false; }))) << path;
  }
  EXPECT_EQ(engine_->VerifyFile(home_.path() + "/999999.sst", Always), absl::OkStatus());
}

// An open file keeps its disk space, and a reclaim may wait for that.
TEST_F(RocksVerifyDeathTest, FileIsReplacedMeanwhile_ItIsNotReadFurther) {
  const std::string path = FileWith(".sst");
  int reads = 0;
  const auto replace = [&](size_t) {
    if (++reads == 1) {
      const auto batch = engine_->NewBatch();
      batch->Put(std::string(engine_->NewIterator({})->key()), "new");
      engine_->Write(*batch);
      engine_->Flush();
      engine_->CompactRange({}, {});
    }
    return true;
  };
  EXPECT_EQ(engine_->VerifyFile(path, replace), absl::OkStatus());
  ASSERT_FALSE(std::filesystem::exists(path));
  EXPECT_EQ(reads, 1);
}

TEST_F(RocksVerifyDeathTest, FlippedBitOrShortFile_IsFoundInEachKindOfFile) {
  engine_.reset();
  for (const std::string kind : {".sst", ".blob", "MANIFEST", "CURRENT"}) {
    const std::string path = FileWith(kind);
    ASSERT_EQ(Verify(path), absl::OkStatus()) << kind;
    const uintmax_t size = std::filesystem::file_size(path);
    std::set<uintmax_t> offsets = {size - 1};
    for (uintmax_t i = 0; i < 16; ++i) offsets.insert(size * i / 16);
    for (const uintmax_t offset : offsets) {
      FlipBit(path, offset);
      EXPECT_TRUE(absl::IsDataLoss(Verify(path))) << path << " at " << offset;
      FlipBit(path, offset);
    }
    for (const uintmax_t shorter : {size - 1, size / 2, uintmax_t{0}}) {
      std::filesystem::resize_file(path, shorter);
      EXPECT_TRUE(absl::IsDataLoss(Verify(path))) << path << " with " << shorter;
    }
  }
}

TEST_F(RocksVerifyDeathTest, DamagedOrMissingFile_StopsTheProcess) {
  FlipBit(FileWith(".sst"), 100);
  EXPECT_DEATH(engine_->VerifyFile(FileWith(".sst"), Always).IgnoreError(), "checksum mismatch");
  std::filesystem::remove(FileWith(".blob"));
  EXPECT_DEATH(engine_->VerifyFile(FileWith(".blob"), Always).IgnoreError(), "No such file");
}

}  // namespace
}  // namespace kvd::storage
