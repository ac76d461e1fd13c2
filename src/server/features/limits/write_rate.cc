#include "server/features/limits/write_rate.h"

#include <algorithm>
#include <chrono>

namespace kvd::server {
namespace {

// In seconds. No debt holds up the next write for longer.
constexpr double kLongestPause = 60;
// In seconds. It keeps an estimate within the range of base::Nanos.
constexpr double kLongestEstimate = 1e6;
// Each member of a cluster of this size may let a large write pass at the same moment.
constexpr double kWritesAtOnce = 5;

}  // namespace

double WriteRate::Bucket::SecondsToWait(int64_t promised, int64_t ahead) const {
  if (rate == 0) return 0;
  const double debt = std::min((1 - left + static_cast<double>(promised)) / rate, kLongestPause);
  return std::clamp(debt + static_cast<double>(ahead) / rate, 0.0, kLongestEstimate);
}

// Only large transactions can take away more than the next second. So a member that applies old entries, for example after a
// restart, does not hold up writes for long.
void WriteRate::Bucket::Take(int64_t all, int64_t largest) {
  const double debt = std::clamp(kWritesAtOnce * static_cast<double>(largest), rate, kLongestPause * rate);
  left = std::max(left - static_cast<double>(all), std::min(left, -debt));
}

void WriteRate::Set(WriteCost per_second, base::Nanos now) {
  const base::MutexLock lock(mutex_);
  puts_.left = puts_.rate = static_cast<double>(per_second.puts);
  bytes_.left = bytes_.rate = static_cast<double>(per_second.bytes);
  filled_at_ = now;
}

base::Nanos WriteRate::Wait(base::Nanos now, WriteCost ahead) {
  const base::MutexLock lock(mutex_);
  Refill(now);
  const double seconds = std::max(puts_.SecondsToWait(promised_puts_, ahead.puts),
                                  bytes_.SecondsToWait(promised_bytes_, ahead.bytes));
  return std::chrono::ceil<base::Nanos>(std::chrono::duration<double>(seconds));
}

void WriteRate::Count(WriteCost all, WriteCost largest, base::Nanos now) {
  const base::MutexLock lock(mutex_);
  Refill(now);
  puts_.Take(all.puts, largest.puts);
  bytes_.Take(all.bytes, largest.bytes);
}

void WriteRate::Drain(WriteCost cost, base::Nanos now) {
  const base::MutexLock lock(mutex_);
  Refill(now);
  puts_.left -= std::clamp(puts_.left, 0.0, static_cast<double>(cost.puts));
  bytes_.left -= std::clamp(bytes_.left, 0.0, static_cast<double>(cost.bytes));
}

void WriteRate::Refill(base::Nanos now) {
  if (now <= filled_at_) return;  // another thread has read the clock later
  const double seconds = std::chrono::duration<double>(now - filled_at_).count();
  for (Bucket* bucket : {&puts_, &bytes_})
    bucket->left = std::min(bucket->rate, bucket->left + bucket->rate * seconds);
  filled_at_ = now;
}

}  // namespace kvd::server
