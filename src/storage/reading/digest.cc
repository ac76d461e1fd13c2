// The running digest of a store. The key index has the hash of each live key's record, and their sum. So a put
// replaces a hash without a read, and opening the store calculates the sum from the records on disk.
#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/engine/damage.h"
#include "storage/record_hash.h"
#include "storage/store_impl.h"
#include "storage/writing/writer.h"

namespace kvd::storage {
namespace {

// The limits of one call of HashLargeRecords.
constexpr size_t kKeysPerHashSlice = 1024;
constexpr size_t kBytesPerHashSlice = size_t{4} << 20;
// Begins a position of the pass by key. One of the pass by revision is a key of the table kLarge.
constexpr char kByKey = 0;

// Reads the files in sequence, which also brings them into the page cache for the first lists. Returns the next position.
std::string HashByRevision(StoreImpl& store, const std::string& from) {
  const auto records = IterateLargeRecords(store.engine(), nullptr);
  records->Seek(std::max(from, TableKey(Table::kLarge, {})));
  for (size_t bytes = 0; records->Valid(); records->Next()) {
    if (bytes >= kBytesPerHashSlice) return std::string(records->key());
    bytes += records->value().size();
    Revision revision;
    bool tombstone = false;
    KeyValueView kv;
    if (!DecodeRevisionKey(records->key().substr(1), &revision, &tombstone) ||
        !DecodeKeyValue(records->value(), &kv))
      continue;
    const uint32_t hash = HashOfRecord(records->value());
    store.index().Change()->SetHash(kv.key, revision, hash);
  }
  return {kByKey};
}

}  // namespace

StoreDigest Store::Digest() const {
  const std::shared_ptr<StoreImpl> impl = Impl();
  const MetaState& state = impl->writer().state();
  const auto index = impl->index().Read();
  return {.revision = state.revision,
          // Neither value has compacted anything.
          .compact_revision = std::max<int64_t>(state.compact_revision, 0),
          .keys = index->hash_sum(),
          .leases = impl->table_census().lease_sum(),
          .complete = index->unhashed_keys() == 0};
}

bool Store::HashLargeRecords(std::string* resume) {
  const std::shared_ptr<StoreImpl> impl = Impl();
  if (impl->index().Read()->unhashed_keys() == 0) return true;
  if (!resume->starts_with(kByKey)) {
    *resume = damage().empty() ? HashByRevision(*impl, *resume) : std::string{kByKey};
    return false;
  }
  // What that pass has left is missing, or lies beyond damage.
  std::vector<std::pair<std::string, Revision>> wanted;
  impl->index().Read()->WalkUnhashed(
      std::exchange(*resume, {}).substr(1), kKeysPerHashSlice, kBytesPerHashSlice,
      [&wanted](std::string_view key, const KeyVersion& version) {
        wanted.emplace_back(key, version.revision());
      },
      resume);
  if (!resume->empty()) resume->insert(0, 1, kByKey);
  for (const auto& [key, revision] : wanted) {
    uint32_t hash = kNotHashed;
    const bool found = impl->engine().GetOnce(
        LargeTableKey(revision), [&](std::string_view record) { hash = HashOfRecord(record); }, nullptr);
    // A sweep may have removed a record that is no longer the latest one.
    if (impl->index().Change()->SetHash(key, revision, hash) && !found) {
      impl->engine().damage().Report("the large value of revision " + std::to_string(revision.main) +
                                     " is missing");
    }
  }
  return false;
}

}  // namespace kvd::storage
