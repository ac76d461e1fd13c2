// Gives the whole records of a pass over the history (stored_record.h), without filling the block cache.
//
// Large records lie in the order of the history, so one iterator finds them all. An uncached lookup would read and
// decompress a block of keys for each record.
//
// Thread-safety: thread-compatible. Ownership: borrows the engine and the engine snapshot. It holds an iterator, so it
// keeps memtables and files alive.
#pragma once

#include <memory>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "storage/engine/engine.h"

namespace kvd::storage {

class HistoryPass {
 public:
  // `snapshot` may be null if the records exist already, and no sweep removes them during the pass.
  HistoryPass(Engine& engine, const EngineSnapshot* snapshot) : engine_(engine), snapshot_(snapshot) {}

  // Calls `use` with the record of the next entry of the history. A missing one is damage (damage.h).
  void Use(std::string_view stored, absl::FunctionRef<void(std::string_view record)> use);
  // For an entry that the caller leaves out. Its value is not read, so it may be damaged.
  void Skip(std::string_view stored);

 private:
  Engine& engine_;
  const EngineSnapshot* const snapshot_;
  std::unique_ptr<EngineIterator> large_;  // null before the first large record
  bool is_before_next_ = false;            // large_ is at the large record before the next one
};

}  // namespace kvd::storage
