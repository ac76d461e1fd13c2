#include "client/waits.h"

#include <algorithm>
#include <condition_variable>
#include <vector>

namespace kvd::embed {
namespace {

Status Stopped() {
  return {Code::kCancelled, "context canceled"};
}

Status Expired() {
  return {Code::kDeadlineExceeded, "context deadline exceeded"};
}

}  // namespace

Time After(std::chrono::milliseconds time, Time from) {
  constexpr std::chrono::milliseconds kLongest = std::chrono::hours(24 * 365 * 100);
  return time >= kLongest ? Time::max() : from + std::max(time, std::chrono::milliseconds(0));
}

Status Limit::Check() const {
  if (stop.stop_requested()) return Stopped();
  return Now() < deadline ? Status() : Expired();
}

Status Limit::Pause(std::chrono::nanoseconds time) const {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_until(lock, stop, std::min(Now() + time, deadline),
                                           [] { return false; });
  return Check();
}

CallOptions Limit::Rest() const {
  if (deadline == Time::max()) return {kForever, stop};
  return {std::chrono::ceil<std::chrono::milliseconds>(deadline - Now()), stop};
}

std::shared_ptr<Wait> Waits::Begin(const Limit& limit, Abort abort) {
  auto wait = std::make_shared<Wait>(*this, std::move(abort));
  const std::lock_guard lock(mutex_);
  if (!closed_.ok()) {
    executor_.Post([wait, why = closed_] { wait->Abort(why); });
    return wait;
  }
  wait->place_ = {limit.deadline, ++count_};
  open_.emplace(wait->place_, wait);
  SetTimer(limit.deadline);
  if (limit.stop.stop_possible()) {
    // The callback takes no lock of ours and owns nothing, so the wait can be destroyed on any thread.
    wait->on_stop_.emplace(limit.stop, [&executor = executor_, weak = std::weak_ptr(wait)] {
      executor.Post([weak] {
        if (const std::shared_ptr<Wait> stopped = weak.lock()) stopped->Abort(Stopped());
      });
    });
  }
  return wait;
}

void Waits::SetTimer(Time at) {
  if (at >= timer_) return;
  if (timer_ != Time::max()) executor_.Cancel(timer_id_);
  timer_ = at;
  timer_id_ = executor_.PostAfter(at - Now(), [this, at] { Expire(at); });
}

void Waits::Expire(Time timer) {
  std::vector<std::shared_ptr<Wait>> due;
  {
    const std::lock_guard lock(mutex_);
    if (timer != timer_) return;  // an earlier timer has replaced this one
    timer_ = Time::max();
    const Time now = Now();
    auto next = open_.begin();
    for (; next != open_.end() && next->first.first <= now; ++next) due.push_back(next->second);
    if (next != open_.end()) SetTimer(next->first.first);
  }
  for (const std::shared_ptr<Wait>& wait : due) wait->Abort(Expired());
}

void Waits::Close(const Status& why) {
  std::map<Place, std::shared_ptr<Wait>> all;
  {
    const std::lock_guard lock(mutex_);
    closed_ = why;
    all.swap(open_);
  }
  for (const auto& [place, wait] : all) wait->Abort(why);
}

Waits::Abort Wait::Take() {
  const std::lock_guard lock(waits_.mutex_);
  on_stop_.reset();
  waits_.open_.erase(place_);
  return std::exchange(abort_, nullptr);
}

void Wait::Abort(const Status& why) {
  if (Waits::Abort abort = Take()) abort(why);
}

}  // namespace kvd::embed
