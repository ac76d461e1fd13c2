#include "storage/writing/latest_records.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "storage/engine/engine.h"
#include "storage/meta.h"
#include "storage/stored_record.h"

namespace kvd::storage {
namespace {

using Answer = LatestRecords::Answer;

Event MakeEvent(std::string_view key, int64_t revision, std::string_view value, bool deleted = false) {
  std::string record;
  AppendKeyValue(record, {.key = key,
                          .create_revision = deleted ? 0 : revision,
                          .mod_revision = revision,
                          .version = deleted ? 0 : 1,
                          .value = value,
                          .lease = 0});
  Event event;
  event.type = deleted ? Event::Type::kDelete : Event::Type::kPut;
  event.kv = base::SharedBytes(std::move(record));
  KeyValueView kv;
  DecodeKeyValue(event.kv.view(), &kv);
  event.key = kv.key;
  event.revision = {revision, 0};
  return event;
}

// A batch that records its changes as text.
class Recorder final : public WriteBatch {
 public:
  void Put(std::string_view key, std::string_view value) override {
    if (key == TableKey(Table::kMeta, kLatestThroughKey)) {
      changes.push_back("through " + std::to_string(base::LoadBigEndian64(value.data())));
      return;
    }
    StoredRecord record;
    EXPECT_TRUE(DecodeStored(value, &record));
    changes.push_back(std::string(key) + "=" +
                      (record.large ? std::to_string(record.record_size) + " bytes at " +
                                          std::to_string(record.revision().main) + "." +
                                          std::to_string(record.revision().sub)
                                    : std::string(record.kv.value)));
  }
  void Delete(std::string_view key) override { changes.push_back("-" + std::string(key)); }
  void Clear() override { changes.clear(); }
  size_t count() const override { return changes.size(); }

  std::vector<std::string> changes;
};

using Changes = std::vector<std::string>;

class LatestRecordsTest : public ::testing::Test {
 protected:
  void Put(std::string_view key, std::string_view value) { Add(MakeEvent(key, ++revision_, value)); }
  void Delete(std::string_view key) { Add(MakeEvent(key, ++revision_, {}, true)); }
  // Returns the value of the event's previous record; "?" if it has got none.
  std::string Add(Event event) {
    latest_->Add({&event, 1});
    KeyValueView kv;
    EXPECT_TRUE(DecodeKeyValue(event.previous.view(), &kv));
    return event.previous.empty() ? "?" : std::string(kv.value);
  }
  std::string Value(std::string_view key) {
    LatestRecords::Found found = latest_->Find(key);
    if (found.answer == Answer::kUnknown) return "?";
    if (found.answer == Answer::kDeleted) return "-";
    KeyValueView kv;
    EXPECT_TRUE(DecodeKeyValue(found.record.view(), &kv));
    EXPECT_EQ(kv.key, key);
    EXPECT_EQ(kv.mod_revision, found.mod_revision);
    return std::string(kv.value);
  }
  // What the next TakeDue appends.
  Changes Taken(size_t changes = 0) {
    Recorder batch;
    const bool taken = latest_->TakeDue(changes, revision_, batch);
    EXPECT_EQ(taken, !batch.changes.empty());
    return batch.changes;
  }
  void Make(const LatestRecords::Options& options) { latest_ = std::make_unique<LatestRecords>(options); }

  std::unique_ptr<LatestRecords> latest_ = std::make_unique<LatestRecords>(LatestRecords::Options());
  int64_t revision_ = 1;
};

TEST_F(LatestRecordsTest, Find_ReturnsWhatWasAdded) {
  EXPECT_TRUE(latest_->AllWritten());
  Put("a", "1");
  Put("b", "2");
  Put("a", "3");
  Delete("b");
  EXPECT_FALSE(latest_->AllWritten());
  EXPECT_EQ(Value("a"), "3");
  EXPECT_EQ(Value("b"), "-");
  EXPECT_EQ(Value("c"), "?");
}

TEST_F(LatestRecordsTest, Add_GivesTheRecordOfTheRevisionBefore) {
  EXPECT_EQ(Add(MakeEvent("a", 2, "1")), "?");
  EXPECT_EQ(Add(MakeEvent("a", 3, "2")), "1");
  EXPECT_EQ(Add(MakeEvent("a", 3, "3")), "?") << "the second change of one transaction";
  EXPECT_EQ(Add(MakeEvent("a", 4, {}, true)), "3");
  EXPECT_EQ(Add(MakeEvent("a", 5, "4")), "?");
}

TEST_F(LatestRecordsTest, LongRecords_TakeUpToMostBytes) {
  Make({.capacity_bytes = 1 << 20, .most_bytes = 4 << 20});
  constexpr int kKeys = 2000;
  constexpr size_t kBytes = 4000;
  Recorder batch;
  for (int i = 0; i < kKeys; ++i) {
    Put("k" + std::to_string(i), std::string(kBytes, 'v'));
    ASSERT_TRUE(latest_->TakeAll(revision_, batch));
    latest_->MarkWritten();
  }
  size_t kept = 0;
  for (int i = 0; i < kKeys; ++i) kept += Value("k" + std::to_string(i)) == "?" ? 0 : kBytes;
  EXPECT_GT(kept, 2u << 20);
  EXPECT_LT(kept, 4u << 20);
}

TEST_F(LatestRecordsTest, TakeDue_TakesEachKeyOnceInOrder_ThenTheMark) {
  Make({.due_changes = 6});
  Put("key/b", "1");
  Put("key/a", "2");
  Put("key", "3");
  Put("key/b", "4");
  Delete("key/c");
  EXPECT_EQ(Taken(), Changes());
  Put("key/bb", "5");
  EXPECT_EQ(Taken(), (Changes{"Lkey=3", "Lkey/a=2", "Lkey/b=4", "Lkey/bb=5", "-Lkey/c", "through 7"}));
  latest_->MarkWritten();
  EXPECT_TRUE(latest_->AllWritten());
  EXPECT_EQ(Taken(), Changes());
  EXPECT_EQ(Value("key/b"), "4");
  EXPECT_EQ(Value("key/c"), "?");  // the engine has it
}

TEST_F(LatestRecordsTest, TakeDue_CountsBytesToo) {
  Make({.due_bytes = 100'000});
  Put("small", "1");
  EXPECT_EQ(Taken(), Changes());
  Put("large", std::string(100'000, 'v'));
  EXPECT_EQ(Taken().size(), 3u);
}

TEST_F(LatestRecordsTest, TakeDue_CountsTheGrowthOfAnUnwrittenRecord) {
  Make({.due_bytes = 100'000});
  Put("key", "1");
  Put("key", std::string(100'000, 'v'));
  EXPECT_EQ(Taken().size(), 2u);
}

TEST_F(LatestRecordsTest, TakeDue_InSlices_HasTheMarkOnlyInTheLast) {
  Make({.due_changes = 100});
  for (int i = 100; i < 200; ++i) Put("k" + std::to_string(i), "old");
  Changes first = Taken();
  ASSERT_EQ(first.size(), 64u);
  EXPECT_EQ(first.back(), "Lk163=old");
  latest_->MarkWritten();
  // Changes during a round: a key that is not taken yet is written with its new value, the others in the next
  // round.
  Put("k100", "new");
  Put("k199", "new");
  Put("k1", "new");
  for (int i = 0; i < 29; ++i)
    Put("k1", "new");  // the next slice is due after half as many changes as the first has
  Changes second = Taken(3);
  ASSERT_EQ(second.size(), 37u);
  EXPECT_EQ(second.front(), "Lk164=old");
  EXPECT_EQ(second[35], "Lk199=new");
  EXPECT_EQ(second[36], "through 101");
  latest_->MarkWritten();
  EXPECT_FALSE(latest_->AllWritten());
  EXPECT_EQ(Taken(), Changes());
  Recorder rest;
  EXPECT_TRUE(latest_->TakeAll(revision_, rest));
  EXPECT_EQ(rest.changes, (Changes{"Lk1=new", "Lk100=new", "through 133"}));
  latest_->MarkWritten();
  EXPECT_TRUE(latest_->AllWritten());
  EXPECT_FALSE(latest_->TakeAll(revision_, rest));
}

TEST_F(LatestRecordsTest, TakeDue_SpreadsARoundOverHalfTheTimeUntilTheNext) {
  constexpr size_t kKeys = 2000;
  for (const LatestRecords::Options& options :
       {LatestRecords::Options{.due_changes = kKeys}, {.due_bytes = kKeys * 1000}}) {
    Make(options);
    size_t changes = 0, written = 0;
    const auto commit = [&] {
      Put(std::to_string(10'000 + changes++), std::string(1000, 'v'));
      written += Taken(1).size();
      latest_->MarkWritten();
    };
    while (written == 0) commit();
    const size_t round = changes;
    const int64_t through = revision_;
    while (changes < round + round / 4) commit();
    EXPECT_NEAR(written, round / 2, 100);
    while (changes <= round + round / 2) commit();
    EXPECT_TRUE(latest_->WrittenThrough(through));
  }
}

TEST_F(LatestRecordsTest, TakeSome_WrittenThrough_OnceAllUpToTheRevisionAreWritten) {
  Put("a", "1");
  Put("b", "2");
  Put("c", "3");
  const int64_t target = revision_;
  Recorder batch;
  ASSERT_TRUE(latest_->TakeSome(2, revision_, batch));
  EXPECT_EQ(batch.changes, (Changes{"La=1", "Lb=2"}));
  latest_->MarkWritten();
  EXPECT_EQ(latest_->unwritten(), 1u);
  EXPECT_FALSE(latest_->WrittenThrough(target));
  Put("a", "4");  // after the round began
  batch.Clear();
  ASSERT_TRUE(latest_->TakeSome(2, revision_, batch));
  EXPECT_EQ(batch.changes, (Changes{"Lc=3", "through 4"}));
  latest_->MarkWritten();
  EXPECT_TRUE(latest_->WrittenThrough(target));
  EXPECT_FALSE(latest_->WrittenThrough(revision_));
  EXPECT_FALSE(latest_->AllWritten());
}

TEST_F(LatestRecordsTest, PutBack_TheNextTakeHasTheSameRecords) {
  Make({.due_changes = 2});
  Put("a", "1");
  Put("b", "2");
  Changes taken = Taken();
  latest_->PutBack();
  EXPECT_FALSE(latest_->AllWritten());
  EXPECT_EQ(Taken(), taken);
  latest_->PutBack();
  Put("a", "3");
  Recorder all;
  EXPECT_TRUE(latest_->TakeAll(revision_, all));
  EXPECT_EQ(all.changes, (Changes{"La=3", "Lb=2", "through 4"}));
}

TEST_F(LatestRecordsTest, Remember_IgnoresARecordThatMayBeOutdated) {
  LatestRecords::Found unknown = latest_->Find("a");
  latest_->Remember(unknown, MakeEvent("a", 5, "read").kv.view());
  EXPECT_EQ(Value("a"), "read");
  EXPECT_TRUE(latest_->AllWritten());

  // The record was read before a change that is no longer cached here.
  unknown = latest_->Find("b");
  Put("b", "new");
  Delete("b");
  Recorder batch;
  ASSERT_TRUE(latest_->TakeAll(revision_, batch));
  latest_->MarkWritten();
  latest_->Remember(unknown, MakeEvent("b", 1, "stale").kv.view());
  EXPECT_EQ(Value("b"), "?");
}

TEST_F(LatestRecordsTest, LargeRecord_IsWrittenAsAReference_AndReadWhole) {
  Event event = MakeEvent("a", ++revision_, "a large value");
  event.revision.sub = 7;
  event.large = true;
  Add(event);
  EXPECT_EQ(Value("a"), "a large value");
  Recorder batch;
  ASSERT_TRUE(latest_->TakeAll(revision_, batch));
  EXPECT_EQ(batch.changes.front(),
            "La=" + std::to_string(event.kv.size()) + " bytes at " + std::to_string(revision_) + ".7");
}

TEST_F(LatestRecordsTest, Eviction_TakesWrittenRecords_NotUnwrittenOrUsedOnes) {
  Make({.capacity_bytes = 64'000, .due_changes = 1'000'000});
  constexpr int kKeys = 2000;
  auto known = [&](int from) {
    int n = 0;
    for (int i = from; i < from + kKeys; ++i) n += Value("k" + std::to_string(i)) == "?" ? 0 : 1;
    return n;
  };
  for (int i = 0; i < kKeys; ++i) Put("k" + std::to_string(i), "v");
  EXPECT_EQ(known(0), kKeys);
  Recorder batch;
  ASSERT_TRUE(latest_->TakeAll(revision_, batch));
  latest_->MarkWritten();
  EXPECT_LT(known(0), kKeys);
  for (int i = kKeys; i < 2 * kKeys; ++i) {
    Put("k" + std::to_string(i), "v");
    ASSERT_TRUE(latest_->TakeAll(revision_, batch));
    latest_->MarkWritten();
    if (i == kKeys) {
      LatestRecords::Found unknown = latest_->Find("hot");
      latest_->Remember(unknown, MakeEvent("hot", 1, "hot").kv.view());
    }
    EXPECT_EQ(Value("hot"), "hot");
  }
  EXPECT_EQ(known(0), 0);
  EXPECT_GT(known(kKeys), 64'000 / 300 / 2);
  EXPECT_LT(known(kKeys), 64'000 / 192);
}

}  // namespace
}  // namespace kvd::storage
