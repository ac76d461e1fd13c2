// The running digest of a store. The key index has the hash of each live key's record, and their sum. So a put
// replaces a hash without a read, and opening the store calculates the sum from the records on disk.
#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/damage.h"
#include "storage/record_hash.h"
#include "storage/store_impl.h"
#include "storage/writer.h"

namespace kvd::storage {
namespace {

// The limits of one call of HashLargeRecords.
constexpr size_t kKeysPerHashSlice = 1024;
constexpr size_t kBytesPerHashSlice = size_t{4} << 20;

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
  std::vector<std::pair<std::string, Revision>> wanted;
  {
    const auto index = impl->index().Read();
    if (index->unhashed_keys() == 0) return true;
    const std::string from = std::exchange(*resume, {});
    index->WalkUnhashed(
        from, kKeysPerHashSlice, kBytesPerHashSlice,
        [&wanted](std::string_view key, const KeyVersion& version) {
          wanted.emplace_back(key, version.revision());
        },
        resume);
  }
  const auto records = IterateLargeRecords(impl->engine(), nullptr);
  for (const auto& [key, revision] : wanted) {
    const std::string place = LargeTableKey(revision);
    records->Seek(place);
    const bool found = records->Valid() && records->key() == place;
    const uint32_t hash = found ? HashOfRecord(records->value()) : kNotHashed;
    // A sweep may have removed a record that is no longer the latest one.
    if (impl->index().Change()->SetHash(key, revision, hash) && !found) {
      impl->engine().damage().Report("the large value of revision " + std::to_string(revision.main) +
                                     " is missing");
    }
  }
  return false;
}

}  // namespace kvd::storage
