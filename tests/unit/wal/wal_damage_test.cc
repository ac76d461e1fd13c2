// Damaged logs: which damage is a torn write, and which is corruption.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/random.h"
#include "wal/synced_mark.h"
#include "wal/wal.h"
#include "wal_fixture.h"

namespace kvd::wal {
namespace {

using testing::HasSubstr;

class WalDamageTest : public WalFixture {
 protected:
  // Writes a segment with ten entries. Sets bytes_ and end_, the offset at which the log ends.
  void WriteTen() {
    auto wal = MustCreate();
    for (Index i = 1; i <= 10; ++i) {
      ASSERT_TRUE(wal->Append(nullptr, MakeEntries(i, i, 1, 300)).ok());
      ASSERT_TRUE(wal->Sync().ok());
    }
    end_ = wal->written_bytes();
    wal.reset();
    name_ = Segments()[0];
    bytes_ = ReadSegment(name_);
    starts_ = EntryStarts(name_);
  }
  std::vector<uint64_t> EntryStarts(const std::string& name) {
    std::vector<uint64_t> starts;
    auto reader = SegmentReader::Open(*fs_, PathOf(name), 0);
    EXPECT_TRUE(reader.ok()) << reader.status();
    Record record;
    for (uint64_t start = 0; *(*reader)->Next(&record) == SegmentReader::Step::kRecord;
         start = (*reader)->end_offset()) {
      if (record.type == RecordType::kEntry) starts.push_back(start);
    }
    return starts;
  }
  void ForgetMark() { ASSERT_TRUE(fs_->Remove(PathOf("synced")).ok()); }
  // Simulates a power loss that removed the last writes of the synced mark.
  void MarkNothing() { Overwrite("synced", ""); }
  absl::Status OpenStatus() { return Wal::Open(*fs_, kDir, {}, options_).status(); }

  std::vector<uint64_t> starts_;
  uint64_t end_ = 0;
  std::string name_;
  std::string bytes_;
};

// Copies of a log with ten writes, as `cp -r` makes them.
class WalCopyTest : public WalDamageTest {
 protected:
  void SetUp() override { WriteTen(); }
  // The segment with zeros from `from` up to `to`.
  std::string WithGap(uint64_t from, uint64_t to) const {
    return std::string(bytes_).replace(from, to - from, to - from, '\0');
  }
  // `synced` is the offset that the mark had when it was copied.
  void MakeCopy(std::string_view segment, uint64_t synced) {
    Overwrite(name_, segment);
    (*SyncedMarkWriter::Open(*fs_, kDir))->Write({0, synced});
    ASSERT_TRUE(base::WriteFileAtomically(*fs_, PathOf("synced"), ReadSegment("synced")).ok());
    ASSERT_TRUE(Wal::IsCopy(*fs_, kDir).value_or(false));
  }
};

TEST_F(WalCopyTest, Mark_AheadOfTheCopiedSegment_IsIgnored) {
  Overwrite(name_, WithGap(starts_[5], end_));
  EXPECT_TRUE(absl::IsDataLoss(OpenStatus())) << "in the original these entries are lost";
  MakeCopy(WithGap(starts_[5], end_), end_);
  EXPECT_EQ(MustOpen().contents.entries.size(), 5u);
}

// cp reads zeros after the last record. The member writes beyond them before cp reads on.
TEST_F(WalCopyTest, Gap_WhileTheLogWasWritten_EndsTheLog) {
  const uint64_t sector = (starts_[5] / 512 + 1) * 512;
  ASSERT_LT(sector, starts_[5] + 300) << "the sector must begin within entry 6";
  for (uint64_t gap : {starts_[5], sector}) {
    for (uint64_t synced : {starts_[2], starts_[5], starts_[9], end_ + 400}) {
      SCOPED_TRACE(testing::Message() << "gap at " << gap << ", mark at " << synced);
      const std::string segment = WithGap(gap, sector + 512);
      MakeCopy(segment, synced);
      Wal::Opened opened = MustOpen();
      ASSERT_EQ(opened.contents.entries, MakeEntries(1, 5, 1, 300));
      ASSERT_TRUE(opened.contents.repair);
      EXPECT_EQ(ReadSegment(name_ + ".broken"), segment);
      MustSave(*opened.wal, {1, 0, 6}, MakeEntries(6, 6, 1, 300));
      opened.wal.reset();
      MarkNothing();  // makes Open search for writes after the end
      EXPECT_EQ(MustOpen().contents.entries, MakeEntries(1, 6, 1, 300));
    }
  }
}

// With slow syncs or few writes, the mark does not move on before it is copied.
TEST_F(WalCopyTest, Gap_AfterARecord_EndsTheLogWhereverTheMarkIs) {
  MakeCopy(WithGap(starts_[5], 2560), end_);
  EXPECT_EQ(MustOpen().contents.entries, MakeEntries(1, 5, 1, 300));
}

TEST_F(WalCopyTest, ZeroedSectorOrLength_InTheCopyOfAStoppedMember_IsCorruption) {
  for (const std::string& segment :
       {WithGap(2048, 2560), WithGap(starts_[5], starts_[5] + kFrameHeaderBytes)}) {
    for (uint64_t size : {uint64_t{segment.size()}, end_}) {
      MakeCopy(segment.substr(0, size), end_);
      EXPECT_TRUE(absl::IsDataLoss(OpenStatus())) << size;
    }
  }
}

TEST_F(WalCopyTest, Gap_AtTheStartOfASegment_IsCorruption) {
  MakeCopy(bytes_, end_);
  Overwrite(SegmentName{1, 11}.ToString(), WithGap(0, 512));
  EXPECT_TRUE(absl::IsDataLoss(OpenStatus()));
}

TEST_F(WalCopyTest, FlippedBit_BeforeALaterWrite_IsCorruption) {
  MakeCopy(bytes_, end_ + 400);
  ASSERT_TRUE(fs_->FlipBit(PathOf(name_), starts_[4] + 100, 3).ok());
  EXPECT_TRUE(absl::IsDataLoss(OpenStatus()));
}

TEST_F(WalDamageTest, FlippedBit_BeforeTheMark_IsCorruptionWithFileAndOffset) {
  WriteTen();
  for (size_t victim = 0; victim < starts_.size(); ++victim) {
    Overwrite(name_, bytes_);
    ASSERT_TRUE(fs_->FlipBit(PathOf(name_), starts_[victim] + 100, 3).ok());
    const std::string found = ReadSegment(name_);
    const absl::Status status = OpenStatus();
    ASSERT_TRUE(absl::IsDataLoss(status)) << status;
    EXPECT_THAT(status.ToString(), HasSubstr(name_));
    EXPECT_THAT(status.ToString(), HasSubstr(std::to_string(starts_[victim])));
    EXPECT_THAT(status.ToString(), HasSubstr("The file is left as it is"));
    EXPECT_EQ(ReadSegment(name_), found);  // the file is unchanged
  }
}

TEST_F(WalDamageTest, AnyFlippedBit_IsNeverReadAsOtherData) {
  WriteTen();
  const std::vector<Entry> all = MakeEntries(1, 10, 1, 300);
  for (bool marked : {true, false}) {
    if (!marked) MarkNothing();
    for (uint64_t offset = 0; offset < end_; ++offset) {
      Overwrite(name_, bytes_);
      ASSERT_TRUE(fs_->FlipBit(PathOf(name_), offset, static_cast<int>(offset % 8)).ok());
      auto read = Wal::Read(*fs_, kDir, {});
      if (!read.ok()) continue;
      // A flipped bit in padding or in the type of a record is not always detected. Entries can then be
      // missing, but not wrong.
      for (const Entry& e : read->entries) ASSERT_EQ(e, all[e.index - 1]) << offset;
      if (marked && !read->repair) {
        ASSERT_GE(read->entries.size(), 9u) << offset;
      }
    }
  }
}

// The checksum does not cover the type of a record, so a flipped bit can turn an entry into a hard state and
// the other way round. The content then shows the damage.
TEST_F(WalDamageTest, FlippedRecordType_IsFoundByItsContent) {
  constexpr uint64_t kVote = 0x1234'5678'9abc'def0;
  auto wal = MustCreate();
  for (Index i = 1; i <= 10; ++i) {
    MustSave(*wal, {Term(i / 4 + 1), kVote, i - 1}, {MakeEntry(i, Term(i / 4 + 1), i % 3 == 0 ? 0 : 30)});
  }
  const uint64_t end = wal->written_bytes();
  wal.reset();
  const std::string name = Segments()[0];
  const std::string whole = ReadSegment(name);
  std::vector<Entry> all;
  for (Index i = 1; i <= 10; ++i) all.push_back(MakeEntry(i, Term(i / 4 + 1), i % 3 == 0 ? 0 : 30));
  int found = 0;
  for (uint64_t offset = 0; offset < end; ++offset) {
    for (int bit = 0; bit < 8; ++bit) {
      Overwrite(name, whole);
      ASSERT_TRUE(fs_->FlipBit(PathOf(name), offset, bit).ok());
      auto read = Wal::Read(*fs_, kDir, {});
      if (!read.ok()) {
        ++found;
        continue;
      }
      ASSERT_EQ(read->entries, all) << offset << " bit " << bit;
      ASSERT_EQ(read->hard_state.term, 3u) << offset << " bit " << bit;
      ASSERT_EQ(read->hard_state.vote, kVote) << offset << " bit " << bit;
    }
  }
  EXPECT_GT(found, static_cast<int>(end) * 7);
}

TEST_F(WalDamageTest, RandomBytes_NeverCrashTheReader) {
  WriteTen();
  base::Random random(3);
  for (bool marked : {true, false}) {
    if (!marked) ForgetMark();
    for (int round = 0; round < 2000; ++round) {
      std::string bytes = bytes_;
      for (uint64_t n = random.Between(1, 20); n > 0; --n) {
        bytes[random.Below(end_ + 100)] = static_cast<char>(random.Next());
      }
      if (random.Chance(0.3)) bytes.resize(random.Below(bytes.size()));
      Overwrite(name_, bytes);
      Wal::Read(*fs_, kDir, {}).status().IgnoreError();
      Wal::ReadSnapshotMarkers(*fs_, kDir).status().IgnoreError();
    }
  }
}

TEST_F(WalDamageTest, TruncatedFile_AfterTheMark_IsRepaired) {
  WriteTen();
  for (uint64_t length = starts_[9] + 1; length < end_; length += 7) {
    Overwrite(name_, bytes_.substr(0, length));
    MarkNothing();
    Wal::Opened opened = MustOpen();
    ASSERT_EQ(opened.contents.entries, MakeEntries(1, 9, 1, 300)) << length;
    ASSERT_TRUE(opened.contents.repair) << length;
    EXPECT_EQ(opened.contents.repair->offset, starts_[9]);
    EXPECT_EQ(opened.contents.repair->path, PathOf(name_));
    EXPECT_EQ(ReadSegment(name_ + ".broken"), bytes_.substr(0, length));
    ASSERT_TRUE(opened.wal->Append(nullptr, MakeEntries(10, 11, 2)).ok());
    ASSERT_TRUE(opened.wal->Sync().ok());
    opened.wal.reset();
    std::vector<Entry> expected = MakeEntries(1, 9, 1, 300);
    for (const Entry& e : MakeEntries(10, 11, 2)) expected.push_back(e);
    opened = MustOpen();
    EXPECT_FALSE(opened.contents.repair);
    ASSERT_EQ(opened.contents.entries, expected);
  }
}

TEST_F(WalDamageTest, TruncatedFile_BeforeTheMark_IsCorruption) {
  WriteTen();
  for (uint64_t length : {uint64_t{0}, starts_[0], starts_[5] + 10, starts_[9]}) {
    Overwrite(name_, bytes_.substr(0, length));
    EXPECT_TRUE(absl::IsDataLoss(OpenStatus())) << length;
  }
}

TEST_F(WalDamageTest, EtcdsLog_ZeroSectorIsTornAndOtherDamageIsNot) {
  options_.segment_bytes = 64 << 10;
  auto wal = MustCreate();
  ASSERT_TRUE(wal->Append(nullptr, MakeEntries(1, 1, 1, 300)).ok());
  ASSERT_TRUE(wal->Sync().ok());
  ASSERT_TRUE(wal->Append(nullptr, MakeEntries(2, 2, 1, 3000)).ok());
  ASSERT_TRUE(wal->Sync().ok());
  wal.reset();
  name_ = Segments()[0];
  const uint64_t start = EntryStarts(name_)[1];
  bytes_ = ReadSegment(name_);
  ForgetMark();
  const uint64_t sector = (start / 512 + 2) * 512;

  std::string torn = bytes_;
  torn.replace(sector, 512, 512, '\0');
  Overwrite(name_, torn);
  auto read = Wal::Read(*fs_, kDir, {});
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(read->entries, MakeEntries(1, 1, 1, 300));
  ASSERT_TRUE(read->repair);
  EXPECT_EQ(read->repair->offset, start);
  EXPECT_EQ(ReadSegment(name_), torn);  // Read changes nothing

  std::string rotten = bytes_;
  rotten.replace(sector, 512, 512, '?');
  Overwrite(name_, rotten);
  EXPECT_TRUE(absl::IsDataLoss(OpenStatus()));
}

TEST_F(WalDamageTest, ZerosInsteadOfTheLastRecords_AreACleanEndOnlyAfterTheMark) {
  WriteTen();
  std::string zeros = bytes_;
  zeros.replace(starts_[7], end_ - starts_[7], end_ - starts_[7], '\0');
  Overwrite(name_, zeros);
  EXPECT_TRUE(absl::IsDataLoss(OpenStatus()));
  MarkNothing();
  Wal::Opened opened = MustOpen();
  EXPECT_EQ(opened.contents.entries, MakeEntries(1, 7, 1, 300));
  EXPECT_FALSE(opened.contents.repair);
}

// If a later write follows the damage, the damaged part had been synced, although the mark is old.
TEST_F(WalDamageTest, DamageAfterAnOldMark_IsCorruptionIfALaterWriteFollows) {
  WriteTen();
  const auto garbage = [](std::string& bytes, uint64_t from, uint64_t to) {
    for (uint64_t i = from; i < to; ++i) bytes[i] = static_cast<char>(i * 167 + 13);
  };
  for (size_t victim = 0; victim < starts_.size(); ++victim) {
    const uint64_t end = victim + 1 < starts_.size() ? starts_[victim] + 300 : end_;
    std::string lost = bytes_, flipped = bytes_, no_header = bytes_;
    lost.replace(starts_[victim], end - starts_[victim], end - starts_[victim], '\0');
    flipped[starts_[victim] + 100] ^= 4;
    garbage(no_header, starts_[victim], end);
    for (const std::string& bytes : {lost, flipped, no_header}) {
      Overwrite(name_, bytes);
      MarkNothing();
      auto read = Wal::Read(*fs_, kDir, {});
      if (victim + 1 < starts_.size()) {
        EXPECT_TRUE(absl::IsDataLoss(read.status())) << victim << ": " << read.status();
      } else {
        ASSERT_TRUE(read.ok()) << read.status();
        EXPECT_EQ(read->entries, MakeEntries(1, 9, 1, 300));
      }
    }
  }
}

// On a full disk the file can end anywhere in the last write, also between its first record and the padding of that
// record.
TEST_F(WalDamageTest, FileThatEndsInTheLastWrite_IsRepairedWithAnOldMark) {
  WriteTen();
  const uint64_t start = starts_.back() - kFrameHeaderBytes - 24;  // of the write, with its first record
  for (uint64_t size = start; size < end_; ++size) {
    Overwrite(name_, bytes_.substr(0, size));
    MarkNothing();
    auto read = Wal::Read(*fs_, kDir, {});
    ASSERT_TRUE(read.ok()) << size - start << ": " << read.status();
    EXPECT_EQ(read->entries, MakeEntries(1, 9, 1, 300)) << size - start;
  }
}

// A value can be a copy of a log, and must not be taken for a later write.
TEST_F(WalDamageTest, TornWriteOfAValueThatContainsALog_IsRepaired) {
  WriteTen();
  const std::string log = bytes_.substr(0, end_);
  fs_ = std::make_unique<base::MemFileSystem>();
  options_.segment_bytes = 64 << 10;
  auto wal = MustCreate();
  MustSave(*wal, {1, 0, 1}, MakeEntries(1, 1, 1));
  const uint64_t before = wal->written_bytes();
  for (size_t shift = 0; shift < 8; ++shift) {
    Entry entry = MakeEntry(Index(2 + shift), 1);
    entry.data = base::SharedBytes(std::string(shift, ' ') + log);
    ASSERT_TRUE(wal->Append(nullptr, {entry}).ok());
  }
  ASSERT_TRUE(wal->Sync().ok());
  wal.reset();
  std::string torn = ReadSegment(Segments()[0]);
  torn.replace((before / 512 + 1) * 512, 512, 512, '?');
  Overwrite(Segments()[0], torn);
  MarkNothing();
  EXPECT_EQ(MustOpen().contents.entries, MakeEntries(1, 1, 1));
}

TEST_F(WalDamageTest, DataAfterTheEnd_IsNotReadLater) {
  WriteTen();
  // The start of a write was lost, and the rest is on disk. The rest must be replaced by zeros before new
  // records are written there.
  std::string bytes = bytes_;
  bytes.replace(starts_[8], starts_[9] - starts_[8], starts_[9] - starts_[8], '\0');
  Overwrite(name_, bytes);
  MarkNothing();
  Wal::Opened opened = MustOpen();
  EXPECT_EQ(opened.contents.entries, MakeEntries(1, 8, 1, 300));
  ASSERT_TRUE(opened.wal->Append(nullptr, MakeEntries(9, 9, 1, 300)).ok());
  ASSERT_TRUE(opened.wal->Sync().ok());
  opened.wal.reset();
  EXPECT_EQ(MustOpen().contents.entries, MakeEntries(1, 9, 1, 300));
}

TEST_F(WalDamageTest, OnlySegmentWithoutRecords_IsCorruption) {
  for (const std::string& contents : {std::string(), std::string(8192, '\0'), std::string("garbage")}) {
    ASSERT_TRUE(fs_->RemoveAll(kDir).ok());
    ASSERT_TRUE(fs_->CreateDirs(kDir).ok());
    Overwrite("0000000000000000-0000000000000000.wal", contents);
    const absl::Status status = OpenStatus();
    EXPECT_TRUE(absl::IsDataLoss(status)) << status;
  }
}

TEST_F(WalDamageTest, LastSegmentWithoutRecords_IsRemoved) {
  for (const std::string& contents : {std::string(), std::string(8192, '\0')}) {
    ASSERT_TRUE(fs_->RemoveAll(kDir).ok());
    starts_.clear();
    WriteTen();
    const std::string empty = "0000000000000001-000000000000000b.wal";
    Overwrite(empty, contents);
    Wal::Opened opened = MustOpen();
    EXPECT_EQ(opened.contents.entries, MakeEntries(1, 10, 1, 300));
    ASSERT_TRUE(opened.contents.repair);
    EXPECT_EQ(opened.contents.repair->path, PathOf(empty));
    EXPECT_THAT(Segments(), testing::ElementsAre(name_));
    for (Index i = 11; i <= 60; ++i) MustSave(*opened.wal, {1, 1, i}, {MakeEntry(i, 1, 300)});
    opened.wal.reset();
    EXPECT_EQ(MustOpen().contents.entries, MakeEntries(1, 60, 1, 300));
    EXPECT_GT(Segments().size(), 2u);
  }
}

TEST_F(WalDamageTest, LastSegmentWithoutRecords_WhenReadingStartsInIt) {
  auto wal = MustCreate();
  MustSave(*wal, {1, 1, 5}, MakeEntries(1, 5, 1));
  ASSERT_TRUE(wal->SaveSnapshot({5, 1, ""}).ok());
  wal.reset();
  Overwrite("0000000000000001-0000000000000005.wal", "");
  Wal::Opened opened = MustOpen({5, 1, ""});
  MustSave(*opened.wal, {1, 1, 6}, MakeEntries(6, 6, 1));
  opened.wal.reset();
  EXPECT_EQ(MustOpen().contents.entries, MakeEntries(1, 6, 1));
}

TEST_F(WalDamageTest, DamageInAnOlderSegment_IsCorruption) {
  auto wal = MustCreate();
  for (Index i = 1; i <= 60; ++i) MustSave(*wal, {1, 1, i}, {MakeEntry(i, 1, 500)});
  wal.reset();
  MarkNothing();
  const std::vector<std::string> segments = Segments();
  const std::string bytes = ReadSegment(segments[1]);
  // A truncated file, and a missing last record. The checksum at the start of the next segment shows both.
  Overwrite(segments[1], bytes.substr(0, bytes.size() - 20));
  EXPECT_TRUE(absl::IsDataLoss(OpenStatus()));
  Overwrite(segments[1], bytes.substr(0, 4000) + std::string(bytes.size() - 4000, '\0'));
  EXPECT_TRUE(absl::IsDataLoss(OpenStatus()));
  Overwrite(segments[1], bytes);
  MustOpen();
}

TEST_F(WalDamageTest, SegmentOfAnotherLog_IsRefused) {
  WriteTen();
  auto other = Wal::Create(*fs_, "/other", "other metadata", options_);
  ASSERT_TRUE(other.ok());
  Overwrite("0000000000000001-000000000000000b.wal",
            *base::ReadFile(*fs_, "/other/0000000000000000-0000000000000000.wal"));
  EXPECT_TRUE(absl::IsDataLoss(OpenStatus()));
}

TEST_F(WalDamageTest, FullDisk_DoesNotPreventARepair) {
  WriteTen();
  Overwrite(name_, bytes_.substr(0, end_ - 8));
  MarkNothing();
  fs_->SetCapacity(end_);
  Wal::Opened opened = MustOpen();
  EXPECT_EQ(opened.contents.entries, MakeEntries(1, 9, 1, 300));
  ASSERT_TRUE(opened.contents.repair);
  EXPECT_EQ(opened.contents.repair->broken_copy, "");
}

}  // namespace
}  // namespace kvd::wal
