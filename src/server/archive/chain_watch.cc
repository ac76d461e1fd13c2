#include "server/archive/chain_watch.h"

#include <algorithm>
#include <utility>

namespace kvd::server::archive {
namespace {

// What an object store lists in one request.
constexpr size_t kNamesPerRequest = 1000;

std::shared_ptr<const Chain> ChainOf(Timeline timeline, const ChainWatch::Written& written) {
  auto chain = std::make_shared<Chain>();
  timeline.Exclude(timeline.unreadable);
  timeline.Exclude(written.damaged);
  timeline.last_missing = std::max(timeline.last_missing, written.last);
  chain->ranges = RestorableRanges(timeline);
  chain->problem = CheckReachesEnd(timeline, chain->ranges);
  chain->timeline = std::move(timeline);
  return chain;
}

}  // namespace

absl::StatusOr<ChainWatch::Known> ChainWatch::Read(const TimelineName& name, const Written& written) {
  const auto before = known_.find(name.ToString());
  if (before != known_.end() && before->second.short_checks > 0 && before->second.chain->problem.ok()) {
    Timeline timeline = before->second.chain->timeline;
    const absl::StatusOr<bool> continued = ReadNews(target_, timeline);
    if (!continued.ok()) return continued.status();
    if (*continued) {
      Known known{ChainOf(std::move(timeline), written), before->second.short_checks - 1};
      if (known.chain->problem.ok()) return known;
    }
  }
  absl::StatusOr<Timeline> timeline = ReadTimeline(target_, name);
  if (!timeline.ok()) return timeline.status();
  const size_t short_checks = timeline->segments.size() / kNamesPerRequest;
  return Known{ChainOf(*std::move(timeline), written), short_checks};
}

absl::StatusOr<ChainWatch::Found> ChainWatch::Check(const std::optional<Written>& written, uint64_t epoch) {
  absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(target_, cluster_id_);
  if (!names.ok()) return names.status();
  std::map<std::string, Known> read;
  const auto chain_of = [&](const TimelineName& name) -> absl::StatusOr<std::shared_ptr<const Chain>> {
    Known& entry = read[name.ToString()];
    if (entry.chain != nullptr) return entry.chain;
    absl::StatusOr<Known> known = Read(name, written && written->timeline == name ? *written : Written{});
    if (!known.ok()) return known.status();
    entry = *std::move(known);
    return entry.chain;
  };

  // Null for a timeline of another epoch.
  const auto own_chain_of = [&](const TimelineName& name) -> absl::StatusOr<std::shared_ptr<const Chain>> {
    if (written && written->timeline == name) return chain_of(name);
    const auto seen = epochs_.find(name.ToString());
    if (seen != epochs_.end() && seen->second != epoch) return nullptr;
    absl::StatusOr<std::shared_ptr<const Chain>> chain = chain_of(name);
    if (!chain.ok() || (*chain)->timeline.epoch == 0 || (*chain)->timeline.epoch == epoch) return chain;
    epochs_[name.ToString()] = (*chain)->timeline.epoch;
    return nullptr;
  };
  std::erase_if(epochs_, [&](const auto& seen) {
    return std::none_of(names->begin(), names->end(),
                        [&](const TimelineName& name) { return name.ToString() == seen.first; });
  });

  Found found;
  if (written) {
    const absl::StatusOr<std::shared_ptr<const Chain>> own = chain_of(written->timeline);
    if (!own.ok()) return own.status();
    found.own = *own;
    for (const TimelineName& name : *names) {
      if (found.own->timeline.rivals.contains(name.ToString())) found.rivals.insert(name.ToString());
    }
    const auto place = std::find_if(names->begin(), names->end(), [&](const TimelineName& name) {
      return name.ToString() >= written->timeline.ToString();
    });
    if (place == names->end() || *place != written->timeline) names->insert(place, written->timeline);
  }
  while (!names->empty() && found.newest == nullptr) {
    const absl::StatusOr<std::shared_ptr<const Chain>> last = own_chain_of(names->back());
    if (!last.ok()) return last.status();
    found.newest = *last;
    if (found.newest != nullptr) continue;
    if (written && epoch != 0) found.later_others.push_back(names->back());
    names->pop_back();
  }
  while (found.newest != nullptr && found.newest->timeline.next) {
    const TimelineName name = *found.newest->timeline.next;
    const absl::StatusOr<std::shared_ptr<const Chain>> next = own_chain_of(name);
    if (!next.ok()) return next.status();
    if (*next == nullptr) break;
    found.newest = *next;
    names->push_back(name);
  }
  for (auto name = names->rbegin(); name != names->rend() && found.restorable_until == 0; ++name) {
    const absl::StatusOr<std::shared_ptr<const Chain>> chain = own_chain_of(*name);
    if (!chain.ok()) return chain.status();
    if (*chain != nullptr && !(*chain)->ranges.empty())
      found.restorable_until = (*chain)->ranges.back().last.time;
  }
  known_ = std::move(read);
  return found;
}

}  // namespace kvd::server::archive
