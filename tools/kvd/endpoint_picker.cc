#include "endpoint_picker.h"

#include <algorithm>
#include <cstdint>

namespace kvd::proxy {

std::optional<size_t> EndpointPicker::Pick(const std::set<size_t>& tried, base::Nanos now) {
  std::vector<size_t> usable, passed_over, inactive;
  for (size_t i = 0; i < size(); ++i) {
    if (tried.contains(i)) continue;
    (!active_[i] ? inactive : now < passed_over_until_[i] ? passed_over : usable).push_back(i);
  }
  if (!usable.empty()) return PickByRecords(usable);
  const std::vector<size_t>& rest = passed_over.empty() ? inactive : passed_over;
  if (rest.empty()) return std::nullopt;
  return rest[turn_++ % rest.size()];
}

std::optional<size_t> EndpointPicker::PickByRecords(const std::vector<size_t>& places) {
  constexpr double kShareOfUnweighted = 0.01;  // beside endpoints that have a weight
  uint16_t best = UINT16_MAX;
  for (const size_t i : places) best = std::min(best, endpoints_[i].priority);
  std::vector<size_t> weighted, unweighted;
  uint64_t weights = 0;
  for (const size_t i : places) {
    if (endpoints_[i].priority != best) continue;
    (endpoints_[i].weight > 0 ? weighted : unweighted).push_back(i);
    weights += endpoints_[i].weight;
  }
  if (!unweighted.empty() && (weights == 0 || random_.Chance(kShareOfUnweighted))) {
    return unweighted[turn_++ % unweighted.size()];
  }
  uint64_t drawn = weights == 0 ? 0 : random_.Below(weights);
  for (const size_t place : weighted) {
    if (drawn < endpoints_[place].weight) return place;
    drawn -= endpoints_[place].weight;
  }
  return std::nullopt;
}

bool EndpointPicker::SetActive(size_t place, bool active) {
  if (active_[place] == active) return false;
  active_[place] = active;
  return true;
}

}  // namespace kvd::proxy
