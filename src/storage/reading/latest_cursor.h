// Finds the latest records of ascending keys: in memory, or with one iterator over the engine's table kLatest. That is
// much faster than a lookup for each. The caller knows from the index which revision it needs, so the table may be
// behind or ahead of its view, and a record that the iterator skips is not lost.
//
// Thread-safety: thread-compatible. Ownership: borrows the store and the interval's strings. Its iterator keeps memtables
// and files alive. Errors: damage (damage.h).
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "base/key_interval.h"
#include "storage/engine/engine.h"
#include "storage/index/key_index.h"

namespace kvd::storage {

class StoreImpl;

class LatestCursor {
 public:
  LatestCursor(const StoreImpl& store, const base::KeyInterval& interval)
      : store_(store), interval_(interval) {}

  // Calls `use` with the record of the key's version. False if it has to be read from the history. `keep_cached` is for
  // a new iterator, as in IteratorOptions. REQUIRES: the keys of the calls ascend, and lie in the interval.
  bool Find(std::string_view key, const KeyVersion& version, bool keep_cached,
            absl::FunctionRef<void(std::string_view record)> use);
  void ReleaseIterator() { iterator_.reset(); }

 private:
  void Seek(std::string_view key, bool keep_cached);
  bool UseIfAt(std::string_view key, int64_t revision, absl::FunctionRef<void(std::string_view)> use) const;

  const StoreImpl& store_;
  const base::KeyInterval interval_;
  std::unique_ptr<EngineIterator> iterator_;
};

}  // namespace kvd::storage
