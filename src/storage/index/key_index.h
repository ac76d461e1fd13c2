// The index of all keys, in memory: a B+ tree of the keys, each with its versions that are not compacted. It
// knows which keys exist at a revision, their metadata, how many there are in an interval, and how long a
// list of them is, without reading the engine.
//
// Costs: a key with one version takes about 80 bytes besides the key's own; each further version takes 32.
// Lookup, CountLive and SumLive are O(log n), since each inner node has the sums of its subtrees. A walk is
// O(1) per key. Each inner node also knows when a key of a subtree was last created or deleted. So a walk skips keys that
// were deleted before its revision, and a count examines only the leaves in which keys were created or deleted since.
//
// Thread-safety: thread-compatible. SharedIndex (shared_index.h) has its lock.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "base/key_interval.h"
#include "base/protobuf_wire.h"
#include "storage/record_hash.h"
#include "storage/records.h"

namespace kvd::storage {

// One version of a key.
struct KeyVersion {
  int64_t mod_main = 0;
  int64_t create_main = 0;  // 0 for a tombstone
  int64_t version = 0;      // 0 for a tombstone
  uint32_t mod_sub = 0;
  // The size of the record, so that the length of a list is known before any record is read. kLongRecord:
  // this size or more. 0 for a tombstone.
  uint32_t record_bytes : 28 = 0;
  bool tombstone : 1 = false;
  bool leased : 1 = false;
  bool large : 1 = false;     // the record lies in the table kLarge (stored_record.h)
  bool replaced : 1 = false;  // the index has a newer version of the key; set by the index

  static constexpr uint32_t kLongRecord = (uint32_t{1} << 28) - 1;

  Revision revision() const { return {mod_main, mod_sub}; }
  // The size of the record as a `kvs` field of a RangeResponse.
  int64_t listed_bytes() const {
    return tombstone ? 0 : static_cast<int64_t>(base::BytesFieldSize(record_bytes));
  }
  void set_record_bytes(size_t bytes) {
    record_bytes = static_cast<uint32_t>(std::min<size_t>(bytes, kLongRecord)) & kLongRecord;
  }
};
static_assert(sizeof(KeyVersion) == 32);

// The number of live keys, and the size of a list of them. `bytes` is exact only below
// KeyVersion::kLongRecord.
struct LiveSum {
  int64_t keys = 0;
  int64_t bytes = 0;
  int64_t old_bytes = 0;  // of earlier records and deletions, as KeyIndex::stored_bytes counts them

  LiveSum& operator+=(const LiveSum& other) {
    keys += other.keys;
    bytes += other.bytes;
    old_bytes += other.old_bytes;
    return *this;
  }
  LiveSum& operator-=(const LiveSum& other) {
    keys -= other.keys;
    bytes -= other.bytes;
    old_bytes -= other.old_bytes;
    return *this;
  }
  friend bool operator==(const LiveSum&, const LiveSum&) = default;
};

// A version that a sweep has removed from the index, and that can now be deleted from the engine.
struct DeadVersion {
  Revision revision;
  bool tombstone = false;
  bool large = false;
};

class KeyIndex {
 public:
  KeyIndex();
  ~KeyIndex();
  KeyIndex(const KeyIndex&) = delete;
  KeyIndex& operator=(const KeyIndex&) = delete;

  // Adds a version, which must be newer than all others of the key (CHECKed). Returns the change of the sums
  // over live keys, without `old_bytes`. `hash` is that of the version's record (record_hash.h), unless it is a tombstone.
  LiveSum Append(std::string_view key, const KeyVersion& version, uint32_t hash = kNotHashed);

  // The newest version with mod_main <= revision, which may be a tombstone; null if there is none. Valid
  // until the index changes.
  const KeyVersion* Find(std::string_view key, int64_t revision) const;
  // The newest version, which may be a tombstone.
  const KeyVersion* FindLatest(std::string_view key) const;
  // All kept versions of the key, ascending.
  absl::Span<const KeyVersion> Versions(std::string_view key) const;
  // Starts to load the keys and their newest versions into the processor's cache. The cache misses of all keys
  // overlap, whereas lookups wait for one after the other.
  void Prefetch(absl::Span<const std::string_view> keys) const;

  // The number of keys in the interval that exist now. O(log n).
  int64_t CountLive(const base::KeyInterval& interval) const;
  // Their number and size, and that of the interval's history. O(log n), and reads up to 64 keys at either end of the interval.
  LiveSum SumLive(const base::KeyInterval& interval) const;
  // Adds the number of keys that exist at `revision` to *count, from `resume` on. `max_keys` limits the keys that it has to
  // examine; that and the result are as in Walk. REQUIRES: the revision is pinned, or not compacted.
  bool CountAt(const base::KeyInterval& interval, std::string_view resume, int64_t revision, size_t max_keys,
               int64_t* count, std::string* resume_at) const;
  int64_t live_keys() const;
  // All keys, including deleted ones whose versions are not swept yet.
  int64_t keys() const;

  // Visits the keys of the interval that exist at `revision`, in ascending order from `resume` (inclusive;
  // empty: from the start of the interval). Stops when `visit` returns false, or after it has examined
  // `max_keys` keys. Returns false if it stopped because of `max_keys`; *resume_at is then the next
  // key.
  bool Walk(const base::KeyInterval& interval, std::string_view resume, int64_t revision, size_t max_keys,
            absl::FunctionRef<bool(std::string_view key, const KeyVersion& version)> visit,
            std::string* resume_at) const;
  // Like Walk, in descending order from the key before *below (empty: from the end of the interval). Sets *below for
  // the next call.
  bool WalkBack(const base::KeyInterval& interval, int64_t revision, size_t max_keys,
                absl::FunctionRef<bool(std::string_view key, const KeyVersion& version)> visit,
                std::string* below) const;
  // Like Walk, but visits all keys, deleted ones too, each with all its versions. Stops behind the key with which it
  // has seen `max_versions`.
  bool WalkVersions(
      const base::KeyInterval& interval, std::string_view resume, size_t max_versions,
      absl::FunctionRef<void(std::string_view key, absl::Span<const KeyVersion> versions)> visit,
      std::string* resume_at) const;

  // A sum over the hashes of the live keys' records, and the number of live keys whose hash is kNotHashed.
  uint64_t hash_sum() const;
  int64_t unhashed_keys() const;
  // Visits these keys from `resume` on. Stops after `max_keys` keys of any kind, or after visits to records of
  // `max_bytes`; *resume_at is then the next key.
  void WalkUnhashed(std::string_view resume, size_t max_keys, size_t max_bytes,
                    absl::FunctionRef<void(std::string_view key, const KeyVersion& version)> visit,
                    std::string* resume_at) const;
  // Sets the hash of the key. False, without a change, if its newest version is not at `revision`.
  bool SetHash(std::string_view key, Revision revision, uint32_t hash);

  // One slice of a sweep after a compaction at `compact_revision`. Removes from each key:
  //  - all versions older than the newest one at or below `compact_revision`;
  //  - this newest one too, if it is a tombstone below `compact_revision`.
  // Keeps a version that one of `pins` (pinned revisions, ascending) shows. A tombstone after it stays too.
  //
  // Examines up to `max_keys` keys from `resume` on (inclusive; empty: from the first key). Appends the
  // removed versions to `dead`. Sets *kept_for_pins if a pin protected a version. Returns true at the last
  // key; otherwise *resume_at is the next key.
  bool Sweep(int64_t compact_revision, absl::Span<const int64_t> pins, std::string_view resume,
             size_t max_keys, std::vector<DeadVersion>* dead, bool* kept_for_pins, std::string* resume_at);

  // Fills an empty index. Call LoadLatest for the newest version of every live key, keys ascending; then
  // LoadVersion for every version of every key, revisions ascending. The newest ones come twice, because only
  // the second call knows their mod_sub. FinishLoad then makes the index usable. It returns false if the two
  // sequences contradict each other. If the two hashes of a newest version differ, the key gets a third one.
  void LoadLatest(std::string_view key, const KeyVersion& version, uint32_t hash = kNotHashed);
  void LoadVersion(std::string_view key, const KeyVersion& version, uint32_t hash = kNotHashed);
  bool FinishLoad();
  // Makes the index empty, for another load.
  void Clear();

  // What the records of all versions take in etcd's database file, without the unused parts of its pages.
  uint64_t stored_bytes() const;
  // An estimate of the memory in use.
  size_t memory_bytes() const;

 private:
  struct Tree;
  std::unique_ptr<Tree> tree_;
};

}  // namespace kvd::storage
