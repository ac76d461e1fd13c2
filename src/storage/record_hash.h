// The hash of a record, of which the digest of the keys is made (Store::Digest). Members compare digests, so a
// change here needs a new kDigestVersion (server/node/integrity/state_digest.h).
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "base/crc32c.h"

namespace kvd::storage {

// Stands for the hash of a large record that has not been read since the store was opened.
inline constexpr uint32_t kNotHashed = 0;

// `record` is a whole mvccpb.KeyValue. The result is never kNotHashed.
inline uint32_t HashOfRecord(std::string_view record) {
  return std::max<uint32_t>(base::Crc32c(0, record), 1);
}

}  // namespace kvd::storage
