#include "undo/volume_guard.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/strings.h"
#include "output/tree.h"
#include "undo/live_objects.h"
#include "undo/object_rules.h"

namespace kvd::ctl::undo {
namespace {

// True for an unreadable volume too.
bool IsErasable(const Node& volume) {
  return volume["spec"]["persistentVolumeReclaimPolicy"].text != "Retain";
}

bool HasDeletionTimestamp(const Node& object) {
  return object["metadata"]["deletionTimestamp"].type == Node::Type::kText;
}

// For one control plane in which the plan changes objects.
class VolumeGuard {
 public:
  VolumeGuard(LiveObjects& live, const PlanOptions& options, const Plan& plan, const std::string& root)
      : live_(live), options_(options), root_(root), volumes_(root + "persistentvolumes/") {
    for (const Item& item : plan.items) {
      if (item.key.starts_with(root) && item.put.journal != nullptr) state_.emplace(item.key, &item);
    }
  }

  absl::Status Run(const LiveCluster& cluster, const Selection& selection) {
    example_ = FindErasable(cluster);
    const std::string refusal = example_.empty() ? "" : WhyUnsafe(selection);
    status_.Update(live_.status());
    if (!status_.ok() || refusal.empty()) return status_;
    return absl::FailedPreconditionError(
        base::StrCat("Kubernetes could erase the disks of volumes without the policy Retain, such as ",
                     Printable(example_), ". ", refusal));
  }

  // After Run: whether a refusal only asks the user to confirm something, or to stop the controllers.
  bool only_asks() const { return only_asks_; }

 private:
  // In the cluster or in the earlier state; empty if there is none.
  std::string FindErasable(const LiveCluster& cluster) {
    std::string found;
    const absl::Status read = cluster.Read(Selection::Prefix(volumes_), 0, [&](const Change& now) {
      if (found.empty() && IsErasable(DecodeOrEmpty(now.value))) found = now.key;
    });
    if (absl::IsPermissionDenied(read))
      return base::StrCat("any below ", volumes_, ", which the user may not read");
    status_.Update(read);
    for (const auto& [key, item] : state_) {
      if (found.empty() && key.starts_with(volumes_) && IsErasable(Earlier(key))) found = key;
    }
    return found;
  }

  // The demand to stop comes last, so that nobody stops the controllers for a plan that is refused anyway.
  std::string WhyUnsafe(const Selection& selection) {
    if (!root_.starts_with(selection.key())) {
      return base::StrCat("So --exact needs the prefix of the whole control plane, ", Printable(root_),
                          ". For a part of it, use --overwrite instead, and delete with kubectl");
    }
    std::string_view unknown;  // is named only if no volume is doomed, because one flag overrides both
    for (const auto& [key, item] : state_) {
      if (item->action == Action::kUndecodable) {
        return base::StrCat("So --exact must put all objects back, but it leaves out ", Printable(key),
                            ". Choose a later state, or let the API servers decode such objects again, and "
                            "add --force=undecodable");
      }
      if (!key.starts_with(volumes_) || options_.forced.contains(Action::kOwnerMissing)) continue;
      stays_.clear();
      met_unreadable_ = false;
      if (IsDoomed(*item)) {
        example_ = key;
        return "In that state, its claim has gone or is about to go. Choose an earlier state, or add "
               "--force=ownerMissing if such disks may be erased";
      }
      if (met_unreadable_ && item->action == Action::kOverwrite) unknown = key;
    }
    only_asks_ = true;
    if (!unknown.empty()) {
      example_ = unknown;
      return "It has changed since, and kvctl cannot read whether its claim, or that claim's owner or "
             "namespace, was being deleted in that state. If none was, add --force=ownerMissing";
    }
    if (options_.controllers_stopped) return "";
    return base::StrCat("Stop kube-controller-manager on each node of every control plane in ",
                        selection.description(),
                        " until the undo is complete, and add --controllers-stopped");
  }

  // The earlier state may have caught the volume on its way to being erased, and somebody may have saved the disk since.
  bool IsDoomed(const Item& item) {
    const Node volume = Earlier(item.key);
    if (!IsErasable(volume)) return false;
    const Node& claim = volume["spec"]["claimRef"];
    const std::string& space = claim["namespace"].text;
    const std::string key = base::StrCat(root_, "persistentvolumeclaims/", space, "/", claim["name"].text);
    // Without a claim, or Kubernetes has been failing to erase it ever since.
    if (claim["uid"].text.empty() ||
        (item.action == Action::kEqual && volume["status"]["phase"].text != "Bound"))
      return false;
    return !Stays(key, claim["uid"].text) ||
           HasDeletionTimestamp(Earlier(base::StrCat(root_, "namespaces/", space)));
  }

  // Whether the earlier state has the object, and shows no sign that it or its owners are being deleted.
  bool Stays(const std::string& key, const std::string& uid) {
    if (!state_.contains(key)) return false;
    const auto entry = stays_.try_emplace({key, uid}, true);  // objects may own each other
    bool& stays = entry.first->second;
    if (!entry.second) return stays;
    const Node object = Earlier(key);
    if (object.children.empty()) return true;
    const std::vector<Node>& owners = object["metadata"]["ownerReferences"].children;
    const auto owner_stays = [&](const Node& owner) {
      return std::ranges::any_of(live_.OwnerKeys(live_.PlaceOf(key), owner),
                                 [&](const std::string& other) { return Stays(other, owner["uid"].text); });
    };
    stays = object["metadata"]["uid"].text == uid && !HasDeletionTimestamp(object) &&
            (owners.empty() || std::ranges::any_of(owners, owner_stays));
    return stays;
  }

  // Without children if the object is missing or unreadable.
  Node Earlier(std::string_view key) {
    const auto item = state_.find(key);
    if (item == state_.end()) return {};
    const absl::StatusOr<std::string> value = item->second->Value();
    status_.Update(value.status());
    Node object = DecodeOrEmpty(value.value_or(""));
    met_unreadable_ |= object.children.empty();
    return object;
  }

  LiveObjects& live_;
  const PlanOptions& options_;
  const std::string root_, volumes_;
  std::map<std::string_view, const Item*> state_;              // the items that the earlier state has
  std::map<std::pair<std::string, std::string>, bool> stays_;  // by key and UID
  bool met_unreadable_ = false;                                // in the check of the present volume
  std::string example_;                                        // the volume that a refusal names
  bool only_asks_ = false;
  absl::Status status_;
};

}  // namespace

absl::Status CheckVolumes(const LiveCluster& cluster, const Selection& selection, const PlanOptions& options,
                          const Plan& plan) {
  const auto changes_object = [](const Item& item) { return item.is_object && item.changes(); };
  if (!options.exact || std::ranges::none_of(plan.items, changes_object)) return absl::OkStatus();
  LiveObjects live(cluster, selection, options.etcd_prefix);
  for (const Item& item : plan.items) live.NoteRoot(item.key);
  std::set<std::string> roots;
  for (const Item& item : plan.items) {
    if (changes_object(item)) roots.insert(live.PlaceOf(item.key).root);
  }
  absl::Status request;  // comes last, because the flag that it asks for applies to all control planes
  for (const std::string& root : roots) {
    VolumeGuard guard(live, options, plan, root);
    absl::Status safe = guard.Run(cluster, selection);
    if (!safe.ok() && !guard.only_asks()) return safe;
    request.Update(safe);
  }
  return request;
}

}  // namespace kvd::ctl::undo
