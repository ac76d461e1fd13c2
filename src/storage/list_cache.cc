#include "storage/list_cache.h"

#include <algorithm>

#include "absl/container/inlined_vector.h"

namespace kvd::storage {
namespace {

constexpr size_t kListBlockBytes = 256 << 10;
// A Record and a slot of the hash table, with the spare room of both containers.
constexpr size_t kListRecordOverhead = 112;
// After a run of fewer than kShortRun records, Append prefetches kPrefetchedRecords.
constexpr size_t kShortRun = 4;
constexpr size_t kPrefetchedRecords = 16;

}  // namespace

ListCache::ListCache(size_t capacity_bytes)
    : capacity_bytes_(capacity_bytes), block_bytes_(std::min(kListBlockBytes, capacity_bytes / 8)) {}

bool ListCache::Fits(const LiveSum& list) const {
  const size_t bytes = static_cast<size_t>(list.bytes) + static_cast<size_t>(list.keys) * kListRecordOverhead;
  return bytes < capacity_bytes_ / 4 * 3;
}

size_t ListCache::Append(absl::Span<const KeyVersion> versions, size_t max_size, std::string* out) const {
  base::ReaderLock lock(mutex_);
  size_t done = 0;
  size_t prefetched = 0;
  while (done < versions.size() && out->size() < max_size) {
    const auto found = places_.find(Key(versions[done].mod_main, versions[done].mod_sub));
    if (found == places_.end()) break;
    const Block& block = *found->second.block;
    size_t next = found->second.record;
    const size_t begin = next == 0 ? 0 : block.records[next - 1].end;
    size_t bytes = 0;
    do {
      bytes = block.records[next++].end - begin;
      ++done;
    } while (done < versions.size() && out->size() + bytes < max_size && next < block.records.size() &&
             block.records[next].revision == versions[done].revision());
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
  for (const KeyVersion& version : versions) places_.prefetch(Key(version.mod_main, version.mod_sub));
  absl::InlinedVector<Place, kPrefetchedRecords> places;
  for (const KeyVersion& version : versions) {
    const auto found = places_.find(Key(version.mod_main, version.mod_sub));
    if (found == places_.end()) break;
    const Place& place = places.emplace_back(found->second);
    __builtin_prefetch(&place.block->records[place.record]);
  }
  for (const auto& [block, record] : places) {
    // A copy reads both ends first.
    __builtin_prefetch(block->fields.data() + (record == 0 ? 0 : block->records[record - 1].end));
    __builtin_prefetch(block->fields.data() + block->records[record].end);
  }
}

void ListCache::Add(Revision revision, std::string_view field) {
  // A block that ends before a large field leaves that much unused.
  if (field.size() > block_bytes_ / 4) return;
  base::WriterLock lock(mutex_);
  const auto [place, is_new] = places_.try_emplace(Key(revision.main, revision.sub));
  if (!is_new) return;
  if (blocks_.empty() || blocks_.back().fields.size() + field.size() > block_bytes_) {
    blocks_.emplace_back().fields.reserve(block_bytes_);
  }
  Block& block = blocks_.back();
  place->second = {&block, block.records.size()};
  block.fields.append(field);
  block.records.push_back({revision, block.fields.size()});
  while (blocks_.size() * block_bytes_ + places_.size() * kListRecordOverhead > capacity_bytes_) {
    EvictOldestBlock();
  }
}

void ListCache::EvictOldestBlock() {
  for (const Record& record : blocks_.front().records) {
    places_.erase(Key(record.revision.main, record.revision.sub));
  }
  blocks_.pop_front();
}

}  // namespace kvd::storage
