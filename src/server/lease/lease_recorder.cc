#include "server/lease/lease_recorder.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace kvd::server {
namespace {

// The other members count in real time. They get a new reading once that is this far off, as after a pause.
constexpr base::Nanos kMostDeviation = std::chrono::seconds(1);

}  // namespace

base::Nanos LeaseRecorder::IntervalOf(int64_t ttl_s) {
  return std::chrono::seconds(std::clamp<int64_t>(ttl_s / 5, 1, 300));
}

base::Nanos LeaseRecorder::SilenceOf(base::Nanos ttl) {
  return ttl / 2 + std::chrono::seconds(1);  // etcd's Go client sends up to half a second late
}

void LeaseRecorder::Open(Lease& lease, int64_t ttl_s, base::Nanos now) {
  if (lease.is_open()) return;
  if (intervals_.empty()) timed_at_ = now;
  lease.interval_s = static_cast<int32_t>(IntervalOf(ttl_s) / std::chrono::seconds(1));
  ++intervals_[lease.interval_s];
}

void LeaseRecorder::Close(Lease& lease) {
  if (!lease.is_open()) return;
  const auto interval = intervals_.find(std::exchange(lease.interval_s, 0));
  if (--interval->second == 0) intervals_.erase(interval);
  lease.is_queued = false;
  if (intervals_.empty()) queue_.clear();
}

void LeaseRecorder::Queue(int64_t id, Lease& lease) {
  if (lease.is_open() && !std::exchange(lease.is_queued, true)) queue_.push_back(id);
}

int64_t LeaseRecorder::TakeQueued() {
  if (queue_.empty()) return 0;
  const int64_t id = queue_.front();
  queue_.pop_front();
  return id;
}

bool LeaseRecorder::IsDue(base::Nanos settled, base::Nanos real) const {
  if (intervals_.empty()) return false;
  settled = std::max(settled, began_);
  return is_urgent_ || entries_ == 0 ||
         settled - timed_at_ >= std::chrono::seconds(intervals_.begin()->first) ||
         std::chrono::abs(real - settled - real_ahead_) > kMostDeviation;
}

LeaseEntry LeaseRecorder::NextEntry(base::Nanos settled, base::Nanos real) {
  // A pause of the expiry may be older than this term.
  timed_at_ = std::max(settled, began_);
  real_ahead_ = real - timed_at_;
  is_urgent_ = false;
  ++entries_;
  return {.promises = true, .time = {clock_term_, OnLogClock(timed_at_)}};
}

}  // namespace kvd::server
