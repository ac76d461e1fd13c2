// Chooses the endpoint for a connection as RFC 2782 says: of the active ones with the lowest priority, by
// their weights. Endpoints without a weight take turns.
//
// If no active endpoint is left, those that are passed over take turns, and after them the inactive ones.
//
// Thread-safety: thread-compatible.
#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/random.h"
#include "gateway_endpoints.h"

namespace kvd::proxy {

// An endpoint is named by its place in the list. All are active at first.
class EndpointPicker {
 public:
  explicit EndpointPicker(std::vector<Endpoint> endpoints)
      : endpoints_(std::move(endpoints)),
        active_(endpoints_.size(), true),
        passed_over_until_(endpoints_.size()) {}

  // Nothing if `tried` has all endpoints. Times are monotonic.
  std::optional<size_t> Pick(const std::set<size_t>& tried, base::Nanos now);
  void PassOver(size_t place, base::Nanos until) { passed_over_until_[place] = until; }
  bool is_active(size_t place) const { return active_[place]; }
  // False if that is no change.
  bool SetActive(size_t place, bool active);
  const Endpoint& operator[](size_t place) const { return endpoints_[place]; }
  size_t size() const { return endpoints_.size(); }

 private:
  std::optional<size_t> PickByRecords(const std::vector<size_t>& places);

  const std::vector<Endpoint> endpoints_;
  std::vector<bool> active_;
  std::vector<base::Nanos> passed_over_until_;
  size_t turn_ = 0;
  base::Random random_{base::SystemSeed()};
};

}  // namespace kvd::proxy
