// Reads many records of the history in the order in which they are stored. Lists, sorts, deletions and watches get
// their old and their large records in this way. One lookup for each, in key order, takes several times the CPU time.
//
// Thread-safety: thread-compatible. Ownership: borrows its arguments. Errors: damage (damage.h).
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "storage/engine/engine.h"
#include "storage/index/key_index.h"
#include "storage/reading/view.h"

namespace kvd::storage {

class StoreImpl;

// Calls `use` for each version that the engine has, with its position in `versions`, in any order. The engine holds about a
// megabyte of the records at a time. `keep_cached` as in IteratorOptions.
void ReadRecords(Engine& engine, absl::Span<const KeyVersion> versions, bool keep_cached,
                 absl::FunctionRef<void(size_t position, std::string_view record)> use);

// Appends records to a response in any order: it leaves a gap for each, and fills all gaps at the end.
class RecordBatch {
 public:
  RecordBatch(const StoreImpl& store, const View& view, bool keep_cached, std::string& out)
      : store_(store), view_(view), keep_cached_(keep_cached), out_(out) {}

  // Appends a field for the record to `out`. REQUIRES: the version is visible in the view.
  void Append(int field, const KeyVersion& version);
  // Fills the gaps. A missing record is damage.
  void Read();

 private:
  const StoreImpl& store_;
  const View& view_;
  const bool keep_cached_;
  std::string& out_;
  std::vector<KeyVersion> versions_;
  std::vector<size_t> gaps_;  // the offset in out_ for each version
};

}  // namespace kvd::storage
