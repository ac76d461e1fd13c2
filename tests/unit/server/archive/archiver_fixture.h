// Archivers with a log and a target in memory, in simulated time.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/archive/archiver.h"
#include "server/archive/sealed_target.h"
#include "storage/image/sha256.h"
#include "support/mem_file_system.h"
#include "support/sim_executor.h"

namespace kvd::server::archive {

// A member's log. Each entry is a write.
class FakeLog final : public LogSource {
 public:
  void Write(int count, const std::string& data = "data") {
    for (int i = 0; i < count; ++i) {
      entries.push_back(
          {.term = term, .index = raft::Index(entries.size() + 1), .data = base::SharedBytes(data)});
    }
  }

  std::optional<raft::Term> leads_in() const override {
    return leads ? std::optional<raft::Term>(term) : std::nullopt;
  }
  bool has_leader() const override { return true; }
  uint64_t differences() const override { return differences_seen; }
  OtherWriters other_writers() const override { return others; }
  WriterState State() const override { return state; }
  absl::StatusOr<Position> Applied() override {
    return Position{raft::Index(entries.size()), state.restored_to + static_cast<int64_t>(entries.size())};
  }
  void AskCurrent(std::function<void(Position)> done) override {
    if (!lags) done(Applied().value());
  }
  Position AtStart() const override { return at_start; }
  absl::StatusOr<std::optional<raft::Term>> TermAt(raft::Index index) override {
    if (index + 1 < first || index > entries.size()) return std::nullopt;
    return entries[index - 1].term;
  }
  absl::StatusOr<std::vector<raft::Entry>> Read(raft::Index from, raft::Index last) override {
    if (from < first) return absl::OutOfRangeError("trimmed");
    if (last > entries.size()) return absl::NotFoundError("too short");
    return std::vector<raft::Entry>(entries.begin() + static_cast<ptrdiff_t>(uint64_t{from}) - 1,
                                    entries.begin() + static_cast<ptrdiff_t>(uint64_t{last}));
  }
  void KeepAfter(std::optional<raft::Index> index) override { keep_after = index; }
  std::optional<RecordedHash> HashChanges(int64_t after, Position at) override {
    return RecordedHash{at.index, RecordedHash::Kind::kChanges, at.revision, after, 1};
  }
  void AskStoreHash(std::function<void(std::optional<RecordedHash>)> done) override {
    ++store_hashes;
    const Position at = Applied().value();
    done(RecordedHash{at.index, RecordedHash::Kind::kStore, at.revision, -1, 2});
  }
  absl::StatusOr<Image> MakeImage(absl::FunctionRef<absl::Status()> go_on) override {
    ++images;
    if (absl::Status status = go_on(); !status.ok()) return status;
    storage::image::Sha256Sum sum;
    sum.Add("image");
    auto read = [this, rest = "image" + sum.Finish()](size_t) mutable -> absl::StatusOr<std::string> {
      if (while_reading) while_reading();
      std::string piece = rest.substr(0, 4);
      rest.erase(0, piece.size());
      return piece;
    };
    return Image{std::move(read), 5, Applied().value()};
  }

  WriterState state{.epoch = 1};
  OtherWriters others;
  bool leads = true;
  bool lags = false;  // it knows a leader, but its reads do not finish
  raft::Term term = 1;
  raft::Index first = 1;
  std::vector<raft::Entry> entries;
  Position at_start;
  std::optional<raft::Index> keep_after;
  int images = 0;
  int store_hashes = 0;
  uint64_t differences_seen = 0;
  std::function<void()> while_reading;  // before each piece of an image
};

class ArchiverTest : public ::testing::Test {
 protected:
  ArchiverTest() { EXPECT_TRUE(fs_.CreateDirs("/backup").ok()); }

  struct Member {
    Member(ArchiverTest& test, uint64_t seed, base::Nanos mark_interval = std::chrono::seconds(1),
           const std::string& key = "", base::Nanos retention = ArchiverOptions().retention)
        : executor(test.scheduler_.NewExecutor("archive")),
          target(SealTarget(MakeFileTarget(test.fs_, "/backup", 0, seed), key)),
          archiver({.cluster_id = 7,
                    .seed = seed,
                    .retention = retention,
                    .mark_interval = mark_interval,
                    .segment_bytes = 1000},
                   *target, log, *executor, *executor) {}
    std::unique_ptr<base::Executor> executor;
    FakeLog log;
    std::unique_ptr<Target> target;
    Archiver archiver;
  };

  std::vector<Timeline> Timelines() {
    const auto target = MakeFileTarget(fs_, "/backup", 0, 99);
    std::vector<Timeline> timelines;
    const auto names = ListTimelines(*target);
    EXPECT_TRUE(names.ok()) << names.status();
    for (const TimelineName& name : *names) {
      auto timeline = ReadTimeline(*target, name);
      EXPECT_TRUE(timeline.ok()) << timeline.status();
      timelines.push_back(*timeline);
    }
    return timelines;
  }

  base::MemFileSystem fs_;
  base::SimScheduler scheduler_{1};
};

}  // namespace kvd::server::archive
