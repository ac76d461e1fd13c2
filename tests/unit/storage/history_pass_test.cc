#include "storage/reading/history_pass.h"

#include <gtest/gtest.h>

#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "storage/engine/damage.h"
#include "storage/stored_record.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

// Four large records on RocksDB. The first three have a blob file each, and the last one is in the memtable.
class HistoryPassTest : public ::testing::Test {
 protected:
  HistoryPassTest() {
    for (int i = 0; i < 4; ++i) {
      engine_->Flush();
      const std::string value(kLargeValueBytes, static_cast<char>('a' + i));
      AppendKeyValue(records_.emplace_back(), {.key = "k", .mod_revision = 2 + i / 2, .value = value});
      AppendReference(references_.emplace_back(), records_.back(), i % 2);
      const auto batch = engine_->NewBatch();
      batch->Put(LargeTableKey({2 + i / 2, i % 2}), records_.back());
      engine_->Write(*batch);
    }
  }

  static std::optional<std::string> Read(HistoryPass& pass, const std::string& stored) {
    std::optional<std::string> read;
    const DamageProbe probe;
    pass.Use(stored, [&read](std::string_view record) { read = record; });
    EXPECT_NE(probe.found(), read.has_value());
    return read;
  }

  void DamageSecondRecord() {
    std::vector<std::string> blobs = engine_->Files();
    std::erase_if(blobs, [](const std::string& path) { return !path.ends_with(".blob"); });
    ASSERT_EQ(blobs.size(), 3u);
    constexpr std::streamoff kBeforeFooter = -36;
    std::fstream(blobs[1]).seekp(kBeforeFooter, std::ios::end).put('!');
  }

  EngineHome home_{EngineKind::kRocks};
  std::unique_ptr<Engine> engine_ = home_.Open();
  std::vector<std::string> records_;
  std::vector<std::string> references_;
};

TEST_F(HistoryPassTest, SmallAndLargeRecords_AreReadWhole) {
  HistoryPass pass(*engine_, nullptr);
  for (size_t i = 0; i < records_.size(); ++i) {
    EXPECT_EQ(Read(pass, references_[i]), records_[i]);
    EXPECT_EQ(Read(pass, "small"), "small");
  }
}

TEST_F(HistoryPassTest, RecordsInAnotherOrder_AreFound) {
  HistoryPass pass(*engine_, nullptr);
  for (const size_t i : {0, 2, 2, 3, 1}) EXPECT_EQ(Read(pass, references_[i]), records_[i]) << i;
}

TEST_F(HistoryPassTest, DeletedRecord_IsOnlyInTheSnapshot_AndNoOtherTakesItsPlace) {
  const auto snapshot = engine_->TakeSnapshot();
  const auto batch = engine_->NewBatch();
  batch->Delete(ReferencedKey(references_[1]));
  engine_->Write(*batch);
  HistoryPass before(*engine_, snapshot.get());
  HistoryPass after(*engine_, nullptr);
  for (size_t i = 0; i < records_.size(); ++i) {
    EXPECT_EQ(Read(before, references_[i]), records_[i]);
    EXPECT_EQ(Read(after, references_[i]), i == 1 ? std::nullopt : std::optional(records_[i]));
  }
}

TEST_F(HistoryPassTest, DamagedRecord_IsReported) {
  DamageSecondRecord();
  HistoryPass pass(*engine_, nullptr);
  EXPECT_EQ(Read(pass, references_[0]), records_[0]);
  EXPECT_EQ(engine_->damage().error(), "");
  EXPECT_EQ(Read(pass, references_[1]), std::nullopt);
  EXPECT_NE(engine_->damage().error(), "");
}

TEST_F(HistoryPassTest, SkippedRecord_IsNotRead) {
  DamageSecondRecord();
  HistoryPass pass(*engine_, nullptr);
  EXPECT_EQ(Read(pass, references_[0]), records_[0]);
  pass.Skip(references_[1]);
  EXPECT_EQ(Read(pass, references_[2]), records_[2]);
  EXPECT_EQ(engine_->damage().error(), "");
}

}  // namespace
}  // namespace kvd::storage
