#include "storage/index/past_counts.h"

#include <algorithm>
#include <utility>

namespace kvd::storage {
namespace {

constexpr size_t kMostCounts = 32;
constexpr size_t kMostBoundBytes = 4096;  // of both ends of an interval that is kept

}  // namespace

int64_t PastCounts::Count(const base::KeyInterval& interval, int64_t revision,
                          absl::FunctionRef<int64_t(const base::KeyInterval&)> count) {
  using base::KeyInterval;
  Counted page{revision, std::string(interval.start()),
               interval.is_open() ? "" : std::string(interval.end())};
  const std::optional<Counted> before = TakeAround(page);
  if (!before) {
    page.keys = count(interval);
  } else if (before->end == page.end) {
    page.keys = before->keys - count(KeyInterval::Between(before->start, page.start));
  } else {  // a list in reverse
    page.keys = before->keys - count(before->end.empty() ? KeyInterval::From(page.end)
                                                         : KeyInterval::Between(page.end, before->end));
  }
  if (page.start.size() + page.end.size() > kMostBoundBytes) return page.keys;
  const base::MutexLock lock(mutex_);
  if (counts_.size() == kMostCounts) counts_.pop_back();
  return counts_.emplace_front(std::move(page)).keys;
}

std::optional<PastCounts::Counted> PastCounts::TakeAround(const Counted& page) {
  const base::MutexLock lock(mutex_);
  const auto found = std::ranges::find_if(counts_, [&page](const Counted& old) {
    if (old.revision != page.revision) return false;
    if (old.end == page.end) return old.start <= page.start;
    return old.start == page.start && !page.end.empty() && (old.end.empty() || page.end < old.end);
  });
  if (found == counts_.end()) return std::nullopt;
  Counted taken = std::move(*found);
  counts_.erase(found);
  return taken;
}

}  // namespace kvd::storage
