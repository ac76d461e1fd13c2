#include "undo/plan.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "common/kubernetes/object.h"
#include "kubernetes/replace.h"
#include "output/tree.h"
#include "undo/exact_plan.h"
#include "undo/kubernetes_plan.h"

namespace kvd::ctl::undo {
namespace {

using LeaseExists = std::map<int64_t, bool>;

absl::StatusOr<LeaseExists> AskLeases(const LiveCluster& cluster, const std::vector<Item>& items) {
  LeaseExists exists = {{0, true}};
  for (const Item& item : items) {
    if (exists.contains(item.put.lease)) continue;
    const absl::StatusOr<bool> has = cluster.HasLease(item.put.lease);
    if (!has.ok()) return has.status();
    exists[item.put.lease] = *has;
  }
  return exists;
}

void CompareObjects(std::string_view now, std::string_view then, const PlanOptions& options, Item& item) {
  const std::optional<Node> live = k8s::DecodeObject(now, k8s::Extent::kHead),
                            earlier = k8s::DecodeObject(then, k8s::Extent::kHead);
  item.is_being_deleted = k8s::IsBeingDeleted(now);
  item.is_replaced = live && earlier && (*live)["metadata"]["uid"] != (*earlier)["metadata"]["uid"];
  if (options.exact) return;
  if ((item.is_object || k8s::IsEncrypted(now)) && (!live || !earlier)) {
    const bool has_status =
        item.key.find("/secrets/") == std::string::npos && item.key.find("/configmaps/") == std::string::npos;
    if (item.was_deleted)
      return LeaveOut(options, Action::kReplaced,
                      "it was created again, and its UID is encrypted or unreadable", item);
    if (has_status) LeaveOut(options, Action::kUnmergeable, "it is encrypted or unreadable", item);
  }
  if (!live || !earlier || now == then) return;
  if (item.is_replaced) return LeaveOut(options, Action::kReplaced, "it has another UID", item);
  const absl::StatusOr<std::string> merged = k8s::Replace(now, then);
  if (!merged.ok())
    return LeaveOut(options, Action::kUnmergeable, std::string(merged.status().message()), item);
  if (*merged == now) item.action = Action::kEqual;
  if (item.writes() && *merged != then) item.merged = *merged;
}

// `has_lease`: the lease of the earlier state still exists, or it has none.
absl::Status CompareItem(const Change& now, bool has_lease, const PlanOptions& options, Item& item) {
  const absl::StatusOr<std::string> value = item.put.Value();
  if (!value.ok()) return value.status();
  item.revision_now = now.revision;
  // With --exact, a copy that would never expire does not pass for a key whose lease has gone.
  const bool takes_any_lease = !has_lease && (!options.exact || now.lease != 0 || options.without_lease);
  if (now.value == *value && (now.lease == item.put.lease || takes_any_lease)) {
    item.action = Action::kEqual;
    return absl::OkStatus();
  }
  item.action = options.overwrite || options.exact ? Action::kOverwrite : Action::kDiffers;
  item.was_deleted = now.create_revision != item.put.create_revision;
  CompareObjects(now.value, *value, options, item);
  return absl::OkStatus();
}

// For a key that the earlier state lacks.
Item LaterItem(const Change& now, Action action, bool is_object) {
  return {.key = std::string(now.key),
          .put = {.size = now.value.size(), .create_revision = now.create_revision},
          .action = action,
          .revision_now = now.revision,
          .is_object = is_object};
}

}  // namespace

void LeaveOut(const PlanOptions& options, Action action, const std::string& why, Item& item) {
  if (why.empty() || !item.writes()) return;
  item.note = why;
  if (!options.forced.contains(action)) item.action = action;
}

void DropLease(const PlanOptions& options, Item& item) {
  if (options.without_lease) {
    item.put.lease = 0;
    item.note = "without its lease, which has gone";
  } else if (options.exact && item.revision_now != 0) {
    item.action = Action::kDelete;
    item.note = "its lease in that state has gone";
  } else {
    item.action = Action::kLeaseGone;
  }
}

absl::StatusOr<Plan> MakePlan(const LiveCluster& cluster, const Selection& selection, State state,
                              const PlanOptions& options) {
  Plan plan;
  LiveObjects live(cluster, selection, options.etcd_prefix);
  plan.items.reserve(state.size());
  while (!state.empty()) {
    State::node_type entry = state.extract(state.begin());
    plan.items.push_back({std::move(entry.key()), entry.mapped()});
    live.NoteRoot(plan.items.back().key);
  }
  for (Item& item : plan.items) {
    const absl::StatusOr<std::string> value = item.put.Value();
    if (!value.ok()) return value.status();
    item.is_object = live.IsObject(item.key, *value);
  }
  const absl::StatusOr<LeaseExists> leases = AskLeases(cluster, plan.items);
  if (!leases.ok()) return leases.status();
  absl::Status compared;
  std::vector<Item> later;
  const absl::Status read = cluster.Read(selection, 0, [&](const Change& now) {
    ++plan.keys_now;
    const bool stays =
        options.exact && !options.include_generated && IsHeartbeat(live, selection, plan.items, now);
    const auto item = std::lower_bound(plan.items.begin(), plan.items.end(), now.key,
                                       [](const Item& a, std::string_view key) { return a.key < key; });
    if (item != plan.items.end() && item->key == now.key) {
      compared.Update(CompareItem(now, leases->at(item->put.lease), options, *item));
      if (stays && item->writes()) item->action = Action::kHeartbeat;
    } else if (options.exact) {
      later.push_back(
          LaterItem(now, stays ? Action::kHeartbeat : Action::kDelete, live.IsObject(now.key, now.value)));
    } else {
      ++plan.newer_keys;
    }
  });
  compared.Update(read);
  if (!compared.ok()) return compared;
  for (Item& item : plan.items) {
    if (item.writes() && !leases->at(item.put.lease)) DropLease(options, item);
  }
  if (absl::Status adapted = AdaptToKubernetes(live, selection, options, plan); !adapted.ok()) return adapted;
  if (options.exact) AddDeletions(live, std::move(later), plan);
  for (Item& item : plan.items) {
    if (item.is_object && item.changes()) item.resource = live.PlaceOf(item.key).RootAndResource();
  }
  return plan;
}

absl::Status RecheckKeptKeys(const LiveCluster& cluster, const Selection& selection,
                             const PlanOptions& options, Plan& plan) {
  std::map<std::string_view, Item*> unseen;
  for (Item& item : plan.items) {
    if (item.action == Action::kEqual || item.action == Action::kDiffers) unseen.emplace(item.key, &item);
  }
  if (unseen.empty()) return absl::OkStatus();
  std::vector<Item*> changed;
  absl::Status compared;
  const absl::Status read = cluster.Read(selection, 0, [&](const Change& now) {
    const auto entry = unseen.extract(now.key);
    if (!entry || entry.mapped()->action != Action::kEqual || entry.mapped()->revision_now == now.revision)
      return;
    Item& item = *entry.mapped();
    const absl::StatusOr<bool> has_lease = item.put.lease == 0 ? true : cluster.HasLease(item.put.lease);
    compared.Update(has_lease.ok() ? CompareItem(now, *has_lease, options, item) : has_lease.status());
    if (item.action != Action::kEqual) changed.push_back(&item);
  });
  compared.Update(read);
  if (!compared.ok()) return compared;
  for (const auto& [key, item] : unseen) {
    item->action = Action::kCreate;
    changed.push_back(item);
  }
  for (Item* item : changed) {
    if (!item->writes()) continue;
    const bool needs_lease = item->put.lease != 0 && !options.without_lease;
    const absl::StatusOr<bool> writable = needs_lease ? cluster.HasLease(item->put.lease) : true;
    if (!writable.ok()) return writable.status();
    item->action = *writable ? Action::kChangedMeanwhile : Action::kLeaseGone;
  }
  return absl::OkStatus();
}

}  // namespace kvd::ctl::undo
