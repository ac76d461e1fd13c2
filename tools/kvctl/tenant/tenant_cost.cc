#include "tenant/tenant_cost.h"

#include <algorithm>

#include "base/binary_size.h"
#include "base/strings.h"

namespace kvd::ctl::tenant {
namespace {

constexpr double kSecondsPerDay = 24 * 60 * 60;
constexpr double kLargestValueBytes = 1.5 * 1024 * 1024;  // the default of --max-request-bytes

// Sums and products of limits can exceed 64 bits.
std::string CostSize(double bytes) {
  return base::RoundedBinarySize(static_cast<int64_t>(std::min(bytes, 0x1p62)));
}

// 0: no limit.
double MostBytesPerSecond(const WriteLimit& limit) {
  const double by_keys = static_cast<double>(limit.writes_per_second) * kLargestValueBytes;
  const auto by_bytes = static_cast<double>(limit.bytes_per_second);
  return by_keys > 0 && by_bytes > 0 ? std::min(by_keys, by_bytes) : std::max(by_keys, by_bytes);
}

// A limit within another one adds nothing.
double SumOfMaxBytes(const std::vector<WriteLimit>& all) {
  double sum = 0;
  const WriteLimit* outer = nullptr;
  for (const WriteLimit& limit : all) {
    if (limit.max_bytes == 0 || (outer != nullptr && limit.prefix.starts_with(outer->prefix))) continue;
    outer = &limit;
    sum += static_cast<double>(limit.max_bytes);
  }
  return sum;
}

std::string StoreCost(const WriteLimit& own, const std::vector<WriteLimit>& all, int64_t store_bytes) {
  if (own.max_bytes == 0)
    return "Warning: without --max-bytes, this tenant can fill the store for all others.\n";
  const double sum = SumOfMaxBytes(all);
  std::string text = base::StrCat("Store: its keys can take ", base::ExactBinarySize(own.max_bytes),
                                  ", and those of all limited prefixes ", CostSize(sum), ".");
  if (store_bytes <= 0) return text + "\n";
  base::StrAppend(&text, " The store can hold ", base::RoundedBinarySize(store_bytes), ".\n");
  if (2 * sum > static_cast<double>(store_bytes)) {
    text +=
        "Warning: the limits add up to more than half of the store, so a tenant that runs away can take "
        "space "
        "that the others need.\n";
  }
  return text;
}

std::string ArchiveCost(const WriteLimit& own) {
  const double rate = MostBytesPerSecond(own);
  if (rate == 0)
    return "Warning: without a limit on its rate, this tenant can fill an archive for all others.\n";
  return base::StrCat("Archive: its writes can add up to ", CostSize(rate * kSecondsPerDay),
                      " a day, before compression.\n");
}

}  // namespace

std::string DescribeCost(const WriteLimit& own, const std::vector<WriteLimit>& all, int64_t store_bytes) {
  return StoreCost(own, all, store_bytes) + ArchiveCost(own);
}

}  // namespace kvd::ctl::tenant
