#include "server/observability/usage/heavy_hitters.h"

#include <algorithm>

#include "base/strings.h"

namespace kvd::server {

Load& Load::operator+=(const Load& more) {
  reads += more.reads;
  writes += more.writes;
  received_bytes += more.received_bytes;
  sent_bytes += more.sent_bytes;
  return *this;
}

Load Load::operator*(double factor) const {
  return {reads * factor, writes * factor, received_bytes * factor, sent_bytes * factor};
}

void HeavyHitters::Add(std::string_view name, const Load& load) {
  const auto known = places_.find(base::ToAbsl(name));
  size_t place = known != places_.end() ? known->second : entries_.size();
  if (known == places_.end()) {
    if (entries_.size() < capacity_) {
      entries_.emplace_back();
    } else {
      const auto lightest = std::min_element(entries_.begin(), entries_.end(),
                                             [](const Entry& a, const Entry& b) { return a.rank < b.rank; });
      place = static_cast<size_t>(lightest - entries_.begin());
      places_.erase(lightest->name);
    }
    entries_[place].name = name;
    entries_[place].load = {};
    places_.emplace(name, place);
  }
  entries_[place].load += load;
  entries_[place].rank += load.Weight();
}

}  // namespace kvd::server
