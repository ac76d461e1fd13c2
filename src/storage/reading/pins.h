// The revisions that long reads use. A sweep does not remove a version that a pinned revision shows.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/mutex.h"

namespace kvd::storage {

// Thread-safe.
class Pins {
 public:
  // Pins one revision until it is destroyed. Move-only; must not outlive its Pins.
  class Pin {
   public:
    Pin() = default;
    Pin(Pins* pins, int64_t revision) : pins_(pins), revision_(revision) {}
    Pin(Pin&& other) noexcept : pins_(std::exchange(other.pins_, nullptr)), revision_(other.revision_) {}
    Pin& operator=(Pin&& other) noexcept {
      std::swap(pins_, other.pins_);
      std::swap(revision_, other.revision_);
      return *this;
    }
    ~Pin() {
      if (pins_) pins_->Drop(revision_);
    }

   private:
    Pins* pins_ = nullptr;
    int64_t revision_ = 0;
  };

  Pin Add(int64_t revision) {
    base::MutexLock lock(mu_);
    ++counts_[revision];
    return Pin(this, revision);
  }
  // The pinned revisions, ascending, without duplicates.
  std::vector<int64_t> Revisions() const {
    base::MutexLock lock(mu_);
    std::vector<int64_t> revisions;
    for (const auto& [revision, count] : counts_) revisions.push_back(revision);
    return revisions;
  }
  size_t count() const {
    base::MutexLock lock(mu_);
    size_t sum = 0;
    for (const auto& [revision, count] : counts_) sum += static_cast<size_t>(count);
    return sum;
  }
  // Calls `waiter` once, when the last pin of a revision below `bound` is dropped, on the thread that drops
  // it. Calls it at once if no revision below `bound` is pinned. Replaces an earlier waiter.
  void OnDropBelow(int64_t bound, absl::AnyInvocable<void()> waiter) {
    {
      base::MutexLock lock(mu_);
      if (!counts_.empty() && counts_.begin()->first < bound) {
        bound_ = bound;
        waiter_ = std::move(waiter);
        return;
      }
    }
    waiter();
  }

 private:
  void Drop(int64_t revision) {
    absl::AnyInvocable<void()> waiter;
    {
      base::MutexLock lock(mu_);
      auto it = counts_.find(revision);
      if (--it->second == 0) {
        counts_.erase(it);
        if (revision < bound_) waiter = std::exchange(waiter_, nullptr);
      }
    }
    if (waiter) waiter();
  }

  mutable base::Mutex mu_;
  std::map<int64_t, int> counts_ ABSL_GUARDED_BY(mu_);
  int64_t bound_ ABSL_GUARDED_BY(mu_) = 0;
  absl::AnyInvocable<void()> waiter_ ABSL_GUARDED_BY(mu_);
};

}  // namespace kvd::storage
