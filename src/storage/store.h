// The multi-version store: etcd's KV semantics (ETCD: server/storage/mvcc) on an Engine, with an index of all
// keys in memory. One thread writes, in batches. Any thread reads; each read sees one published revision.
//
//   auto batch = store.BeginApply();
//   OpResult r = batch.Put({.key = "k", .value = "v"});
//   batch.Commit({.index = 7, .term = 2});      // one engine write; from now on readers see the batch
//   OpResult got;
//   store.Range({.key = "k"}, &got);            // got.body is the RangeResponse without its header
//
// Revisions: a new store is at revision 1, and its compact revision is -1. Each write transaction takes the
// next revision: a put, a delete that deletes a key, a txn that changes a key.
//
// Threads: ApplyBatch and the functions marked (apply) must be called on one thread at a time, the apply
// thread. All other functions are thread-safe. The store has no thread of its own. Compaction has two parts:
// the logical one takes effect with the commit; the sweep, which removes old revisions from disk, runs on the
// `background` executor.
//
// Errors: each result has a StoreError. Every read may meet damage (damage.h); a batch has its own probe.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/key_interval.h"
#include "storage/engine/damage.h"
#include "storage/engine/engine.h"
#include "storage/event.h"
#include "storage/records.h"
#include "storage/requests.h"
#include "storage/stored_record.h"
#include "storage/writing/latest_records.h"
#include "storage/writing/txn_args.h"

namespace kvd::base {
class Executor;
}

namespace kvd::storage {

class StoreImpl;
struct StoreStats;

struct StoreOptions {
  // A sweep removes this many revisions, then pauses.
  int sweep_batch_revisions = 1000;
  int64_t sweep_pause_ns = 10'000'000;
  // A list that has returned more bytes than this reads past the engine's block cache, so that it does not
  // evict the blocks of other reads.
  uint64_t cached_read_bytes = uint64_t{64} << 20;
  // A list opens a new engine iterator after this many bytes, because an open one keeps memtables in memory.
  uint64_t iterator_bytes = uint64_t{64} << 20;
  // A transaction that writes leaves out a range that would make its response longer than this. The range is
  // read when the response is sent, and not on the apply thread (OpResult::late_body).
  uint64_t late_range_bytes = uint64_t{256} << 10;
  // A transaction that writes takes effect without a response if that would be longer than this
  // (StoreError::kResponseTooLong). Ranges that are read later do not count.
  uint64_t max_apply_response_bytes = uint64_t{512} << 20;
  // Records with a value of at least this size lie in a table of their own (stored_record.h).
  size_t large_value_bytes = kLargeValueBytes;
  // HintGarbage leaves deleted large values that take less than this, and a store that has shrunk by less than a quarter
  // of it.
  uint64_t min_garbage_bytes = uint64_t{64} << 20;
  // Memory for the records of repeated lists (list_cache.h); 0: none.
  size_t list_cache_bytes = 0;
  LatestRecords::Options latest = {};
  std::shared_ptr<StoreStats> stats = nullptr;   // null: the store has its own
  std::shared_ptr<DiskBudget> budget = nullptr;  // null: unlimited disk space
};

// The last log entry that the store has applied.
struct AppliedState {
  uint64_t index = 0;
  uint64_t term = 0;
};

// The changes of one batch of committed log entries. Operations run in order, and each sees the ones before
// it. Readers see none of them until Commit. Move-only; (apply) only.
//
// Each write transaction takes one main revision. An operation that fails changes nothing, and does not
// affect the others. A batch has to be committed, unless none of its operations changed anything.
class ApplyBatch {
 public:
  // kFull: the result has the body of the response. kNone: no client of this member waits for the response,
  // so only error, revision, count and succeeded are set.
  enum class Answer { kNone, kFull };

  ApplyBatch(ApplyBatch&&) = default;
  ApplyBatch& operator=(ApplyBatch&&) = default;

  // Announces the keys of the next few dozen operations, which makes them faster. Changes nothing.
  void Prefetch(absl::Span<const std::string_view> keys) const;

  // Errors: kLeaseNotFound, kKeyNotFound.
  OpResult Put(const PutArgs& args, Answer answer = Answer::kFull);
  OpResult DeleteRange(const DeleteRangeArgs& args, Answer answer = Answer::kFull);
  // Deletes the keys in the given order in one write transaction, as the revocation of a lease does. Skips
  // keys that do not exist. `count` of the result is the number of deleted keys.
  OpResult DeleteKeys(absl::Span<const std::string> keys);
  // REQUIRES: the request has passed the checks of the API (number of operations, duplicate keys, empty
  // keys). The result may have a late_body, which can be read after Commit.
  // Errors: kCompacted, kFutureRevision, kLeaseNotFound, kKeyNotFound.
  OpResult Txn(const TxnArgs& request, Answer answer = Answer::kFull);
  // Reads the state that Commit would publish now.
  OpResult Range(const RangeArgs& args);
  // Logical compaction: after Commit, reads below `revision` fail with kCompacted. `on_swept`, if not null,
  // runs on the background executor after the sweep, or never if the store is closed before. Errors:
  // kCompacted, kFutureRevision.
  OpResult Compact(int64_t revision, absl::AnyInvocable<void()> on_swept = nullptr);

  // Writes to the tables of other parts (leases, members, users, ...): any table but kRevision, kLatest and
  // kLarge. Store::GetTable sees the change after Commit.
  void PutTable(Table table, std::string_view key, std::string_view value);
  void DeleteTable(Table table, std::string_view key);
  // Stores the Raft configuration as of this batch, as JSON of raftpb.ConfState, which is etcd's stored form.
  void SetConfState(std::string_view conf_state);

  // The revision after the operations so far, published or not.
  int64_t revision() const;
  // Writes all changes and the applied state in one engine write, publishes them, and calls the observers.
  // False if spoiled(), if the engine has failed, and after Store::StopWaiting. The store then commits nothing any more.
  bool Commit(AppliedState applied);
  // Whether the effect of an operation has depended on a damaged record.
  bool spoiled() const;
  // Of the records that have been put. They are in memory until the commit.
  size_t record_bytes() const;

 private:
  friend class Store;
  explicit ApplyBatch(StoreImpl* impl) : impl_(impl) {}
  StoreImpl* impl_;
};

// The response to a range request, in slices. All slices show the same revision.
class RangeCursor : public AnswerCursor {
 public:
  virtual int64_t revision() const = 0;  // the revision that it reads
  virtual int64_t count() const = 0;     // the response's count
  virtual bool more() const = 0;         // the response's more, for the limit of the request
  // Appends `kvs` fields (RangeResponse field 2) to `out`: at least one, then up to `max_keys` (0: any
  // number), until `out` has grown by `max_bytes` or more (0: no limit). Returns the number of keys.
  virtual size_t Next(size_t max_keys, size_t max_bytes, std::string* out) = 0;
};

// The whole store at one revision as the records of an etcd database, for a backup or for another member.
// Must be destroyed before the store. Thread-compatible: it may be used on another thread than the one that
// opened it.
class StoreImage {
 public:
  virtual ~StoreImage() = default;
  virtual AppliedState applied() const = 0;
  virtual int64_t revision() const = 0;
  virtual int64_t compact_revision() const = 0;
  virtual const std::string& conf_state() const = 0;
  // Visits every record of every bucket. Buckets come in ascending order ("alarm", "auth", "authRoles",
  // "authUsers", "cluster", "key", "lease", "members", "members_removed", "meta"), and so do the keys of
  // each. An empty bucket is visited once, with an empty key. Ends when `visit` returns false.
  // `after`: begins with the record that follows this one. Each call gets the same records.
  struct Position {
    std::string bucket;
    std::string key;
  };
  using Visitor =
      absl::FunctionRef<bool(std::string_view bucket, std::string_view key, std::string_view value)>;
  virtual void ForEachRecord(Visitor visit, const Position& after) = 0;
  void ForEachRecord(Visitor visit) { ForEachRecord(visit, {}); }
  // While this is set, large records are not read: zeros of their size stand for them.
  virtual void SetSizesOnly(bool /*sizes_only*/) {}
};

// Fills an empty engine with the records of an etcd database. Store::Open can then open the engine. Records
// of the bucket "key" must come in ascending order. Thread-compatible.
class StoreBuilder {
 public:
  explicit StoreBuilder(Engine& engine);
  ~StoreBuilder();
  // Ignores buckets that the store does not know. Errors: kDataLoss for a record that is not in etcd's
  // format.
  absl::Status Add(std::string_view bucket, std::string_view key, std::string_view value);
  // Replaces the applied state of the bucket "meta".
  void SetApplied(AppliedState applied);
  void SetConfState(std::string_view conf_state);
  // Raises the revision by `amount` and marks all revisions up to the new one as compacted, as `etcdutl
  // snapshot restore --bump-revision --mark-compacted` does. Returns the new revision. Call it after the last
  // record.
  int64_t RaiseRevision(int64_t amount);
  // The current revision of a store with the records so far.
  int64_t revision() const;
  // Writes the remaining records and flushes the engine.
  absl::Status Finish();
  // After Finish: reads the history back, and compares its checksum with that of the records that Add was
  // given. Errors: kDataLoss if they differ.
  absl::Status CheckHistory() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

// An estimate of the work that a read takes.
struct RangeCost {
  int64_t keys_before = 0;  // keys to examine before the first one can be returned
  int64_t keys_given = 0;   // keys to return
  int64_t bytes = 0;        // of records to read; which ones count depends on the function
  // That are in memory together: keys and records to be sorted by value, and deletions.
  int64_t held_bytes = 0;
};

// The room that keys take, before compression. A record has the key, the value and some metadata.
struct KeySpace {
  int64_t keys = 0;          // that exist
  int64_t bytes = 0;         // of their records
  int64_t old_versions = 0;  // earlier records and deletions that no compaction has removed yet
  int64_t old_bytes = 0;     // of the earlier records

  KeySpace& operator+=(const KeySpace& other) {
    keys += other.keys;
    bytes += other.bytes;
    old_versions += other.old_versions;
    old_bytes += other.old_bytes;
    return *this;
  }
  friend bool operator==(const KeySpace&, const KeySpace&) = default;
};

// Limits apply to whole revisions: a revision is never split, so a result may exceed them.
struct EventQuery {
  int64_t from_revision = 0;    // inclusive
  int64_t to_revision = 0;      // inclusive; 0: the current revision
  size_t max_events = 1000;     // events that match
  size_t max_bytes = 1 << 20;   // of events that match
  size_t max_scanned = 10'000;  // records read, whether they match or not
};

struct EventHistory {
  StoreError error = StoreError::kNone;  // kCompacted if from_revision < compact_revision
  std::vector<Event> events;             // ascending
  int64_t next_revision = 0;             // start of the next query; above to_revision: nothing is left
  int64_t compact_revision = 0;
};

// A summary of the logical state of a store. It does not depend on how the store got that state.
struct StoreDigest {
  int64_t revision = 0;
  int64_t compact_revision = 0;  // 0: never compacted
  uint64_t keys = 0;             // a hash of the live keys, with their values, revisions and leases
  uint64_t leases = 0;           // a hash of the IDs of the leases
  bool complete = true;          // false: `keys` lacks large records, until HashLargeRecords has read them
  friend bool operator==(const StoreDigest&, const StoreDigest&) = default;
};

class Store {
 public:
  // Opens the store that `engine` holds, and builds the index: one pass over the latest records, one over the
  // history. Resumes a sweep that was interrupted. `engine` is not null; the executor must outlive the store.
  // Errors: kDataLoss if the tables contradict each other.
  static absl::StatusOr<std::unique_ptr<Store>> Open(std::unique_ptr<Engine> engine,
                                                     base::Executor& background,
                                                     const StoreOptions& options = {});
  // Waits for a running slice of a sweep. The rest of the sweep follows when the store is opened again.
  ~Store();
  // Lets a store whose engine is on trial write to disk (Engine::EndTrial), and resumes the sweep. Does nothing for
  // another store. REQUIRES: no other thread uses the store. Errors: those of opening the engine.
  absl::Status EndTrial();

  // (apply) Observers are called in the order in which they were added. Each must outlive the store, or be removed.
  void AddObserver(StoreObserver& observer);
  void RemoveObserver(StoreObserver& observer);
  // (apply) To be called before the first batch. The binder may be null, and must outlive the store.
  void SetLeaseBinder(LeaseBinder* binder);

  // (apply) Only one batch may exist at a time.
  ApplyBatch BeginApply();
  // (apply) Replaces all contents with those of `other`, which come from a received snapshot. Observers and
  // lease binder stay, and StoreObserver::OnReplaced is called. A long read that has begun before ends on the
  // old contents. When the last such read has ended, the old engine is closed, and `on_closed` runs, on any
  // thread.
  // REQUIRES: no batch is open, unless its Commit has failed.
  void ReplaceWith(std::unique_ptr<Store> other, absl::AnyInvocable<void()> on_closed);

  // --- Published state. A thread that sees an applied index also sees all changes up to it. ---
  AppliedState applied() const;
  int64_t current_revision() const;
  int64_t compact_revision() const;  // -1: never compacted
  std::string conf_state() const;    // empty: never set
  // The number of sweeps that have ended. ReplaceWith sets it to that of the other store.
  uint64_t sweeps() const;
  // Whether a sweep runs or is due, so that size_bytes() may include compacted revisions.
  bool is_sweeping() const;
  // The applied state that the store would have after a crash now. The Raft log may be cut up to its index.
  AppliedState PersistedApplied() const;

  // --- Reads. ---
  // Errors: kCompacted, kFutureRevision.
  void Range(const RangeArgs& args, OpResult* result) const;
  // Like Range, in slices. Returns null on an error, and sets *error.
  std::unique_ptr<RangeCursor> OpenRange(const RangeArgs& args, StoreError* error) const;
  // The work that a range takes, estimated from the live keys of the interval. `bytes` counts only records
  // that have to be sorted by their values. O(log n).
  RangeCost EstimateRange(const RangeArgs& args) const;
  // The size of the key's latest record; 0 if there is none. O(log n), without reading it.
  size_t RecordBytes(std::string_view key) const;
  // The size of the latest records of the interval's keys. O(log n).
  int64_t LiveBytes(const base::KeyInterval& interval) const;
  // What their earlier records and deletions add to size_bytes(). O(log n).
  int64_t HistoryBytes(const base::KeyInterval& interval) const;
  // Visits the keys of the interval in ascending order from *resume on (inclusive; empty: from the start),
  // deleted ones too. Stops after some hundred keys, so that writes need not wait, and returns false; *resume is
  // then the next key. `visit` must not call the store.
  bool VisitSpace(const base::KeyInterval& interval, std::string* resume,
                  absl::FunctionRef<void(std::string_view key, const KeySpace& space)> visit) const;
  // Answers a transaction that only reads. REQUIRES: it has no put and no delete, nested ones included.
  void ReadTxn(const TxnArgs& request, OpResult* result) const;
  // Like ReadTxn, in slices. REQUIRES: all operations of the request are ranges.
  std::unique_ptr<AnswerCursor> OpenTxn(std::shared_ptr<const TxnArgs> request) const;
  // The work that OpenTxn takes: the compares, and the more expensive branch. `bytes` counts all records.
  // O(log n) for each operation.
  RangeCost EstimateTxn(const TxnArgs& request) const;
  // The reads that a transaction which writes would do on the apply thread: compares of intervals, previous
  // records that its response has, and ranges that cannot be read after the commit because the transaction
  // itself changes their state. `held_bytes` also counts deletions, and ranges that are read after the
  // commit. O(log n) for each operation.
  RangeCost EstimateApply(const TxnArgs& request) const;
  // Appends the record that `key` had at `revision` (<= 0: the latest one) to *record. False if the key did
  // not exist then, or the revision is compacted or in the future.
  bool GetAt(std::string_view key, int64_t revision, std::string* record) const;
  // The events of an interval of keys, for a watcher that has to catch up.
  EventHistory Events(const base::KeyInterval& interval, const EventQuery& query) const;
  // etcd's HashKV. Members, also etcd's, have equal hashes for an equal revision and compact revision.
  // `revision` 0: the current one. Reads the whole store, so it needs a thread that nothing else waits for.
  // Errors: kCompacted, kFutureRevision.
  HashResult HashKv(int64_t revision) const;
  // Visits the live keys that have a lease. The lessor restores its attachments from them.
  void ForEachLeasedKey(absl::FunctionRef<void(std::string_view key, int64_t lease)> visit) const;

  // --- Checks of the data. ---
  // (apply) The state after all operations so far, published or not. O(1).
  StoreDigest Digest() const;
  // Opening a store does not read large values. This reads a few megabytes of those that the digest lacks, from the
  // key *resume on, and sets *resume for the next call. True if the digest is complete.
  bool HashLargeRecords(std::string* resume);
  // (apply) Returns a function that hashes the present history and latest records as they are in the engine. It
  // reads the whole store, on any thread, and must be destroyed before the store. Null if the disk is full.
  // REQUIRES: no batch is open.
  absl::AnyInvocable<uint64_t()> OpenFullHash() const;
  // The first damage that was found in the present contents, or else failure(); empty: none.
  std::string damage() const;
  // An I/O error that is no damage; empty: none. The store has to be opened again after it.
  std::string failure() const;
  void ForgetDamage();
  // As those of Damage.
  Damage::Unreadable unreadable() const;
  bool ForgetUnreadable(const Damage::Unreadable& intact);
  // As Engine::Files and Engine::VerifyFile.
  std::vector<std::string> Files() const;
  absl::Status VerifyFile(const std::string& path, absl::FunctionRef<bool(size_t bytes)> pace) const;

  // --- Tables of other parts (ApplyBatch::PutTable). ---
  bool GetTable(Table table, std::string_view key, std::string* value) const;
  // Keys ascend, and come without the table's prefix.
  void ForEachInTable(Table table,
                      absl::FunctionRef<void(std::string_view key, std::string_view value)> visit) const;

  // --- The store as a whole. ---
  std::unique_ptr<StoreImage> OpenImage() const;
  // As Engine::Checkpoint, with all that was committed before. Errors: also kDataLoss and kResourceExhausted.
  absl::Status Checkpoint(const std::string& directory) const;
  // A commit to the present contents fails instead of waiting for disk space.
  void StopWaiting();
  void Flush();  // returns when everything committed before is durable
  // As StoreBuilder::RaiseRevision, and durable. It takes the next log index, so that no log leads to this state.
  // REQUIRES: no other thread writes; the store is only destroyed afterwards.
  void RaiseRevisionOnDisk(int64_t amount);
  bool TryFlush();    // like Flush, but false if the disk has no room for it
  void StartFlush();  // as Engine::StartFlush
  // As TryFlush, with the latest records that wait in memory. Destroying the store then needs no second flush.
  bool TryFlushAll();
  // Keeps a series of short processes from piling up files (Engine::PrepareClose and MergeSmallFiles). Returns at once
  // unless such work is due. The store can still be used.
  void PrepareClose();
  const StoreStats& stats()
      const;                  // valid as long as the store; ReplaceWith keeps it, if both stores share it
  size_t open_reads() const;  // that hold old revisions
  int64_t live_keys() const;
  // The size for the quota: each retained record once, uncompressed. etcd needs no less for the same data.
  uint64_t size_bytes() const;
  uint64_t unflushed_bytes() const;  // about what a flush writes
  EngineSizes engine_sizes() const;

  // --- Freeing disk space (reclaimer.h). The calls return at once, and all name the same executor for the work. ---
  // etcd's Defragment: frees the space of all that sweeps have removed, which may take minutes. `done` may be null,
  // and runs on `executor`. Errors: kResourceExhausted without disk space, and kUnavailable while a long read keeps the
  // data; the work goes on later after both. kDataLoss after damage() or failure(). kAborted after ReplaceWith.
  void HintCompaction(base::Executor& executor, absl::AnyInvocable<void(absl::Status)> done = nullptr);
  // Frees the space of dead data if they are worth it (docs/sizing.md). To be called every few seconds, on one thread.
  void HintGarbage(base::Executor& executor);
  // To be called while EngineSizes::compaction_overdue is set.
  void HintOverdue(base::Executor& executor);
  // Whether such work waits for more free disk space.
  bool reclaim_lacks_space() const;

 private:
  friend class PreviousRecords;
  struct Current;
  explicit Store(std::shared_ptr<StoreImpl> impl);
  // The present contents. ReplaceWith may exchange them, so a read keeps the pointer until it ends.
  std::shared_ptr<StoreImpl> Impl() const;

  std::unique_ptr<Current> current_;
};

}  // namespace kvd::storage
