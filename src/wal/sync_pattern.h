// Tells from the recent syncs of a log whether it pays to prepare blocks, and when
// (docs/decisions/0039-direct-log-writes.md).
//
// Thread-safety: thread-compatible. Sizes are in bytes. Errors: none.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/clock.h"

namespace kvd::wal {

class SyncPattern {
 public:
  // For larger syncs, the zeros would cost more than the metadata.
  static constexpr size_t kSmallBytes = size_t{32} << 10;

  void Note(size_t bytes, base::Nanos begun, base::Nanos ended) {
    ++syncs_;
    // One very large write must not end the preparation for long.
    usual_bytes_ = usual_bytes_ - usual_bytes_ / kWeight + std::min(bytes, 4 * kSmallBytes) / kWeight;
    has_pauses_ = begun - last_end_ > kSyncsInAPause * (ended - begun);
    last_end_ = ended;
  }

  // How far ahead blocks should be prepared. It grows with the syncs, because a short program would not use them.
  size_t zero_bytes() const {
    return syncs_ < kLeastSyncs || usual_bytes_ > kSmallBytes ? 0 : syncs_ * kBytesForEachSync;
  }
  // Whether the next write is likely to come later than a preparation of its own would end.
  bool has_pauses() const { return has_pauses_; }

 private:
  static constexpr size_t kWeight = 16;
  static constexpr size_t kLeastSyncs = 16;
  static constexpr size_t kBytesForEachSync = size_t{8} << 10;
  // A preparation takes up to three writes in a row, and the transfer of the zeros.
  static constexpr int kSyncsInAPause = 6;

  size_t syncs_ = 0;
  size_t usual_bytes_ = 0;
  base::Nanos last_end_{0};
  bool has_pauses_ = false;
};

}  // namespace kvd::wal
