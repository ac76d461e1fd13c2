// The ordered key-value map on disk on which the store is built: atomic batches, reads, iterators, engine
// snapshots and flushes. There are two implementations: RocksDB (rocks_engine.h), and a map in memory for
// tests and the simulation (tests/support/model_engine.h).
//
// Durability: a write is durable once a flush that began after it has returned. A crash leaves the state
// after some prefix of the batches. The Raft log holds the changes after it, and is cut only up to the
// applied index that GetPersisted returns.
//
// Errors: an engine that cannot read or write its data reports damage or a failure (damage.h). Only opening an engine returns a
// status. A full disk is no damage: writes stay in memory, and once memory is full too, Write and Flush wait for
// disk space. Reads continue.
//
// Thread-safety: thread-safe, unless a class says otherwise.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "storage/engine/damage.h"
#include "storage/engine/reclaim.h"

namespace kvd::storage {

class DiskBudget;

// Changes that take effect together. A later change of a key replaces an earlier one. Thread-compatible.
class WriteBatch {
 public:
  virtual ~WriteBatch() = default;
  virtual void Put(std::string_view key, std::string_view value) = 0;
  virtual void Delete(std::string_view key) = 0;
  virtual void Clear() = 0;
  virtual size_t count() const = 0;  // Puts and Deletes since Clear
};

// The engine's state at one moment, for later reads. Must be destroyed before the engine.
class EngineSnapshot {
 public:
  virtual ~EngineSnapshot() = default;
};

// Reads keys in ascending order from one consistent state. Must be destroyed before the engine, and before
// the engine snapshot that it reads. Thread-compatible.
class EngineIterator {
 public:
  virtual ~EngineIterator() = default;
  virtual bool Valid() const = 0;
  virtual void Next() = 0;                      // REQUIRES: Valid()
  virtual void Seek(std::string_view key) = 0;  // to the first key >= `key` within the bounds
  virtual std::string_view key() const = 0;     // valid until the iterator moves
  virtual std::string_view value() const = 0;   // valid until the iterator moves
};

struct IteratorOptions {
  std::string lower;                         // inclusive
  std::string upper;                         // exclusive; empty: no bound
  const EngineSnapshot* snapshot = nullptr;  // null: the state at the call of NewIterator
  bool keep_cached = true;    // false: blocks that are read do not replace others in the block cache
  bool short_scan = false;    // true: reads a few hundred kilobytes at most, so reading ahead does not pay
  bool seek_to_first = true;  // false: creating the iterator reads nothing, and Seek has to come first
  // A move that has stepped over this many deleted or overwritten entries may give up. The iterator is then invalid
  // until the next Seek, although it has further keys. 0: no limit.
  int most_skipped = 0;
};

// Sizes in bytes.
struct EngineSizes {
  uint64_t disk_bytes = 0;    // files on disk
  uint64_t live_bytes = 0;    // an estimate of the part of them that is not overwritten or deleted
  uint64_t memory_bytes = 0;  // written, not flushed yet
  // Large values lie in files of their own, apart from their keys. Both numbers are part of disk_bytes.
  uint64_t separate_bytes = 0;  // all large values
  uint64_t garbage_bytes = 0;   // those that were deleted or overwritten, but share a file with live ones

  uint64_t cache_bytes = 0;  // the block cache, in memory

  // A compaction of the engine is due, but too large for the free disk space. A reclaim has to do it in steps.
  bool compaction_overdue = false;
  // A write has found no disk space. With a quota of the file system, the volume may still show free space.
  bool waits_for_space = false;
};

class Engine {
 public:
  virtual ~Engine() = default;

  virtual std::unique_ptr<WriteBatch> NewBatch() = 0;
  // Applies the whole batch, and leaves its contents unchanged.
  virtual void Write(WriteBatch& batch) = 0;
  // Like Write, but never waits for room on the disk or in memory: if there is none, it changes nothing and
  // returns false. The caller releases its locks, calls WaitForRoom and tries again.
  virtual bool TryWrite(WriteBatch& batch) {
    Write(batch);
    return true;
  }
  // Entries of the log with so many bytes of records are being applied. That sets the pace of flushes and compactions.
  virtual void NoteCommit(size_t /*record_bytes*/) {}
  // Returns when there may be room, at the latest after about 100 ms. False if the engine takes no writes any more.
  virtual bool WaitForRoom() { return true; }

  // Calls `use` with the value, which is valid only during the call. Returns false, without a call, if the
  // key does not exist.
  virtual bool Get(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
                   const EngineSnapshot* snapshot = nullptr) = 0;
  bool Get(std::string_view key, std::string* value, const EngineSnapshot* snapshot = nullptr) {
    return Get(
        key, [value](std::string_view v) { value->assign(v); }, snapshot);
  }
  // Like Get, for a value that is not read again soon. It takes no memory in the block cache.
  virtual bool GetOnce(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
                       const EngineSnapshot* snapshot) {
    return Get(key, use, snapshot);
  }
  // Get or GetOnce for several keys of the present state, in any order. `use` gets the position in `keys`.
  virtual void GetMany(const std::vector<std::string>& keys, bool /*keep_cached*/,
                       absl::FunctionRef<void(size_t, std::string_view)> use) {
    for (size_t i = 0; i < keys.size(); ++i) Get(keys[i], [&](std::string_view value) { use(i, value); });
  }
  // The value that Get would find if the process crashed now and started again.
  virtual bool GetPersisted(std::string_view key, std::string* value) = 0;

  // An iterator keeps memtables and files alive while it exists. An engine snapshot keeps old values, and
  // makes RocksDB rewrite files when it is released. So use an iterator for one short read, and an engine
  // snapshot for several reads or a long one.
  virtual std::unique_ptr<EngineIterator> NewIterator(const IteratorOptions& options) = 0;
  virtual std::unique_ptr<EngineSnapshot> TakeSnapshot() = 0;

  // Returns when everything written before the call is durable.
  virtual void Flush() = 0;
  // Like Flush, but returns false instead of waiting for room on the disk.
  virtual bool TryFlush() {
    Flush();
    return true;
  }
  // Merges the files that have keys in [lower, upper); both empty: all files. It ignores the free disk space, so it
  // is for tests that need a certain layout of files.
  virtual void CompactRange(std::string_view lower, std::string_view upper) = 0;
  // Null if the engine has no files to rewrite. REQUIRES: !on_trial().
  virtual std::unique_ptr<Reclaim> NewReclaim(ReclaimScope scope, DiskBudget& budget) = 0;
  // Merges small files if there are many, which takes a fraction of a second. Not beside a step of a reclaim.
  virtual void MergeSmallFiles(DiskBudget& /*budget*/) {}
  // For an engine that is about to be closed: its writes no longer spare the disk. Also waits for a compaction that
  // was due when the engine was opened, so that a series of short processes makes progress.
  virtual void PrepareClose() {}
  // Makes CompactRange and the steps of a reclaim return soon, now and in all later calls.
  virtual void StopCompacting() = 0;
  // While they are paused, the engine's own compactions leave processors and disk to the caller. A write,
  // flush or compaction may block until the pause ends. REQUIRES: the pause ends before the engine is destroyed.
  virtual void PauseCompactions(bool /*paused*/) {}
  virtual EngineSizes Sizes() = 0;

  // An engine on trial changes nothing on disk. It keeps its writes in memory, and discards them when it is destroyed.
  virtual bool on_trial() const { return false; }
  // Opens the files for writing, with the writes so far. After an error the engine is still on trial. REQUIRES:
  // on_trial(); no other thread uses the engine; no iterator or engine snapshot exists. Errors: those of opening.
  virtual absl::Status EndTrial() { return absl::OkStatus(); }

  // The paths of the files that hold the present state.
  virtual std::vector<std::string> Files() { return {}; }
  // Reads one of them past all caches, and verifies its checksums. Damage is treated as by any other read. `pace` is
  // called before each read, and may block. OK also if the engine no longer uses the file.
  // Errors: kCancelled if `pace` returns false; others if the file cannot be opened, which is not damage.
  virtual absl::Status VerifyFile(const std::string& /*path*/,
                                  absl::FunctionRef<bool(size_t bytes)> /*pace*/) {
    return absl::OkStatus();
  }

  // Makes a new directory with the flushed state, which an engine of the same kind and version can open. Its files
  // are verified, and never change. Damage is treated as by any other read. Errors: those of the file system.
  virtual absl::Status Checkpoint(const std::string& /*directory*/) {
    return absl::UnimplementedError("no files");
  }

  virtual Damage& damage() { return damage_; }

  // Begins a flush that frees memory, unless earlier work is piling up. It may return before the end.
  virtual void StartFlush() { TryFlush(); }

 protected:
  // Repeats `write` until it succeeds, or reports damage.
  void WaitUntil(absl::FunctionRef<bool()> write) {
    while (!write()) {
      if (!WaitForRoom()) return damage().Report("cannot write after " + damage().error());
    }
  }

 private:
  Damage damage_;
};

}  // namespace kvd::storage
