#include "server/archive/mark_queue.h"

#include <algorithm>
#include <cstddef>

namespace kvd::server::archive {
namespace {

// Marks in memory while the target does not respond. An even number.
constexpr size_t kMostMarks = 4096;

}  // namespace

Mark MarkQueue::Record(LogSource::Position applied, WallTime time, WallTime current_at) {
  base::MutexLock lock(mutex_);
  if (applied.index < newest_.index) return newest_;
  if (applied.index > newest_.index) marks_.push_back({applied.index, applied.revision, time, current_at_});
  newest_ = {applied.index, applied.revision, time};
  if (current_at != 0) current_at_ = current_at;
  if (marks_.size() >= kMostMarks) {
    for (size_t i = 0; i < kMostMarks / 2; ++i) {
      const WallTime since = marks_[2 * i].since;
      marks_[i] = marks_[2 * i + 1];
      marks_[i].since = since;
    }
    marks_.resize(kMostMarks / 2);
  }
  return newest_;
}

std::optional<Mark> MarkQueue::FirstAfter(raft::Index index) const {
  base::MutexLock lock(mutex_);
  const auto first = std::ranges::upper_bound(marks_, index, {}, &Mark::index);
  return first == marks_.end() ? std::nullopt : std::optional<Mark>(*first);
}

void MarkQueue::RemoveThrough(raft::Index index) {
  base::MutexLock lock(mutex_);
  for (; !marks_.empty() && marks_.front().index <= index; marks_.pop_front())
    removed_ = marks_.front().index;
}

raft::Index MarkQueue::removed() const {
  base::MutexLock lock(mutex_);
  return removed_;
}

}  // namespace kvd::server::archive
