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

bool IsRetained(const Node& volume) {
  return volume["spec"]["persistentVolumeReclaimPolicy"].text == "Retain";
}

// Whether the garbage collector may delete the claim at a time that the undo does not choose.
bool MayHaveOwner(const Node& claim) {
  return claim.children.empty() || !claim["metadata"]["ownerReferences"].children.empty();
}

// The volume controller first marks a volume as Released, and that update conflicts if the volume has been reset. Before it takes a
// claim for missing, it asks the API server. So one transaction with the volume, its present claim and its earlier claim is safe.
class VolumeGuard {
 public:
  VolumeGuard(LiveObjects& live, const PlanOptions& options, Plan& plan)
      : live_(live), options_(options), plan_(plan) {
    for (Item& item : plan.items) {
      if (!item.is_object) continue;
      items_.emplace(item.key, &item);
      if (!item.changes() || (item.writes() && !item.was_deleted && !item.is_replaced)) continue;
      const Place place = live.PlaceOf(item.key);
      if (place.is_custom() || place.resource == "statefulsets") lose_owners_.insert(NamespaceKeyOf(place));
    }
  }

  absl::Status Run(const LiveCluster& cluster) {
    std::set<std::string> roots;
    for (const auto& [key, item] : items_) {
      const Place place = live_.PlaceOf(key);
      if (place.resource == "persistentvolumes" && item->writes()) LeaveOutWithClaim(place.root, *item);
      if (place.resource != "persistentvolumeclaims" || !item->changes() || item->revision_now == 0) continue;
      if (!live_.HasApiServer(place) || !MayEnd(*item, place)) continue;
      ending_.insert(key);
      keeps_ending_claim_ |= item->writes() && !item->was_deleted;
      roots.insert(place.root);
    }
    for (const std::string& root : roots) {
      const std::string volumes = root + "persistentvolumes/";
      const absl::Status read =
          cluster.Read(Selection::Prefix(volumes), 0, [&](const Change& now) { Protect(root, now); });
      if (absl::IsPermissionDenied(read)) {
        DemandStop(volumes, "the user may not read the volumes");
      } else {
        status_.Update(read);
      }
    }
    status_.Update(live_.status());
    return status_;
  }

 private:
  Item* Find(std::string_view key) const {
    const auto item = items_.find(key);
    return item == items_.end() ? nullptr : item->second;
  }

  Node Now(const std::string& key) {
    return DecodeOrEmpty(live_.Get(key).value_or(mvccpb::KeyValue()).value());
  }

  Node Earlier(const Item& item) {
    const absl::StatusOr<std::string> value = item.Value();
    status_.Update(value.status());
    return DecodeOrEmpty(value.value_or(""));
  }

  static std::string ClaimKeyOf(const std::string& root, const Node& volume) {
    const Node& claim = volume["spec"]["claimRef"];
    return base::StrCat(root, "persistentvolumeclaims/", claim["namespace"].text, "/", claim["name"].text);
  }

  // Kubernetes would erase a volume that comes back without its claim.
  void LeaveOutWithClaim(const std::string& root, Item& volume) {
    const Node earlier = Earlier(volume);
    const Item* const claim = Find(ClaimKeyOf(root, earlier));
    if (IsRetained(earlier) || claim == nullptr || claim->action != Action::kUndecodable) return;
    if (claim->revision_now == 0 || claim->was_deleted)
      LeaveOut(options_, Action::kUndecodable, "its claim is left out, so Kubernetes would erase it", volume);
  }

  // Whether the plan ends the claim in the cluster, or an owner that the claim has now.
  bool MayEnd(const Item& claim, const Place& place) {
    const auto ends = [](const Item* item) {
      return item != nullptr && (item->action == Action::kDelete || (item->writes() && item->is_replaced));
    };
    if (ends(&claim)) return true;
    const Node now = Now(claim.key);
    if (now.children.empty() || Earlier(claim).children.empty())
      return claim.was_deleted || lose_owners_.contains(NamespaceKeyOf(place));
    const std::vector<Node> earlier = Earlier(claim)["metadata"]["ownerReferences"].children;
    return std::ranges::any_of(now["metadata"]["ownerReferences"].children, [&](const Node& owner) {
      if (std::ranges::any_of(earlier, [&](const Node& old) { return old["uid"] == owner["uid"]; }))
        return false;
      return std::ranges::any_of(live_.OwnerKeys(place, owner), [&](const std::string& key) {
        const Item* const item = Find(key);
        return ends(item) || (item != nullptr && item->writes() && item->was_deleted);
      });
    });
  }

  void Protect(const std::string& root, const Change& stored) {
    Item* const volume = Find(stored.key);
    if (volume != nullptr && volume->action == Action::kDelete) return;  // it goes before its claim
    const Node now = DecodeOrEmpty(stored.value);
    if (now.children.empty()) {
      // One that has not changed has no later claim.
      if (volume == nullptr || volume->action != Action::kEqual || keeps_ending_claim_)
        DemandStop(stored.key, "it is encrypted or unreadable");
      return;
    }
    const std::string holder = ClaimKeyOf(root, now);
    if (!ending_.contains(holder)) return;
    if (volume == nullptr || !volume->changes()) {
      if (IsRetained(now)) return;
      if (volume != nullptr && volume->action == Action::kEqual)
        return DemandStop(stored.key, "its claim may lose its owner");
      plan_.refusal =
          base::StrCat("Kubernetes would erase the volume ", Printable(stored.key),
                       ", because the plan ends its claim, but does not reset it. Give it the policy Retain");
      return;
    }
    const Node earlier = Earlier(*volume);
    // A controller that has not yet seen the end of the claim binds the volume to it again.
    if (!IsRetained(earlier) && earlier["spec"]["claimRef"]["name"].text.empty())
      return DemandStop(stored.key, "it could be bound to its deleted claim again");
    if (IsRetained(now)) return;
    if (MayHaveOwner(Now(holder))) return DemandStop(stored.key, "its claim has an owner, or is unreadable");
    for (Item* item : {volume, Find(holder), Find(ClaimKeyOf(root, earlier))}) {
      if (item == nullptr || !item->changes() || item->is_joint) continue;
      if (item != volume && item->writes()) {
        const Item* const space = Find(NamespaceKeyOf(live_.PlaceOf(item->key)));
        if (MayHaveOwner(Earlier(*item)) || (space != nullptr && space->is_being_deleted))
          DemandStop(stored.key, "its earlier claim must wait for an owner or a namespace");
      }
      item->is_joint = !options_.controllers_stopped;
      if (++joint_ > kMostBatchKeys)
        DemandStop(stored.key, "too many volumes change their claims for one transaction");
    }
  }

  void DemandStop(std::string_view volume, std::string_view why) {
    if (options_.controllers_stopped || !plan_.refusal.empty()) return;
    plan_.refusal =
        base::StrCat("Kubernetes could erase the disk of ", Printable(volume), " during the undo: ", why,
                     ". Stop kube-controller-manager on each node until the undo is complete, and add "
                     "--controllers-stopped");
  }

  LiveObjects& live_;
  const PlanOptions& options_;
  Plan& plan_;
  std::map<std::string_view, Item*> items_;
  std::set<std::string> lose_owners_;  // the keys of namespaces in which the usual owners of claims may end
  std::set<std::string_view> ending_;  // claims
  bool keeps_ending_claim_ = false;    // one of them may only lose its owner
  size_t joint_ = 0;
  absl::Status status_;
};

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

absl::Status ProtectVolumes(const LiveCluster& cluster, LiveObjects& live, const PlanOptions& options,
                            Plan& plan) {
  absl::Status read = VolumeGuard(live, options, plan).Run(cluster);
  // The joint items include puts, so they follow the other deletions.
  const auto rest = std::stable_partition(plan.items.begin(), plan.items.end(), [](const Item& item) {
    return item.action == Action::kDelete && !item.is_joint;
  });
  std::stable_partition(rest, plan.items.end(), [](const Item& item) { return item.is_joint; });
  return read;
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
