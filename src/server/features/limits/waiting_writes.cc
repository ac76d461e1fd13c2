#include "server/features/limits/waiting_writes.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>

namespace kvd::server {
namespace {

constexpr base::Nanos kSweepEvery = std::chrono::milliseconds(100);
constexpr base::Nanos kTimeToCommit = std::chrono::milliseconds(250);

// A write that is proposed just before its deadline would be applied after its client has given up.
base::Nanos LatestTurn(base::Nanos deadline, base::Nanos now) {
  if (deadline == base::Nanos::max() || deadline <= now) return deadline;
  return deadline - std::min(kTimeToCommit, (deadline - now) / 10);
}

// A write may wait for both rates of a limit, but has its cost under only one of them, and counts only there.
void CountWaiting(const RateClaim& claim, int writes) {
  for (const RateClaim::Part& part : claim.parts) {
    if (part.cost.puts > 0) part.rate->AddWaiting(writes);
  }
}

}  // namespace

WaitingWrites::Key WaitingWrites::KeyOf(const RateClaim& claim) {
  Key key;
  for (const RateClaim::Part& part : claim.parts) key.push_back(part.rate->id());
  return key;
}

WaitingWrites::Estimate WaitingWrites::WaitOf(const std::vector<RateClaim::Part>& parts,
                                              bool is_ahead) const {
  Estimate longest{base::Nanos(0), parts.front().rate};
  const base::Nanos now = Now();
  for (const RateClaim::Part& part : parts) {
    const base::Nanos wait = part.rate->Wait(now, is_ahead ? part.cost : WriteCost());
    if (wait > longest.wait) longest = {wait, part.rate};
  }
  return longest;
}

bool WaitingWrites::MustWait(const RateClaim& claim) {
  const base::MutexLock lock(mutex_);
  return queues_.contains(KeyOf(claim)) || WaitOf(claim.parts, /*is_ahead=*/false).wait > base::Nanos(0);
}

void WaitingWrites::Add(RateClaim claim, size_t memory, base::Nanos deadline, Requester requester,
                        Callback callback) {
  const size_t most_memory = most_memory_();
  std::vector<Ended> ended;
  {
    const base::MutexLock lock(mutex_);
    const auto own = queues_.try_emplace(KeyOf(claim)).first;
    Queue& queue = own->second;
    for (size_t i = queue.unpromised.size(); i < claim.parts.size(); ++i)
      queue.unpromised.push_back({claim.parts[i].rate, {}});
    const base::Nanos now = Now(), latest = LatestTurn(deadline, now);
    if (Estimate estimate = WaitOf(queue.unpromised, /*is_ahead=*/true);
        stops_ || now + estimate.wait > latest) {
      ended.push_back(
          {std::move(callback), stops_ ? End::kTurn : End::kTooLate, std::move(estimate.slowest)});
    } else {
      for (size_t i = 0; i < claim.parts.size(); ++i) queue.unpromised[i].cost += claim.parts[i].cost;
      CountWaiting(claim, 1);
      queue.writes.push_back({std::move(claim), memory, latest, requester, std::move(callback)});
      queue.memory += memory;
      memory_ += memory;
    }
    Settle(own, ended);
    while (memory_ > most_memory) {
      const auto largest =
          std::ranges::max_element(queues_, {}, [](const auto& other) { return other.second.memory; });
      Remove(largest->second, std::prev(largest->second.writes.end()), End::kNoMemory, ended);
      Settle(largest, ended);
    }
    if (!std::exchange(has_sweep_, true)) executor_.PostAfter(kSweepEvery, [this] { Sweep(); });
  }
  Tell(std::move(ended));
}

void WaitingWrites::PromiseFirst(Queue& queue, bool promises) {
  const std::vector<RateClaim::Part>& parts = queue.writes.front().claim.parts;
  for (size_t i = 0; i < parts.size(); ++i) {
    const WriteCost cost = promises ? parts[i].cost : -parts[i].cost;
    parts[i].rate->Promise(cost);
    queue.unpromised[i].cost += -cost;
  }
}

void WaitingWrites::CancelTurn(Queue& queue) {
  if (std::exchange(queue.turn, 0) != 0) PromiseFirst(queue, false);
}

WaitingWrites::Write WaitingWrites::Take(Queue& queue, std::list<Write>::iterator write) {
  Write taken = std::move(*write);
  queue.writes.erase(write);
  queue.memory -= taken.memory;
  memory_ -= taken.memory;
  return taken;
}

void WaitingWrites::Remove(Queue& queue, std::list<Write>::iterator write, End end,
                           std::vector<Ended>& ended) {
  if (write == queue.writes.begin()) CancelTurn(queue);
  std::shared_ptr<WriteRate> slowest = WaitOf(queue.unpromised, /*is_ahead=*/true).slowest;
  Write removed = Take(queue, write);
  for (size_t i = 0; i < removed.claim.parts.size(); ++i)
    queue.unpromised[i].cost += -removed.claim.parts[i].cost;
  CountWaiting(removed.claim, -1);
  ended.push_back({std::move(removed.callback), end, std::move(slowest)});
}

void WaitingWrites::Settle(Queues::iterator place, std::vector<Ended>& ended) {
  Queue& queue = place->second;
  if (queue.is_proposing) return;
  while (queue.turn == 0 && !queue.writes.empty()) {
    const base::Nanos wait = WaitOf(queue.unpromised, /*is_ahead=*/false).wait;
    if (Now() + wait > queue.writes.front().latest) {
      Remove(queue, queue.writes.begin(), End::kTooLate, ended);
      continue;
    }
    PromiseFirst(queue, true);
    queue.turn = ++turns_;
    executor_.PostAfter(wait, [this, key = place->first, turn = queue.turn] { OnTurn(key, turn); });
  }
  if (queue.writes.empty()) queues_.erase(place);
}

// The queue and the promise stay until the write is proposed, so that no later write overtakes it.
void WaitingWrites::OnTurn(const Key& key, uint64_t turn) {
  std::optional<Write> write;
  {
    const base::MutexLock lock(mutex_);
    const auto place = queues_.find(key);
    if (place == queues_.end() || place->second.turn != turn) return;
    Queue& queue = place->second;
    queue.turn = 0;
    queue.is_proposing = true;
    write = Take(queue, queue.writes.begin());
  }
  const End end = write->requester.HasLeft() ? End::kLeft
                  : Now() > write->latest    ? End::kTooLate
                                             : End::kTurn;
  write->callback(end, *write->claim.parts.front().rate);
  std::vector<Ended> ended;
  {
    const base::MutexLock lock(mutex_);
    for (const RateClaim::Part& part : write->claim.parts) part.rate->Promise(-part.cost);
    CountWaiting(write->claim, -1);
    const auto place = queues_.find(key);
    place->second.is_proposing = false;
    Settle(place, ended);
  }
  Tell(std::move(ended));
}

// Frees the memory of clients that have gone. And the estimate at a write's arrival may have been too short, because it
// does not know the other queues.
void WaitingWrites::Sweep() {
  std::vector<Ended> ended;
  {
    const base::MutexLock lock(mutex_);
    const base::Nanos now = Now();
    for (auto next_queue = queues_.begin(); next_queue != queues_.end();) {
      const auto place = next_queue++;
      Queue& queue = place->second;
      for (auto next = queue.writes.begin(); next != queue.writes.end();) {
        const auto write = next++;
        const bool has_left = write->requester.HasLeft();
        if (has_left || now > write->latest)
          Remove(queue, write, has_left ? End::kLeft : End::kTooLate, ended);
      }
      Settle(place, ended);
    }
    has_sweep_ = !queues_.empty();
    if (has_sweep_) executor_.PostAfter(kSweepEvery, [this] { Sweep(); });
  }
  Tell(std::move(ended));
}

void WaitingWrites::Reconsider(const WriteRate& rate) {
  // The caller applies the log, and must not run the callbacks.
  if (rate.waiting() > 0) executor_.Post([this, id = rate.id()] { ResetTurns(id); });
}

void WaitingWrites::ResetTurns(uint64_t rate) {
  std::vector<Ended> ended;
  {
    const base::MutexLock lock(mutex_);
    for (auto next = queues_.begin(); next != queues_.end();) {
      const auto place = next++;
      if (!std::ranges::binary_search(place->first, rate)) continue;
      CancelTurn(place->second);
      Settle(place, ended);
    }
  }
  Tell(std::move(ended));
}

void WaitingWrites::StopWaiting() {
  std::vector<Ended> ended;
  {
    const base::MutexLock lock(mutex_);
    stops_ = true;
    for (auto next = queues_.begin(); next != queues_.end();) {
      const auto place = next++;
      Queue& queue = place->second;
      while (!queue.writes.empty()) Remove(queue, queue.writes.begin(), End::kTurn, ended);
      Settle(place, ended);
    }
  }
  Tell(std::move(ended));
}

void WaitingWrites::Tell(std::vector<Ended> ended) {
  for (Ended& one : ended) one.callback(one.end, *one.slowest);
}

}  // namespace kvd::server
