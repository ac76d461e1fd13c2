#include "storage/reading/record_batch.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "storage/engine/damage.h"
#include "storage/engine/rocks_engine.h"
#include "storage/store_impl.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

// The parameter is KeyVersion::large. With a long key, a value that is not large is in a blob file too.
class ReadRecordsTest : public ::testing::TestWithParam<bool> {
 protected:
  // Returns the blob file that has the new records.
  std::string Write(int count) {
    for (int i = 0; i < count; ++i) {
      KeyVersion& version = versions_.emplace_back();
      version.mod_main = static_cast<int64_t>(versions_.size());
      version.large = GetParam();
      version.set_record_bytes(record_.size());
      const auto batch = engine_->NewBatch();
      batch->Put(RecordTableKey(version), record_);
      engine_->Write(*batch);
    }
    engine_->Flush();
    std::vector<std::string> blobs = engine_->Files();
    std::erase_if(blobs, [](const std::string& path) { return !path.ends_with(".blob"); });
    return blobs.back();
  }

  bool LastRecordIsDamaged() {
    const DamageProbe probe;
    std::string read;
    ReadRecords(*engine_, {versions_.back()}, /*keep_cached=*/false,
                [&read](size_t, std::string_view record) { read = record; });
    EXPECT_EQ(read, probe.found() ? "" : record_);
    return probe.found();
  }

  const std::string record_ = std::string(kSeparateValueBytes, 'r');
  EngineHome home_{EngineKind::kRocks};
  std::unique_ptr<Engine> engine_ = home_.Open();
  std::vector<KeyVersion> versions_;
};

TEST_P(ReadRecordsTest, WrongByteInTheHeaderOfABlobFile_IsDamageOrHarmless) {
  constexpr int kHeaderBytes = 30;
  constexpr int kUnusedFrom = 14;  // the times of expiry
  for (int offset = 0; offset < kHeaderBytes; ++offset) {
    std::fstream(Write(1)).seekp(offset).put('\x07');
    EXPECT_TRUE(LastRecordIsDamaged() || offset >= kUnusedFrom) << offset;
  }
}

TEST_P(ReadRecordsTest, BlobFileIsReplacedByAShorterOne_IsDamage) {
  const std::string shorter = Write(1);
  EXPECT_FALSE(LastRecordIsDamaged());
  std::filesystem::copy_file(shorter, Write(3), std::filesystem::copy_options::overwrite_existing);
  EXPECT_TRUE(LastRecordIsDamaged());
}

INSTANTIATE_TEST_SUITE_P(InBothTables, ReadRecordsTest, ::testing::Bool());

}  // namespace
}  // namespace kvd::storage
