#include "server/replica/limits/space_rule.h"

#include <algorithm>

namespace kvd::server {
namespace {

// The excess of a prefix may be so many times the free space. With one such prefix, these writes end when the store is 80 %,
// 94 % and 97 % full.
constexpr int64_t kFactorOfAnyPut = 4;
constexpr int64_t kFactorOfUpdate = 16;
constexpr int64_t kFactorOfDeletion = 32;
// An update leaves room for so many more of its size. So large rewrites end first, and leases go on.
constexpr int64_t kLaterUpdates = 1024;

int64_t ExcessOf(const PrefixSpace& space) {
  return space.live + space.history - space.max_bytes;
}

}  // namespace

SpaceVerdict JudgeSpace(const PrefixSpace& space, const PutSizes& sizes,
                        absl::FunctionRef<bool()> marks_deletions) {
  if (sizes.growth > 0 && space.live + sizes.growth > space.max_bytes) return SpaceVerdict::kKeysAreFull;
  const int64_t excess = ExcessOf(space) + sizes.bytes;
  const int64_t free = space.free - sizes.bytes;
  if (excess <= 0 || excess / kFactorOfAnyPut <= free) return SpaceVerdict::kFits;
  const bool is_needed =
      sizes.growth == 0 && (excess / kFactorOfUpdate <= free - kLaterUpdates * sizes.bytes ||
                            (excess / kFactorOfDeletion <= free && marks_deletions()));
  return is_needed ? SpaceVerdict::kFits : SpaceVerdict::kHistoryIsFull;
}

double FillOfKeys(const PrefixSpace& space) {
  return static_cast<double>(space.live) / static_cast<double>(space.max_bytes);
}

double FillOfHistory(const PrefixSpace& space) {
  const auto excess = static_cast<double>(ExcessOf(space));
  if (excess <= 0) return 0;
  // Each further byte raises the excess, and lowers the free space.
  const double shared = excess + static_cast<double>(std::max<int64_t>(space.free, 0));
  return excess / (shared * kFactorOfAnyPut / (kFactorOfAnyPut + 1));
}

bool CanHistoryBeFull(int64_t size, int64_t free) {
  return size / kFactorOfAnyPut > free;
}

}  // namespace kvd::server
