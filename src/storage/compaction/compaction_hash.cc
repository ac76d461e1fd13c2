#include "storage/compaction/compaction_hash.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "storage/engine/damage.h"
#include "storage/engine/engine.h"
#include "storage/reading/history_pass.h"
#include "storage/records.h"

namespace kvd::storage {
namespace {

constexpr size_t kMaxKnown = 10;  // as in etcd
// Limits the time of a slice with large records, because other tasks of the executor wait for it.
constexpr uint64_t kMaxSliceBytes = uint64_t{16} << 20;

}  // namespace

void CompactionHashes::Expect(int64_t revision, int64_t previous) {
  Reading reading;
  reading.hash.revision = revision;
  reading.hash.previous = previous;
  reading.next_main = previous + 1;
  base::MutexLock lock(mu_);
  expected_.push_back(reading);
}

bool CompactionHashes::ReadSlice(int64_t revision, size_t max_records) {
  Reading reading;
  {
    base::MutexLock lock(mu_);
    if (expected_.empty() || expected_.front().hash.revision > revision) return true;
    reading = expected_.front();
  }
  const DamageProbe probe;
  const uint64_t max_bytes = reading.hash.added_bytes + kMaxSliceBytes;
  auto it = engine_.NewIterator(
      {.lower = RevisionTableKey({std::max(reading.next_main, int64_t{0}), reading.next_sub}, false),
       .upper = RevisionTableKey({reading.hash.revision + 1, 0}, false),
       .snapshot = nullptr,
       .keep_cached = false});
  HistoryPass records(engine_, nullptr);
  for (size_t read = 0; it->Valid() && !probe.found(); it->Next(), ++read) {
    const std::string_view key = it->key().substr(1);
    Revision at;
    bool tombstone;
    KVD_CHECK(DecodeRevisionKey(key, &at, &tombstone), "a stored revision does not decode");
    if (read >= max_records || reading.hash.added_bytes >= max_bytes) {
      reading.next_main = at.main;
      reading.next_sub = at.sub;
      base::MutexLock lock(mu_);
      expected_.front() = reading;
      return false;
    }
    reading.read.Add(at.main);
    uint32_t crc = base::Crc32c(reading.hash.added_crc, key);
    records.Use(it->value(), [&](std::string_view record) {
      crc = base::Crc32c(crc, record);
      reading.hash.added_bytes += key.size() + record.size();
    });
    reading.hash.added_crc = crc;
  }
  const std::optional<Tally> expected = census_.Between(reading.hash.previous + 1, reading.hash.revision);
  KVD_CHECK(expected.has_value(), "a compaction is hashed before its sweep");
  CheckComplete(engine_, "hash of a compaction", reading.read, *expected);
  base::MutexLock lock(mu_);
  expected_.pop_front();
  // Only a compaction removes a damaged record, so it goes on without its hash.
  if (!probe.found()) known_.push_back(reading.hash);
  if (known_.size() > kMaxKnown) known_.pop_front();
  return expected_.empty() || expected_.front().hash.revision > revision;
}

std::optional<CompactionHash> CompactionHashes::Find(int64_t revision) const {
  base::MutexLock lock(mu_);
  for (const CompactionHash& hash : known_) {
    if (hash.revision == revision) return hash;
  }
  return std::nullopt;
}

void CompactionHashes::SetHash(int64_t revision, uint32_t hash) {
  base::MutexLock lock(mu_);
  for (CompactionHash& known : known_) {
    if (known.revision == revision) known.hash = hash;
  }
}

}  // namespace kvd::storage
