// Entries that are read back from the disk, against a model of the log.
#include "wal/entry_index.h"

#include <gtest/gtest.h>

#include "base/random.h"
#include "support/mem_file_system.h"

namespace kvd::wal {
namespace {

void ExpectEntries(EntryIndex& index, const std::vector<Entry>& model) {
  ASSERT_EQ(index.first_index(), model.front().index);
  ASSERT_EQ(index.last_index(), model.back().index);
  EXPECT_EQ(index.ReadAll(model.front().index, model.back().index), model);
  for (const Entry& entry : model) {
    EXPECT_EQ(index.TermAt(entry.index), entry.term);
    EXPECT_EQ(index.ReadAll(entry.index, entry.index), std::vector{entry});
  }
}

TEST(EntryIndexTest, ReplacedEntriesAndSnapshots_GiveTheLastEntries) {
  base::MemFileSystem fs;
  base::Random random(1);
  const auto wal = Wal::Create(fs, "/wal", "", {.segment_bytes = 500}).value();
  std::vector<Entry> model;
  Index last = 0;
  Term term = 1;
  for (int step = 0; step < 400; ++step) {
    if (random.Chance(0.03)) {
      last = last + random.Below(3);
      ASSERT_TRUE(wal->SaveSnapshot({last, ++term, ""}).ok());
      model.clear();
    } else if (!model.empty() && random.Chance(0.1)) {
      const size_t kept = random.Below(model.size());
      last = model[kept].index - 1;
      model.resize(kept);
      ++term;
    }
    model.push_back({++last, term, 0, base::SharedBytes(std::to_string(step))});
    ASSERT_TRUE(wal->Append(nullptr, {model.back()}).ok() && wal->Sync().ok());
    ExpectEntries(wal->entries(), model);
    EntryIndex loaded(fs, "/wal");
    ASSERT_TRUE(loaded.Load(0, last).ok());
    ExpectEntries(loaded, model);
  }
}

TEST(EntryIndexTest, WantedEntries_StayWhileThereIsDiskSpaceAndTheyCanBeRead) {
  for (const bool has_space : {true, false}) {
    base::MemFileSystem fs;
    fs.SetCapacity(1 << 20);
    const Options options{
        .segment_bytes = 500, .max_segments = 1, .spare_bytes = has_space ? 0 : *fs.FreeBytes("/")};
    const auto wal = Wal::Create(fs, "/wal", "", options).value();
    for (Index index = 1; index <= 100; ++index)
      ASSERT_TRUE(wal->Append(nullptr, {{index, 1, 0, {}}}).ok() && wal->Sync().ok());
    EXPECT_EQ(wal->ReleaseTo(100, 40), has_space);
    EXPECT_EQ(wal->entries().Read(40, 40).ok(), has_space);
    EXPECT_FALSE(wal->entries().TermAt(10));
    const Index first = wal->entries().first_index();
    ASSERT_TRUE(
        base::WriteFileAtomically(fs, "/wal/" + ListSegments(fs, "/wal")->front().ToString(), "damaged")
            .ok());
    EXPECT_FALSE(wal->entries().Read(first, first).ok());
    EXPECT_FALSE(wal->entries().TermAt(first - 1));
  }
}

}  // namespace
}  // namespace kvd::wal
