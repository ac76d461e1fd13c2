#include <algorithm>
#include <chrono>
#include <map>
#include <utility>
#include <vector>

#include "server/watch/hub_core.h"

namespace kvd::server {

void WatchHub::Core::NoteLags() {
  if (unsynced_count_.load(std::memory_order_relaxed) > 0 || was_behind_.load(std::memory_order_relaxed))
    Post([](Core& core) { core.FindLags(); });
}

std::vector<WatchLag> WatchHub::Core::lags() const {
  const base::MutexLock lock(lags_mu_);
  return lags_;
}

void WatchHub::Core::FindLags() {
  // Each watch from an earlier revision is behind for a moment.
  constexpr base::Nanos kGrace = std::chrono::seconds(1);
  constexpr size_t kMostKeyBytes = 512;
  const base::Nanos now = Now();
  std::map<WatchClient, WatchLag> by_client;
  for (auto& [serial, stream] : streams_) {
    stream.behind_since =
        stream.unsynced > 0 ? std::optional(stream.behind_since.value_or(now)) : std::nullopt;
    if (now < stream.behind_since.value_or(now) + kGrace) continue;
    WatchLag& lag = by_client[stream.sink->client()];
    for (const auto& [id, watcher] : stream.watchers) {
      if (watcher.state == Watcher::State::kSynced) continue;
      const int64_t revisions = std::max<int64_t>(revision_ + 1 - watcher.next_revision, 0);
      if (++lag.watches > 1 && revisions <= lag.revisions) continue;
      lag.revisions = revisions;
      lag.key = WatcherIndex::IntervalOf(watcher).start().substr(0, kMostKeyBytes);
    }
  }
  was_behind_.store(unsynced_count_.load(std::memory_order_relaxed) > 0, std::memory_order_relaxed);
  std::vector<WatchLag> lags;
  lags.reserve(by_client.size());
  for (auto& [client, lag] : by_client) lags.emplace_back(std::move(lag)).client = client;
  std::ranges::stable_sort(lags, std::greater(), &WatchLag::revisions);
  const base::MutexLock lock(lags_mu_);
  lags_ = std::move(lags);
}

}  // namespace kvd::server
