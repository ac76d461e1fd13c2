#include "storage/reading/list_cache.h"

#include <algorithm>

#include "absl/container/inlined_vector.h"

namespace kvd::storage {
namespace {

constexpr size_t kListBlockBytes = 256 << 10;
// An upper bound for a Record and a slot of the hash table, also while both containers grow.
constexpr size_t kListRecordOverhead = 112;
// After a run of fewer than kShortRun records, Append prefetches kPrefetchedRecords.
constexpr size_t kShortRun = 4;
constexpr size_t kPrefetchedRecords = 16;

}  // namespace

ListCache::Key::Key(int64_t main_revision, int64_t sub_revision)
    : main_high(static_cast<uint32_t>(main_revision >> 32)),
      main_low(static_cast<uint32_t>(main_revision)),
      sub(static_cast<uint32_t>(sub_revision)) {}

// Add begins a block before it evicts one, so the ring has one more than fit.
ListCache::ListCache(size_t capacity_bytes)
    : capacity_bytes_(std::min(capacity_bytes, UINT16_MAX * kListBlockBytes)),
      block_bytes_(std::clamp<size_t>(capacity_bytes / 8, 1, kListBlockBytes)),
      blocks_(capacity_bytes_ / block_bytes_ + 1) {}

bool ListCache::Fits(const LiveSum& list) const {
  const size_t bytes = static_cast<size_t>(list.bytes) + static_cast<size_t>(list.keys) * kListRecordOverhead;
  return bytes < capacity_bytes_ / 4 * 3;
}

size_t ListCache::Append(absl::Span<const KeyVersion> versions, size_t max_size, std::string* out) const {
  base::ReaderLock lock(mutex_);
  size_t done = 0;
  size_t prefetched = 0;
  while (done < versions.size() && out->size() < max_size) {
    const auto found = places_.find(Key(versions[done]));
    if (found == places_.end()) break;
    const Block& block = blocks_[found->second.block];
    size_t next = found->second.record;
    const size_t begin = next == 0 ? 0 : block.records[next - 1].end;
    size_t bytes = 0;
    do {
      bytes = block.records[next++].end - begin;
      ++done;
    } while (done < versions.size() && out->size() + bytes < max_size && next < block.records.size() &&
             block.records[next].key == Key(versions[done]));
    out->append(block.fields, begin, bytes);
    if (next - found->second.record < kShortRun && done >= prefetched) {
      Prefetch(versions.subspan(done, kPrefetchedRecords));
      prefetched = done + kPrefetchedRecords;
    }
  }
  return done;
}

// Records of keys that change often are scattered. Each misses the processor's cache three times: for its place,
// its bounds and its bytes. Each loop starts one of these loads for all records, so that they overlap.
void ListCache::Prefetch(absl::Span<const KeyVersion> versions) const {
  for (const KeyVersion& version : versions) places_.prefetch(Key(version));
  absl::InlinedVector<Place, kPrefetchedRecords> places;
  for (const KeyVersion& version : versions) {
    const auto found = places_.find(Key(version));
    if (found == places_.end()) break;
    const Place& place = places.emplace_back(found->second);
    __builtin_prefetch(&blocks_[place.block].records[place.record]);
  }
  for (const Place& place : places) {
    const Block& block = blocks_[place.block];
    // A copy reads both ends first.
    __builtin_prefetch(block.fields.data() + (place.record == 0 ? 0 : block.records[place.record - 1].end));
    __builtin_prefetch(block.fields.data() + block.records[place.record].end);
  }
}

void ListCache::Add(Revision revision, std::string_view field) {
  // A block that ends before a large field leaves that much unused.
  if (field.size() > block_bytes_ / 4) return;
  base::WriterLock lock(mutex_);
  const Key key(revision.main, revision.sub);
  const auto [place, is_new] = places_.try_emplace(key);
  if (!is_new) return;
  size_t newest = (oldest_ + used_ + blocks_.size() - 1) % blocks_.size();
  if (used_ == 0 || blocks_[newest].fields.size() + field.size() > block_bytes_ ||
      blocks_[newest].records.size() > UINT16_MAX) {
    newest = (oldest_ + used_++) % blocks_.size();
    blocks_[newest].fields.reserve(block_bytes_);
  }
  Block& block = blocks_[newest];
  place->second = {static_cast<uint16_t>(newest), static_cast<uint16_t>(block.records.size())};
  block.fields.append(field);
  block.records.push_back({key, static_cast<uint32_t>(block.fields.size())});
  while (used_ * block_bytes_ + places_.size() * kListRecordOverhead > capacity_bytes_) EvictOldestBlock();
}

void ListCache::EvictOldestBlock() {
  // Assigning an empty string would keep its memory.
  const Block evicted = std::move(blocks_[oldest_]);
  blocks_[oldest_] = Block();
  for (const Record& record : evicted.records) places_.erase(record.key);
  oldest_ = (oldest_ + 1) % blocks_.size();
  --used_;
}

}  // namespace kvd::storage
