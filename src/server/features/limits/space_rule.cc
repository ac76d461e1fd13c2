#include "server/features/limits/space_rule.h"

#include <algorithm>

namespace kvd::server {
namespace {

// The parts of its excess that a prefix must leave free. With one such prefix and no other limit, these writes end when the
// store is 80 %, 94 % and 97 % full.
constexpr int64_t kPartOfAnyPut = 4;
constexpr int64_t kPartOfUpdate = 16;
constexpr int64_t kPartOfDeletion = 32;
// An update leaves room for so many more of its size. So large rewrites end first, and leases go on.
constexpr int64_t kLaterUpdates = 1024;

// Half of the part must be free beside the promised space, so that the kinds of writes end in their order there too. Limits can
// promise more than the store has, and a small excess is not to blame for that.
bool Leaves(FreeSpace free, int64_t excess, int64_t part) {
  return excess / part <= free.bytes && excess / (2 * part) <= free.bytes - std::min(free.promised, excess);
}

}  // namespace

SpaceVerdict JudgeSpace(const PrefixSpace& space, const PutSizes& sizes,
                        absl::FunctionRef<bool()> marks_deletions) {
  if (sizes.growth > 0 && space.live + sizes.growth > space.max_bytes) return SpaceVerdict::kKeysAreFull;
  const int64_t excess = space.excess() + sizes.bytes;
  const auto leaves = [&](int64_t part, int64_t later_puts) {
    return Leaves({space.free.bytes - (1 + later_puts) * sizes.bytes, space.free.promised}, excess, part);
  };
  if (excess <= 0 || leaves(kPartOfAnyPut, 0)) return SpaceVerdict::kFits;
  const bool is_needed = sizes.growth == 0 && (leaves(kPartOfUpdate, kLaterUpdates) ||
                                               (leaves(kPartOfDeletion, 0) && marks_deletions()));
  return is_needed ? SpaceVerdict::kFits : SpaceVerdict::kHistoryIsFull;
}

double FillOfKeys(const PrefixSpace& space) {
  return static_cast<double>(space.live) / static_cast<double>(space.max_bytes);
}

double FillOfHistory(const PrefixSpace& space) {
  const auto excess = static_cast<double>(space.excess());
  if (excess <= 0) return 0;
  // Each further byte raises the excess, and lowers the free space. `most` is the excess at which new keys end.
  const double shared = excess + static_cast<double>(std::max<int64_t>(space.free.bytes, 0));
  const double beside = 0.5 / kPartOfAnyPut;
  const double most = std::min(
      shared / (1 + 1.0 / kPartOfAnyPut),
      std::max((shared - static_cast<double>(space.free.promised)) / (1 + beside), shared / (2 + beside)));
  return excess / most;
}

bool CanHistoryBeFull(int64_t size, FreeSpace free) {
  return !Leaves(free, size, kPartOfAnyPut);
}

}  // namespace kvd::server
