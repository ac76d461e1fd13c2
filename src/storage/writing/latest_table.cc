#include "storage/writing/latest_table.h"

#include <algorithm>
#include <thread>

namespace kvd::storage {
namespace {

// A slice has this many records, and takes a millisecond at most.
constexpr size_t kLatestSlice = 256;

}  // namespace

LatestTable::LatestTable(Engine& engine, const LatestRecords::Options& options)
    : engine_(engine), records_(options), batch_(engine.NewBatch()) {}

void LatestTable::Add(absl::Span<Event> events, int64_t revision, absl::FunctionRef<void()> publish) {
  base::MutexLock lock(mu_);
  records_.Add(events);
  revision_ = revision;
  publish();
}

bool LatestTable::WriteDue(size_t changes) {
  base::MutexLock lock(mu_);
  return !records_.TakeDue(changes, revision_, *batch_) || WriteTaken();
}

bool LatestTable::WriteAll() {
  base::MutexLock lock(mu_);
  return WriteRest();
}

bool LatestTable::WriteEarlier(int64_t revision) {
  for (;;) {
    {
      base::MutexLock lock(mu_);
      revision = std::min(revision, revision_);
      if (records_.WrittenThrough(revision)) return true;
      if (!WriteSlice()) return false;
    }
    std::this_thread::yield();
  }
}

void LatestTable::AwaitCompleteFor(absl::FunctionRef<void()> open) {
  const bool has_space = WriteEarlier();
  base::MutexLock lock(mu_);
  if (has_space) WriteRest();
  open();
}

bool LatestTable::WriteSlice() {
  return !records_.TakeSome(kLatestSlice, revision_, *batch_) || WriteTaken();
}

bool LatestTable::WriteRest() {
  return !records_.TakeAll(revision_, *batch_) || WriteTaken();
}

bool LatestTable::WriteTaken() {
  const bool written = engine_.TryWrite(*batch_);
  batch_->Clear();
  if (written) {
    records_.MarkWritten();
  } else {
    records_.PutBack();
  }
  return written;
}

}  // namespace kvd::storage
