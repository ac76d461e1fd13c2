#include "undo/exact_plan.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "common/kubernetes/lease_keys.h"
#include "output/tree.h"
#include "undo/object_rules.h"
#include "undo/plan_writer.h"

namespace kvd::ctl::undo {
namespace {

bool HasResource(const LiveObjects& live, const Item& item, std::string_view resource) {
  return item.is_object && live.PlaceOf(item.key).resource == resource;
}

std::string NamespaceKeyOf(const Place& place) {
  return base::StrCat(place.root, "namespaces/", place.name_space);
}

void WarnOfLostClaims(const LiveObjects& live, Plan& plan) {
  const auto lost = std::ranges::count_if(plan.items, [&](const Item& item) {
    return (item.action == Action::kDelete || (item.writes() && item.is_replaced)) &&
           HasResource(live, item, "persistentvolumeclaims");
  });
  if (lost == 0) return;
  plan.warnings.push_back(base::StrCat("PersistentVolumeClaims that are deleted or replaced: ", lost,
                                       ". A volume that was created after that state is deleted first, so "
                                       "its disk stays, and you must delete that disk yourself"));
}

}  // namespace

absl::Status CheckExactPrefix(const std::string& prefix) {
  if (prefix.size() > 1 && prefix.ends_with('/')) return absl::OkStatus();
  if (!prefix.empty() && prefix != "/") {
    return absl::InvalidArgumentError(
        base::StrCat("--exact needs a prefix that ends with a slash, such as ", Printable(prefix),
                     "/. Without the slash, it would "
                     "also delete the keys of every longer name that begins with ",
                     Printable(prefix)));
  }
  return absl::InvalidArgumentError(base::StrCat(
      "--exact needs a longer prefix than \"", prefix,
      "\", which covers the keys of all tenants or kvd's own. To put the whole cluster back, see "
      "docs/recovery.md"));
}

bool IsHeartbeat(const LiveObjects& live, const Selection& selection, const std::vector<Item>& state,
                 const Change& now) {
  if (!k8s::IsLeaseKey(now.key) || !live.IsObject(now.key, now.value)) return false;
  const Place place = live.PlaceOf(now.key);
  const k8s::LeaseKey kind = k8s::LeaseKeyOf(now.key, place.root);
  // A mirror copies this key without its lease, and nobody would ever delete that copy.
  if (kind == k8s::LeaseKey::kAddressOfApiServer) return now.lease != 0;
  if (kind == k8s::LeaseKey::kNone) return false;
  const std::string own_namespace = NamespaceKeyOf(place);
  return !selection.Contains(own_namespace) ||
         std::ranges::binary_search(state, own_namespace, {}, &Item::key);
}

// Deletions come first, because a full prefix takes no puts. A volume goes before its claim, whose end would erase it. An
// owner is older than its dependents, and goes before them, so that its controller does not make them again.
void AddDeletions(const LiveObjects& live, std::vector<Item> later, Plan& plan) {
  std::ranges::stable_sort(later, {}, [](const Item& item) { return item.put.create_revision; });
  std::stable_partition(later.begin(), later.end(),
                        [&](const Item& item) { return HasResource(live, item, "persistentvolumes"); });
  plan.items.insert(plan.items.begin(), std::make_move_iterator(later.begin()),
                    std::make_move_iterator(later.end()));
  std::stable_partition(plan.items.begin(), plan.items.end(),
                        [](const Item& item) { return item.action == Action::kDelete; });
  std::stable_partition(plan.items.begin(), plan.items.end(), [](const Item& item) { return !item.is_late; });
  WarnOfLostClaims(live, plan);
}

absl::Status DeleteOrphans(const LiveCluster& cluster, const Selection& selection, const PlanOptions& options,
                           absl::Time not_before, Plan& plan) {
  LiveObjects live(cluster, selection, options.etcd_prefix);
  for (const Item& item : plan.items) live.NoteRoot(item.key);
  std::set<std::string, std::less<>> deleted, made_again;  // the keys of namespaces
  for (const Item& item : plan.items) {
    if (item.action == Action::kDelete && HasResource(live, item, "namespaces")) deleted.insert(item.key);
  }
  if (deleted.empty() || !live.status().ok()) return live.status();
  absl::SleepFor(not_before - base::SteadyNow());
  Plan orphans;
  absl::Status read = cluster.Read(selection, 0, [&](const Change& now) {
    if (deleted.contains(now.key)) made_again.emplace(now.key);
    const Place place = live.PlaceOf(now.key);
    if (!deleted.contains(NamespaceKeyOf(place))) return;
    orphans.items.push_back({.key = std::string(now.key),
                             .put = {},
                             .action = Action::kDelete,
                             .is_object = true,
                             .resource = place.RootAndResource(),
                             .note = "it was made in a namespace that the undo has deleted"});
  });
  if (!read.ok()) return read;
  std::erase_if(orphans.items, [&](const Item& item) {
    return made_again.contains(NamespaceKeyOf(live.PlaceOf(item.key)));
  });
  absl::Status written = WritePlan(cluster, options, orphans, [](size_t, size_t) {});
  std::ranges::move(orphans.items, std::back_inserter(plan.items));
  return written;
}

absl::StatusOr<Disturbed> FindDisturbed(const LiveCluster& cluster, const Selection& selection,
                                        const PlanOptions& options, const Plan& plan) {
  LiveObjects live(cluster, selection, options.etcd_prefix);
  std::map<std::string_view, const Item*> unseen;
  for (const Item& item : plan.items) {
    live.NoteRoot(item.key);
    if (item.action != Action::kDelete) unseen.emplace(item.key, &item);
  }
  Disturbed disturbed;
  const auto note = [&](std::string_view key, bool is_object) {
    if (!is_object) {
      disturbed.others.emplace_back(key);
    } else if (!IsRewrittenAllTheTime(key, live.PlaceOf(key))) {
      disturbed.objects.emplace_back(key);
    }
  };
  const auto should_be_there = [](const Item& item) {
    return item.writes() || item.action == Action::kEqual;
  };
  absl::Status compared = live.status();
  compared.Update(cluster.Read(selection, 0, [&](const Change& now) {
    const auto entry = unseen.extract(now.key);
    if (!entry) return note(now.key, live.IsObject(now.key, now.value));
    const Item& item = *entry.mapped();
    if (now.revision == item.revision_now && !item.writes()) return;
    if (!should_be_there(item)) return note(now.key, item.is_object);
    const absl::StatusOr<std::string> value = item.Value();
    compared.Update(value.status());
    if (value.ok() && *value != now.value) note(now.key, item.is_object);
  }));
  if (!compared.ok()) return compared;
  for (const auto& [key, item] : unseen) {
    // A key with a lease may have expired, as it would have without the undo.
    if (should_be_there(*item) && item->put.lease == 0) note(key, item->is_object);
  }
  return disturbed;
}

}  // namespace kvd::ctl::undo
