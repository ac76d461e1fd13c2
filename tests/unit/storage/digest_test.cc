// The digest is a function of the logical state: equal by every path to a state, and different for every other state.
#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/random.h"
#include "storage/store.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"

namespace kvd::storage {
namespace {

class DigestStore {
 public:
  explicit DigestStore(StoreOptions options = {}) : options_(std::move(options)) { Open(); }

  void Open() {
    store_.reset();
    store_ = Store::Open(OpenModelEngine(disk_), *background_, options_).value();
  }
  void Restart() {
    store_->Flush();
    Open();
  }
  void Apply(const std::function<void(ApplyBatch&)>& change) {
    ApplyBatch batch = store_->BeginApply();
    change(batch);
    batch.Commit({.index = 1, .term = 1});
  }
  // As a snapshot or a restore does.
  void CopyFrom(DigestStore& other) {
    store_.reset();
    disk_ = NewModelDisk();
    {
      const std::unique_ptr<Engine> engine = OpenModelEngine(disk_);
      StoreBuilder builder(*engine);
      other.store().OpenImage()->ForEachRecord(
          [&builder](std::string_view bucket, std::string_view key, std::string_view value) {
            return builder.Add(bucket, key, value).ok();
          });
      ASSERT_TRUE(builder.Finish().ok());
    }
    Open();
  }
  // Replaces a text in the records of one table, as a faulty program might.
  void Tamper(Table table, const std::string& from, const std::string& to) {
    store_->OpenFullHash();  // writes the latest records
    store_->Flush();
    store_.reset();
    {
      const std::unique_ptr<Engine> engine = OpenModelEngine(disk_);
      const std::unique_ptr<WriteBatch> batch = engine->NewBatch();
      for (auto it = engine->NewIterator({.lower = TableKey(table, {}), .upper = TableEnd(table)});
           it->Valid(); it->Next()) {
        std::string record(it->value());
        const size_t at = record.find(from);
        if (at != std::string::npos) batch->Put(it->key(), record.replace(at, from.size(), to));
      }
      ASSERT_GT(batch->count(), 0u);
      engine->Write(*batch);
      engine->Flush();
    }
    Open();
  }
  StoreDigest Digest() {
    std::string resume;
    for (int i = 0; i < 1000 && !store_->HashLargeRecords(&resume); ++i) {
    }
    EXPECT_TRUE(store_->Digest().complete);
    return store_->Digest();
  }
  uint64_t FullHash() { return store_->OpenFullHash()(); }
  void Sweep(base::Nanos time) { world_.RunFor(time); }
  Store& store() { return *store_; }

 private:
  const StoreOptions options_;
  base::SimScheduler world_{1};
  const std::unique_ptr<base::Executor> background_ = world_.NewExecutor("background");
  std::shared_ptr<ModelDisk> disk_ = NewModelDisk();
  std::unique_ptr<Store> store_;
};

void RandomDigestChange(uint64_t seed, ApplyBatch& batch) {
  base::Random random(seed);
  const std::string key = "k" + std::to_string(random.Below(20));
  const std::string lease = "lease--" + std::to_string(random.Below(4));
  const uint64_t kind = random.Below(20);
  if (kind < 12) {
    const std::string value(random.Below(6) == 0 ? kLargeValueBytes : random.Below(100),
                            static_cast<char>(seed));
    batch.Put({.key = key, .value = value, .lease = static_cast<int64_t>(random.Below(3))});
  } else if (kind < 15) {
    batch.DeleteRange({.key = key, .range_end = kind == 12 ? "k3" : ""});
  } else if (kind < 17) {
    batch.PutTable(Table::kLease, lease, std::to_string(seed));
  } else if (kind < 18) {
    batch.DeleteTable(Table::kLease, lease);
  } else {
    batch.Compact(batch.revision() - static_cast<int64_t>(random.Below(5)));
  }
}

TEST(StoreDigestTest, EveryPathToAState_GivesEqualDigests) {
  DigestStore swept;
  DigestStore unswept({.large_value_bytes = 50});
  DigestStore restarted({.sweep_batch_revisions = 1, .large_value_bytes = 50});
  DigestStore copied;
  for (uint64_t first = 0; first < 300; first += 10) {
    for (uint64_t seed = first; seed < first + 10; ++seed) {
      for (DigestStore* store : {&swept, &restarted, &copied}) {
        store->Apply([seed](ApplyBatch& batch) { RandomDigestChange(seed, batch); });
      }
    }
    swept.Sweep(std::chrono::seconds(10));
    const StoreDigest expected = swept.Digest();
    unswept.Apply([&](ApplyBatch& batch) {
      for (uint64_t seed = first; seed < first + 10; ++seed) RandomDigestChange(seed, batch);
      EXPECT_EQ(unswept.store().Digest(), expected) << "within a batch";
    });
    // The others restart before the changes, so that these replace records which have no hash yet.
    for (DigestStore* store : {&unswept, &restarted, &copied}) {
      ASSERT_EQ(store->Digest(), expected) << first;
      ASSERT_EQ(store->FullHash(), swept.FullHash()) << first;
    }
    restarted.Sweep(std::chrono::milliseconds(5));
    restarted.Restart();
    copied.CopyFrom(first % 20 == 0 ? swept : unswept);
  }
}

TEST(StoreDigestTest, EachKindOfDifference_GivesAnotherDigest) {
  const auto puts = [](std::vector<PutArgs> all) {
    return [all = std::move(all)](ApplyBatch& batch) {
      for (const PutArgs& put : all) batch.Put(put);
    };
  };
  const std::vector<std::function<void(ApplyBatch&)>> states = {
      puts({{"a", "1"}, {"b", "2"}}),
      puts({{"a", "1"}, {"b", "3"}}),
      puts({{"a", "2"}, {"b", "1"}}),
      puts({{"a", "1"}, {"c", "2"}}),
      puts({{"b", "2"}, {"a", "1"}}),
      puts({{"a", "1"}, {"b", "2", 7}}),
      puts({{"b", "2"}, {"b", "2"}}),
      puts({{"a", "1"}}),
      [](ApplyBatch& batch) {
        batch.Put({"a", "1"});
        batch.Compact(2);
      },
      [](ApplyBatch& batch) {
        batch.Put({"a", "1"});
        batch.PutTable(Table::kLease, "lease--1", "");
      },
      [](ApplyBatch& batch) {
        batch.Put({"a", "1"});
        batch.PutTable(Table::kLease, "lease--2", "");
      },
      [](ApplyBatch& batch) {
        batch.Put({"a", "1"});
        batch.DeleteRange({.key = "a"});
      },
      puts({})};
  std::vector<StoreDigest> seen;
  for (const auto& state : states) {
    DigestStore store;
    store.Apply(state);
    for (size_t i = 0; i < seen.size(); ++i) EXPECT_NE(store.Digest(), seen[i]) << i << " " << seen.size();
    seen.push_back(store.Digest());
  }
}

TEST(StoreDigestTest, RecordChangedOnDisk_IsNoticedAfterTheStart) {
  for (const Table table : {Table::kLatest, Table::kRevision, Table::kLarge}) {
    DigestStore store;
    store.Apply([](ApplyBatch& batch) {
      batch.Put({.key = "small", .value = "right"});
      batch.Put({.key = "large", .value = std::string(kLargeValueBytes, 'x') + "right"});
    });
    const StoreDigest before = store.Digest();
    const uint64_t full = store.FullHash();
    store.Tamper(table, "right", "wrong");
    EXPECT_FALSE(store.store().Digest().complete);
    EXPECT_NE(store.Digest(), before) << static_cast<char>(table);
    EXPECT_NE(store.FullHash(), full) << static_cast<char>(table);
  }
}

TEST(StoreDigestTest, FullHash_ShowsTheStateAtItsOpening) {
  DigestStore store;
  store.Apply([](ApplyBatch& batch) { batch.Put({.key = "a", .value = "1"}); });
  const uint64_t expected = store.FullHash();
  auto hash = store.store().OpenFullHash();
  store.Apply([](ApplyBatch& batch) {
    batch.Put({.key = "a", .value = "2"});
    batch.Compact(batch.revision());
  });
  store.Sweep(std::chrono::seconds(10));
  EXPECT_EQ(hash(), expected);
  EXPECT_NE(store.FullHash(), expected);
}

}  // namespace
}  // namespace kvd::storage
