// The hashes of compactions. etcd hashes every record that a compaction reads, and answers HashKV of the
// compacted revision with this hash from then on. etcd's compaction hash check compares these answers between
// members.
//
// The hash of a compaction covers two sets of records:
//  - the records up to the previous compaction that are still live. They stay on disk, so they are read only
//    when HashKV asks for the hash;
//  - all records after the previous compaction. The sweep removes most of them, so their checksum is computed
//    before the sweep.
//
// The hashes are kept in memory only, as in etcd: after a restart, HashKV of the compacted revision hashes
// the records that are left.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "base/mutex.h"
#include "storage/history_census.h"

namespace kvd::storage {

struct CompactionHash {
  int64_t revision = 0;   // the compacted revision
  int64_t previous = -1;  // the compacted revision before this compaction; -1: none
  // Checksum and size of the records after `previous`, up to `revision`.
  uint32_t added_crc = 0;
  uint64_t added_bytes = 0;
  std::optional<uint32_t> hash;  // of both sets; set by the first HashKV that computes it
};

// Thread-safe.
class CompactionHashes {
 public:
  CompactionHashes(Engine& engine, const HistoryCensus& census) : engine_(engine), census_(census) {}

  // Adds a compaction. To be called when it is published, and before its sweep begins.
  void Expect(int64_t revision, int64_t previous);
  // Reads up to `max_records` of the records that a sweep for `revision` may remove. Returns true when all of
  // them are read, so that the sweep may begin. Called by the sweeper only.
  bool ReadSlice(int64_t revision, size_t max_records);

  // Nothing if `revision` is not a compacted revision, if its records are not read yet, or if more than ten
  // compactions followed.
  std::optional<CompactionHash> Find(int64_t revision) const;
  void SetHash(int64_t revision, uint32_t hash);

 private:
  // A compaction whose records are not all read yet.
  struct Reading {
    CompactionHash hash;
    int64_t next_main = 0;  // the revision to read next
    int64_t next_sub = 0;
    Tally read;
  };

  Engine& engine_;
  const HistoryCensus& census_;
  mutable base::Mutex mu_;
  std::deque<Reading> expected_ ABSL_GUARDED_BY(mu_);  // revisions ascend
  std::deque<CompactionHash> known_ ABSL_GUARDED_BY(mu_);
};

}  // namespace kvd::storage
