#include "storage/engine/buffered_engine.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "faulty_engine.h"
#include "storage_test_util.h"

namespace kvd::storage {
namespace {

class BufferedEngineTest : public ::testing::Test {
 protected:
  using Contents = std::map<std::string, std::string>;
  using Rows = std::vector<std::pair<std::string, std::string>>;

  void SetUp() override { Open(); }
  void Open() {
    auto inner = std::make_unique<FaultyEngine>(home_.Open());
    inner_ = inner.get();
    engine_ = BufferSmallBatches(std::move(inner), {.small_batch_bytes = 40, .buffer_bytes = 100});
  }
  bool TryPut(const std::string& key, const std::string& value) {
    const auto batch = engine_->NewBatch();
    batch->Put(key, value);
    return engine_->TryWrite(*batch);
  }
  static Rows Rest(EngineIterator& it) {
    Rows rows;
    for (; it.Valid(); it.Next()) rows.emplace_back(it.key(), it.value());
    return rows;
  }
  static Rows All(Engine& engine) { return Rest(*engine.NewIterator({})); }

  std::string SomeKey() { return std::to_string(random_.Next() % 30); }
  // Returns `contents` with the changes.
  Contents AddSomeChanges(WriteBatch& batch, Contents contents) {
    for (uint64_t left = 1 + random_.Next() % 3; left > 0; --left) {
      const std::string key = SomeKey();
      if (random_.Next() % 20 == 0) {
        batch.Delete(key);
        contents.erase(key);
      } else {
        contents[key] = std::to_string(random_.Next()).substr(0, random_.Next() % 20);
        batch.Put(key, contents[key]);
      }
    }
    return contents;
  }
  void CheckSomeReads(const Contents& contents, const EngineSnapshot* snapshot) {
    const std::string key = SomeKey();
    std::string value = "none";
    EXPECT_EQ(engine_->Get(key, &value, snapshot), contents.contains(key));
    EXPECT_EQ(value, contents.contains(key) ? contents.at(key) : "none");

    const auto [lower, upper] = std::minmax({SomeKey(), SomeKey()});
    const auto it = engine_->NewIterator({.lower = lower, .upper = upper, .snapshot = snapshot});
    EXPECT_EQ(Rest(*it), Rows(contents.lower_bound(lower), contents.lower_bound(upper)));
    it->Seek(key);
    EXPECT_EQ(Rest(*it),
              Rows(contents.lower_bound(std::clamp(key, lower, upper)), contents.lower_bound(upper)));
  }

  base::Random random_{1};
  EngineHome home_{EngineKind::kRocks};
  FaultyEngine* inner_ = nullptr;
  std::unique_ptr<Engine> engine_;
};

TEST_F(BufferedEngineTest, RandomBatches_WithADiskThatFills_ReadLikeAMapAndAreWrittenInOrder) {
  Contents contents, earlier;
  std::vector<Rows> states(1);
  auto snapshot = engine_->TakeSnapshot();
  const auto batch = engine_->NewBatch();
  for (int step = 0; step < 3000 && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    inner_->is_full = step % 100 >= 90;
    batch->Clear();
    const Contents changed = AddSomeChanges(*batch, contents);
    const auto before = engine_->NewIterator({});
    if (engine_->TryWrite(*batch)) {
      contents = changed;
    } else {
      EXPECT_TRUE(inner_->is_full);
    }
    EXPECT_EQ(Rest(*before), states.back());
    states.emplace_back(contents.begin(), contents.end());
    CheckSomeReads(contents, nullptr);
    CheckSomeReads(earlier, snapshot.get());

    // What a crash could leave.
    states.erase(states.begin(), std::find(states.begin(), states.end(), All(*inner_)));
    ASSERT_FALSE(states.empty()) << "the other engine has no state after a prefix of the batches";
    if (step % 17 != 0) continue;
    snapshot = engine_->TakeSnapshot();
    earlier = contents;
  }
}

TEST_F(BufferedEngineTest, SmallBatches_ShareAWrite) {
  int writes = 0;
  inner_->after_write = [&writes] { ++writes; };
  for (int i = 0; i < 110; ++i) ASSERT_TRUE(TryPut("key", "1234567"));
  EXPECT_EQ(writes, 9);
  inner_->after_write = nullptr;
}

TEST_F(BufferedEngineTest, FlushAndClose_WriteTheBuffer) {
  std::string value;
  ASSERT_TRUE(TryPut("a", "1"));
  inner_->is_full = true;
  EXPECT_FALSE(engine_->TryFlush());
  inner_->is_full = false;
  EXPECT_TRUE(engine_->TryFlush());
  EXPECT_TRUE(engine_->GetPersisted("a", &value));
  ASSERT_TRUE(TryPut("b", "2"));
  engine_->Flush();
  EXPECT_TRUE(engine_->GetPersisted("b", &value));
  ASSERT_TRUE(TryPut("c", "3"));
  engine_.reset();
  Open();
  EXPECT_EQ(All(*engine_), (Rows{{"a", "1"}, {"b", "2"}, {"c", "3"}}));
}

TEST_F(BufferedEngineTest, Reads_WhileTheBufferIsWritten_DoNotWait) {
  ASSERT_TRUE(TryPut("a", "1"));
  std::future<void> read;
  inner_->after_write = [&] {
    read = std::async(std::launch::async, [this] {
      std::string value;
      EXPECT_TRUE(engine_->Get("a", &value, engine_->TakeSnapshot().get()));
      EXPECT_EQ(All(*engine_), (Rows{{"a", "1"}}));
    });
    EXPECT_EQ(read.wait_for(std::chrono::seconds(60)), std::future_status::ready);
  };
  engine_->Flush();
  EXPECT_TRUE(read.valid());
  inner_->after_write = nullptr;
}

}  // namespace
}  // namespace kvd::storage
