// The records that some events have replaced, for watches with prev_kv. Their sizes are known before any is read.
//
// Thread-safety: thread-compatible. Ownership: must be destroyed before the store. Errors: damage (damage.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "storage/index/key_index.h"
#include "storage/store.h"

namespace kvd::storage {

class PreviousRecords {
 public:
  explicit PreviousRecords(const Store& store) : store_(store.Impl()) {}

  // Returns the size in bytes of the event's previous record; 0 if there is none, or if it is compacted. Reads only
  // the index. `number` is the caller's name for the event. REQUIRES: the numbers ascend.
  size_t Add(size_t number, const Event& event);
  // Calls `use` with the record of each event whose number is below `end`, in any order. Leaves out a record that has
  // been compacted since Add.
  void Read(size_t end, absl::FunctionRef<void(size_t number, std::string_view record)> use) const;

 private:
  struct Wanted {
    size_t number;
    int64_t revision;  // at which the record was the latest one
  };

  bool IsCompacted(int64_t revision) const;

  const std::shared_ptr<StoreImpl> store_;
  std::vector<Wanted> wanted_;
  std::vector<KeyVersion> versions_;  // of wanted_
};

}  // namespace kvd::storage
