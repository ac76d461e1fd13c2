// The engine's table kLatest, and the records in memory that it still lacks (latest_records.h).
//
// The table gets only changes that are published. So if it is complete() while the published state is frozen, an
// iterator or snapshot of the engine shows the latest records of the published revision.
//
// Thread-safe. Functions that return a bool return false if the engine has no disk space. Ownership: borrows the
// engine.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "base/mutex.h"
#include "storage/engine/engine.h"
#include "storage/event.h"
#include "storage/writing/latest_records.h"

namespace kvd::storage {

class LatestTable {
 public:
  LatestTable(Engine& engine, const LatestRecords::Options& options);

  // As in LatestRecords. These three never wait for the engine.
  LatestRecords::Found Find(std::string_view key) const { return records_.Find(key); }
  void Remember(const LatestRecords::Found& unknown, std::string_view record) {
    records_.Remember(unknown, record);
  }
  bool complete() const { return records_.AllWritten(); }

  // Adds the changes of a commit, which takes the store to `revision`. None is written before `publish` has returned.
  void Add(absl::Span<Event> events, int64_t revision, absl::FunctionRef<void()> publish);
  // Writes the records that are due after `changes` more changes.
  bool WriteDue(size_t changes);
  bool WriteAll();
  // Writes all changes up to `revision` that were added before the call. Commits continue meanwhile.
  bool WriteEarlier(int64_t revision = INT64_MAX);
  // Calls `open` while the table is complete, unless the engine has no disk space. No change is added meanwhile.
  void AwaitCompleteFor(absl::FunctionRef<void()> open);

 private:
  bool WriteSlice() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool WriteRest() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool WriteTaken() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  Engine& engine_;
  base::Mutex mu_;  // for the functions of records_ that change what is unwritten
  LatestRecords records_;
  const std::unique_ptr<WriteBatch> batch_ ABSL_PT_GUARDED_BY(mu_);
  int64_t revision_ ABSL_GUARDED_BY(mu_) = 0;  // of the last Add
};

}  // namespace kvd::storage
