// Images of the store: the file that their readers get, and the images that clients and members share.
#include "server/disk/snapshot_images.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "base/crc32c.h"
#include "base/file_system.h"
#include "base/random.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/snapshot_file.h"
#include "storage/engine/engine.h"
#include "storage/store.h"
#include "support/mem_file_system.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

using For = SnapshotImages::For;

class SnapshotImagesTest : public ::testing::Test {
 protected:
  SnapshotImagesTest() : executor_(scheduler_.NewExecutor("background")) {
    auto store = storage::Store::Open(storage::OpenModelEngine(storage::NewModelDisk()), *executor_);
    EXPECT_TRUE(store.ok()) << store.status();
    store_ = *std::move(store);
    images_ = std::make_unique<SnapshotImages>(*store_, *executor_);
    Put("first", "value");
  }

  void Put(const std::string& key, const std::string& value) {
    storage::ApplyBatch batch = store_->BeginApply();
    batch.Put({.key = key, .value = value});
    batch.SetConfState(ConfStateToJson({.voters = {1}}));
    batch.Commit({++index_, 1});
  }
  std::shared_ptr<SnapshotImage> MustGet(For whom = For::kClient) {
    auto image = Get(index_, whom);
    EXPECT_TRUE(image.ok()) << image.status();
    return image.ok() ? *image : nullptr;
  }
  absl::StatusOr<std::shared_ptr<SnapshotImage>> Get(raft::Index at_least, For whom) {
    absl::StatusOr<std::shared_ptr<SnapshotImage>> got = absl::UnknownError("no answer");
    images_->Get(at_least, whom, nullptr, [&got](auto image) { got = std::move(image); });
    scheduler_.RunFor(std::chrono::milliseconds(1));
    return got;
  }
  // The file of the store as it is now.
  std::string Expected() {
    base::MemFileSystem fs;
    EXPECT_TRUE(WriteSnapshotFile(*store_->OpenImage(), fs, "/image", Checksum::kNone).ok());
    return *base::ReadFile(fs, "/image");
  }

  base::SimScheduler scheduler_{1};
  std::unique_ptr<base::Executor> executor_;
  std::unique_ptr<storage::Store> store_;
  raft::Index index_ = 0;
  std::unique_ptr<SnapshotImages> images_;
};

std::string ReadAll(SnapshotImage::Reader& reader, base::Random& sizes) {
  std::string bytes;
  for (;;) {
    absl::StatusOr<std::string> next = reader.Read(1 + sizes.Below(100'000));
    EXPECT_TRUE(next.ok()) << next.status();
    if (!next.ok() || next->empty()) return bytes;
    bytes += *next;
  }
}

TEST_F(SnapshotImagesTest, Readers_GetTheSameFile_WhateverIsWrittenMeanwhile) {
  base::Random random(7);
  for (int i = 0; i < 600; ++i) {
    // Some values have more than one page, and one has more than a reader makes at once.
    const size_t bytes = i == 300 ? 2 << 20 : random.Below(random.Chance(0.1) ? 20'000 : 500);
    Put("key" + std::to_string(random.Below(200)), std::string(bytes, static_cast<char>('a' + i % 26)));
  }
  const std::string expected = Expected();
  const std::shared_ptr<SnapshotImage> image = MustGet();
  EXPECT_EQ(image->size_bytes(), expected.size());
  EXPECT_EQ(MustGet(For::kMember)->crc32c(), base::Crc32c(0, expected));

  SnapshotImage::Reader first(image);
  SnapshotImage::Reader second(image);
  std::string begun = *first.Read(300'000);
  for (int i = 0; i < 100; ++i) Put("key" + std::to_string(i), "later");
  storage::ApplyBatch batch = store_->BeginApply();
  ASSERT_EQ(batch.Compact(store_->current_revision()).error, storage::StoreError::kNone);
  batch.Commit({++index_, 1});
  scheduler_.RunFor(std::chrono::minutes(1));  // removes the compacted records
  EXPECT_TRUE(begun + ReadAll(first, random) == expected);
  EXPECT_TRUE(ReadAll(second, random) == expected);
}

TEST_F(SnapshotImagesTest, RequestsForOneState_ShareAnImage) {
  auto first = MustGet(For::kMember);
  EXPECT_EQ(MustGet(), first);
}

TEST_F(SnapshotImagesTest, AfterAWrite_AClientGetsANewImage) {
  auto old = MustGet(For::kMember);
  Put("second", "value");
  auto image = MustGet();
  EXPECT_NE(image, old);
  EXPECT_EQ(image->meta().index, index_);
  // A member that is behind goes on from any state that the log reaches back to.
  EXPECT_EQ(Get(old->meta().index, For::kMember).value(), old);
}

TEST_F(SnapshotImagesTest, TooManyImagesOfClients_RefuseClients_ButNotMembers) {
  std::vector<std::shared_ptr<SnapshotImage>> kept;
  for (int i = 0; i < 3; ++i) {
    kept.push_back(MustGet());
    Put("more", "value");
  }
  absl::Status refused = Get(index_, For::kClient).status();
  EXPECT_TRUE(absl::IsResourceExhausted(refused)) << refused;
  kept.push_back(MustGet(For::kMember));
  kept.clear();
  EXPECT_NE(MustGet(), nullptr);
}

TEST_F(SnapshotImagesTest, ImagesOfSlowMembers_RefuseNoClient) {
  std::vector<std::shared_ptr<SnapshotImage>> kept;
  for (int i = 0; i < 5; ++i) {
    kept.push_back(MustGet(For::kMember));
    Put("more", "value");
  }
  EXPECT_TRUE(Get(index_, For::kClient).ok());
}

TEST_F(SnapshotImagesTest, AtTheEndOfTheMember_ReadersFail_AndTheStoreIsFree) {
  SnapshotImage::Reader reader(MustGet());
  images_.reset();
  EXPECT_TRUE(absl::IsCancelled(reader.Read(1000).status()));
}

}  // namespace
}  // namespace kvd::server
