#include "undo/settle.h"

#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "common/kubernetes/object.h"

namespace kvd::ctl::undo {

absl::Status AwaitControllers(const LiveCluster& cluster, const Selection& selection, absl::Duration quiet,
                              Plan& plan) {
  std::map<std::string_view, Item*> present;
  for (Item& item : plan.items) {
    if (item.writes() && item.is_object && !item.is_short_lived) present.emplace(item.key, &item);
  }
  const absl::Time begin = base::SteadyNow();
  absl::Time changed = begin;
  for (absl::Time now = begin; !present.empty() && now - changed < quiet && now - begin < 6 * quiet;) {
    absl::SleepFor(quiet / 5);
    now = base::SteadyNow();
    std::map<std::string_view, Item*> unseen = std::exchange(present, {});
    absl::Status read = cluster.Read(selection, 0, [&](const Change& live) {
      const auto entry = unseen.find(live.key);
      if (entry == unseen.end()) return;
      if (Item& item = *entry->second; live.revision > item.revision_written) {
        if (live.create_revision > item.revision_written || k8s::IsBeingDeleted(live.value)) return;
        item.revision_written = live.revision;
        changed = now;
      }
      present.insert(unseen.extract(entry));
    });
    if (!read.ok()) return read;
    for (const auto& [key, item] : unseen) item->action = Action::kDeletedAgain;
    if (!unseen.empty()) changed = now;
  }
  return absl::OkStatus();
}

}  // namespace kvd::ctl::undo
