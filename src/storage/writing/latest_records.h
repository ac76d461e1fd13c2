// The latest records of keys that were written or read recently, in memory. This serves two purposes:
//
// - Read cache: a read of a single key that is found here takes one lookup in a hash table. A change gets the
//   record that it replaces from here, for watchers.
// - Write-behind buffer for the engine's table kLatest: every change is added here at once, and written to
//   the table later, together with thousands of others, in key order, and once per key however often the key
//   has changed. The engine inserts sorted keys much faster. A crash loses nothing: every batch also writes
//   its changes to the history. The mark kLatestThroughKey (meta.h) says up to which revision kLatest is
//   complete, and opening a store rebuilds the rest from the history.
//
//   latest.Add(events);                                      // in every commit
//   if (latest.TakeDue(events.size(), revision, batch)) {    // some unwritten records are due
//     engine.TryWrite(batch) ? latest.MarkWritten() : latest.PutBack();
//   }
//
// Threads: Find, Remember, AllWritten and unwritten may be called on any thread. All other functions must
// not run at the same time; LatestTable (latest_table.h) sees to that.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/types/span.h"
#include "base/bytes.h"
#include "storage/event.h"

namespace kvd::storage {

class WriteBatch;

class LatestRecords {
 public:
  struct Options {
    // Memory for all records. Unwritten records are never evicted, and may exceed it.
    size_t capacity_bytes = size_t{16} << 20;
    // Long records may take this much, if it is more: they count with a part of their length, here and in due_bytes.
    // So the number of records that fit depends less on their length.
    size_t most_bytes = 0;
    // Records become due when this many bytes, or changes, have been added since the last round of writing
    // began.
    size_t due_bytes = size_t{12} << 20;
    size_t due_changes = 131'072;
  };
  explicit LatestRecords(const Options& options);
  ~LatestRecords();
  LatestRecords(const LatestRecords&) = delete;
  LatestRecords& operator=(const LatestRecords&) = delete;

  enum class Answer {
    kUnknown,  // not found here: the engine has the latest record, if there is one
    kLive,     // the key exists; Found::record is its latest record
    kDeleted,  // the key is deleted; the engine may still have its old record
  };
  struct Found {
    Answer answer = Answer::kUnknown;
    base::SharedBytes record;
    int64_t mod_revision = 0;
    // If kUnknown: what Remember needs to know.
    size_t hash = 0;
    uint64_t changes = 0;
  };
  Found Find(std::string_view key) const;
  // Caches the record that the engine returned after Find had answered kUnknown. Does nothing if a key of the
  // same shard has changed since, because the record may be outdated then.
  void Remember(const Found& unknown, std::string_view record);

  // True if the engine's table is complete.
  bool AllWritten() const { return unwritten() == 0; }
  size_t unwritten() const { return unwritten_.load(std::memory_order_acquire); }

  // Adds the changes of a commit, in order. The engine has them in its history already. Sets Event::previous.
  void Add(absl::Span<Event> events);

  // The three Take functions append unwritten records to `batch`, and with the last record of a round the new
  // mark. `revision` is the revision of the last change added. They return false if they appended nothing.
  // After true, the caller writes the batch and calls MarkWritten, or PutBack if it could not be written.

  // Takes records only if any are due: a number in proportion to `changes`, the changes since the last call.
  bool TakeDue(size_t changes, int64_t revision, WriteBatch& batch);
  // Takes up to `max_records`, due or not.
  bool TakeSome(size_t max_records, int64_t revision, WriteBatch& batch);
  // Takes all.
  bool TakeAll(int64_t revision, WriteBatch& batch);
  void MarkWritten();
  void PutBack();

  // True if the engine's table has all changes up to `revision`.
  bool WrittenThrough(int64_t revision) const { return AllWritten() || written_through_ >= revision; }

 private:
  struct Node;
  struct Shard;
  static constexpr size_t kShards = 16;

  Shard& ShardOf(size_t hash) const;
  uint32_t CostOf(const base::SharedBytes& record) const;
  void AddGroup(absl::Span<Event> events);
  void AddOne(Event& event, size_t hash);
  void BeginRound(int64_t revision);
  void AppendUntil(size_t end, WriteBatch& batch);

  const Options options_;
  const size_t weight_;  // of the bytes of a long record, in 256ths
  const std::unique_ptr<Shard[]> shards_;
  std::atomic<size_t> unwritten_{0};

  // The present round of writing: records in key order. Those before taken_begin_ are written, those in
  // [taken_begin_, taken_end_) are in the caller's batch, the others are still to be taken.
  std::vector<Node*> round_;
  size_t taken_begin_ = 0;
  size_t taken_end_ = 0;
  int64_t round_through_ = 0;    // the round has all changes up to this revision
  int64_t written_through_ = 0;  // the same for the last finished round
  // Records that became unwritten after the round began. The next round writes them.
  std::vector<Node*> next_round_;
  size_t next_round_bytes_ = 0;
  size_t next_round_changes_ = 0;
  std::string key_buffer_;
  std::string reference_buffer_;
};

}  // namespace kvd::storage
