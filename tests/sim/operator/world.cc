#include "operator/world.h"

#include <algorithm>
#include <iostream>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace kvd::sim {

World::World(uint64_t seed, bool log_events)
    : log_events_(log_events),
      random_(seed),
      slices_(random_.Split("slices")),
      scheduler_(seed),
      outside_(scheduler_.NewExecutor("outside")) {}

void World::Note(const std::string& what) {
  if (!log_events_) return;
  std::cout << absl::StrFormat("%12.3f ms  ", static_cast<double>(Now().count()) / 1e6) << what << std::endl;
}

void World::Count(Occurrence what, const std::string& details) {
  Tally::Shared().Add(what);
  if (log_events_) Note(absl::StrCat(std::string(NameOf(what)), details.empty() ? "" : ": ", details));
}

bool World::RunUntil(const std::function<bool()>& done, base::Nanos limit) {
  const base::Nanos end = Now() + limit;
  while (!verdict_.failed()) {
    if (done()) return true;
    if (Now() >= end) break;
    bool over = false;
    outside_->PostAfter(std::min(end - Now(), UpTo(std::chrono::milliseconds(60), slices_)),
                        [&over] { over = true; });
    while (!over) scheduler_.RunOne();
    pass_();
  }
  return false;
}

void World::RunFor(base::Nanos time) {
  RunUntil([] { return false; }, time);
}

base::Nanos UpTo(base::Nanos most, base::Random& random) {
  return base::Nanos(static_cast<int64_t>(random.Below(static_cast<uint64_t>(most.count()) + 1)));
}

}  // namespace kvd::sim
