#include "undo/kubernetes_plan.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "base/strings.h"
#include "common/kubernetes/encodings.h"
#include "output/tree.h"
#include "undo/object_rules.h"

namespace kvd::ctl::undo {
namespace {

// The order of objects without known owners. An unreadable one may have any owner, so it comes after its usual ones. A volume
// would be released without its claim.
enum class Rank : uint8_t {
  kNamespace,
  kNeededByPods,
  kOther,
  kSpare,  // see IsSpare
  kUnreadableCustom,
  kUnreadableWorkload,
  kUnreadableOfWorkload,
  kUnreadable,
  kUnreadablePod,
  kVolume
};

Rank RankOf(const Place& place, bool is_unreadable) {
  const auto is = [&place](std::initializer_list<std::string_view> resources) {
    return std::ranges::count(resources, place.resource) > 0;
  };
  if (is({"namespaces", "apiextensions.k8s.io/customresourcedefinitions"})) return Rank::kNamespace;
  if (is({"persistentvolumes"})) return Rank::kVolume;
  if (!is_unreadable) {
    return is({"configmaps", "limitranges", "networkpolicies", "persistentvolumeclaims", "resourcequotas",
               "roles", "rolebindings", "secrets", "services/specs", "serviceaccounts"})
               ? Rank::kNeededByPods
               : Rank::kOther;
  }
  if (place.is_custom()) return Rank::kUnreadableCustom;
  if (is({"cronjobs", "daemonsets", "deployments", "statefulsets"})) return Rank::kUnreadableWorkload;
  if (is({"jobs", "replicasets"})) return Rank::kUnreadableOfWorkload;
  return is({"endpointslices", "pods"}) ? Rank::kUnreadablePod : Rank::kUnreadable;
}

// The kinds whose objects usually own others.
bool IsOwnerKind(const Place& place) {
  return RankOf(place, true) >= Rank::kUnreadableCustom && RankOf(place, true) < Rank::kUnreadable;
}

// A family shares a transaction, because a controller that misses a dependent makes a new one, such as an empty claim or another
// password. That does no harm with a pod, and does not happen with the ReplicaSet of an earlier rollout. So these may come later.
bool IsSpare(const Place& place, const Node& object) {
  if (object.children.empty()) return false;
  const std::string& replicas = object["spec"]["replicas"].text;
  return place.resource == "pods" ||
         (place.resource == "replicasets" && (replicas.empty() || replicas == "0"));
}

class KubernetesPlanner {
 public:
  KubernetesPlanner(LiveObjects& live, const Selection& selection, const PlanOptions& options, Plan& plan)
      : live_(live), selection_(selection), options_(options), plan_(plan), facts_(plan.items.size()) {}

  absl::Status Run() {
    for (size_t i = 0; i < facts_.size(); ++i) {
      if (absl::Status read = Inspect(i); !read.ok()) return read;
    }
    for (size_t i = 0; i < facts_.size(); ++i) {
      if (plan_.items[i].is_object) FindPredecessors(i);
    }
    const std::vector<size_t> order = OrderByOwners();
    JoinUnknownFamilies(order);
    Warn();
    std::vector<Item> ordered;
    ordered.reserve(order.size());
    for (const size_t i : order) ordered.push_back(std::move(plan_.items[i]));
    plan_.items = std::move(ordered);
    return live_.status();
  }

 private:
  struct Facts {
    std::pair<Rank, int64_t> order = {Rank::kOther, 0};
    bool is_unreadable = false;
    std::vector<Node> owners;  // its ownerReferences
    std::set<size_t> before;   // the items that must be written before it
  };

  std::optional<size_t> Find(const std::string& key) const {
    const auto item = std::ranges::lower_bound(plan_.items, key, {}, &Item::key);
    if (item == plan_.items.end() || item->key != key) return std::nullopt;
    return item - plan_.items.begin();
  }

  std::optional<Node> AfterPlan(const std::string& key) {
    if (key == last_object_.first) return last_object_.second;
    last_object_ = {key, std::nullopt};
    if (const std::optional<size_t> i = Find(key); i && plan_.items[*i].writes()) {
      last_object_.second = DecodeOrEmpty(plan_.items[*i].Value().value_or(""));
    } else if (const std::optional<mvccpb::KeyValue> now = live_.Get(key)) {
      last_object_.second = DecodeOrEmpty(now->value());
    }
    return last_object_.second;
  }

  // Whether all objects of this control plane go back together. They then agree with each other as they did in that state.
  bool RewindsAll(const Place& place) const {
    return options_.exact && place.root.starts_with(selection_.key());
  }

  // A controller keeps the Endpoints of a Service with a selector.
  bool IsKeptEndpoints(const Place& place) {
    if (place.resource != "services/endpoints") return false;
    const std::optional<Node> service =
        AfterPlan(base::StrCat(place.root, "services/specs/", place.name_space, "/", place.name));
    return service && !(*service)["spec"]["selector"].children.empty();
  }

  absl::Status Inspect(size_t i) {
    Item& item = plan_.items[i];
    if (!item.is_object) return absl::OkStatus();
    const absl::StatusOr<std::string> value = item.put.Value();
    if (!value.ok()) return value.status();
    const Node object = DecodeOrEmpty(*value);
    const bool is_unreadable = object.children.empty();
    const Place place = live_.PlaceOf(item.key);
    const Node& metadata = object["metadata"];
    // A reference needs the owner's UID, so an owner is usually the older object.
    facts_[i] = {{RankOf(place, is_unreadable), is_unreadable ? item.put.create_revision : 0},
                 is_unreadable,
                 metadata["ownerReferences"].children,
                 {}};
    if (IsSpare(place, object))
      facts_[i].order = {Rank::kSpare, -item.put.create_revision};  // the newest first
    if (!metadata["uid"].text.empty()) by_uid_[metadata["uid"].text] = i;
    if (item.action == Action::kEqual || item.action == Action::kDiffers) return absl::OkStatus();
    const bool was_being_deleted = metadata["deletionTimestamp"].type == Node::Type::kText;
    if (options_.exact) {
      item.is_short_lived = was_being_deleted || IsGenerated(item.key, place, object);
    } else if (!options_.include_generated &&
               (IsGenerated(item.key, place, object) || IsKeptEndpoints(place))) {
      item.action = Action::kGenerated;
      item.note.clear();
    } else if (item.writes() && was_being_deleted) {
      item.action = Action::kWasBeingDeleted;
    }
    if (item.writes() && RewindsAll(place)) {
      CheckDecodable(place, *value, object, live_, options_, item);
    } else if (item.writes()) {
      CheckObject(
          place, *value, object, live_, options_, [this](const std::string& key) { return AfterPlan(key); },
          item);
    }
    creates_owner_ |= item.action == Action::kCreate && IsOwnerKind(place);
    return absl::OkStatus();
  }

  // An unreadable owner is known only by its key.
  std::optional<size_t> FindOwner(const Place& place, const Node& reference) {
    if (const auto owner = by_uid_.find(reference["uid"].text); owner != by_uid_.end()) return owner->second;
    for (const std::string& key : live_.OwnerKeys(place, reference)) {
      if (const std::optional<size_t> i = Find(key); i && facts_[*i].is_unreadable) return i;
    }
    return std::nullopt;
  }

  void FindPredecessors(size_t i) {
    const Place place = live_.PlaceOf(plan_.items[i].key);
    for (const Node& reference : facts_[i].owners) {
      if (const std::optional<size_t> owner = FindOwner(place, reference)) facts_[i].before.insert(*owner);
    }
    // A controller makes these two as soon as it sees the namespace.
    const std::string name = base::StrCat(place.resource, "/", place.name);
    if (name != "serviceaccounts/default" && name != "configmaps/kube-root-ca.crt") return;
    if (const std::optional<size_t> own = Find(base::StrCat(place.root, "namespaces/", place.name_space)))
      facts_[i].before.insert(*own);
  }

  // kWasDeleted: it will exist, but the garbage collector may have its UID in absentOwnerCache. It then deletes the dependents
  // without asking the API server.
  enum class Owner : uint8_t { kLeftOut, kMissing, kWasDeleted, kStayed };

  Owner StateOfOwner(const Place& place, const Node& reference) {
    const std::optional<size_t> i = FindOwner(place, reference);
    if (i && plan_.items[*i].writes())
      return plan_.items[*i].action == Action::kCreate || plan_.items[*i].was_deleted ? Owner::kWasDeleted
                                                                                      : Owner::kStayed;
    for (const std::string& key : i ? std::vector{plan_.items[*i].key} : live_.OwnerKeys(place, reference)) {
      const std::optional<mvccpb::KeyValue> now = live_.Get(key);
      if (!now || k8s::IsBeingDeleted(now->value())) continue;
      const bool has_stayed = now->create_revision() <= options_.revision;
      if (k8s::IsUnreadable(now->value())) {
        if (has_stayed || (i && plan_.items[*i].action == Action::kEqual))
          return has_stayed ? Owner::kStayed : Owner::kWasDeleted;
        return Owner::kMissing;  // its UID may be another one
      }
      if (DecodeOrEmpty(now->value())["metadata"]["uid"] == reference["uid"])
        return has_stayed ? Owner::kStayed : Owner::kWasDeleted;
    }
    return i ? Owner::kLeftOut : live_.was_denied() ? Owner::kStayed : Owner::kMissing;
  }

  void CheckOwners(size_t i) {
    Item& item = plan_.items[i];
    if (!item.is_object) return;
    const Place place = live_.PlaceOf(item.key);
    const bool is_claim = place.resource == "persistentvolumeclaims";
    const std::vector<Node>& owners = facts_[i].owners;
    Owner best = owners.empty() ? Owner::kStayed : Owner::kLeftOut;
    if (facts_[i].is_unreadable && (creates_owner_ || is_claim)) best = Owner::kWasDeleted;
    for (const Node& reference : owners) best = std::max(best, StateOfOwner(place, reference));
    // In a store without an API server, no garbage collector has seen a deletion.
    if (RewindsAll(place) && (best != Owner::kWasDeleted || !live_.HasApiServer(place))) return;
    if (best == Owner::kLeftOut) item.action = Action::kOwnerGone;
    if (best == Owner::kMissing)
      LeaveOut(options_, Action::kOwnerMissing,
               Printable(base::StrCat("its owner ", owners[0]["kind"].text, " ", owners[0]["name"].text,
                                      " was deleted")),
               item);
    if (best == Owner::kStayed || !item.writes()) return;
    ++plan_.collectable;
    // If the garbage collector sees a pod before the pod's owner, it checks that owner, and deletes it if it remembers the
    // owner's owner as deleted. Surplus pods that a controller makes meanwhile are the first that it deletes again.
    item.is_late = options_.exact && place.resource == "pods" &&
                   std::ranges::any_of(facts_[i].before, [this](size_t owner) {
                     return plan_.items[owner].action == Action::kCreate && !facts_[owner].owners.empty();
                   });
    if (is_claim && live_.HasApiServer(place)) plan_.collectable_claim = item.key;
  }

  // Each object is followed by its dependents. Also leaves out those whose owners do not come back.
  std::vector<size_t> OrderByOwners() {
    std::vector<size_t> by_rank(facts_.size());
    std::iota(by_rank.begin(), by_rank.end(), size_t{0});
    std::stable_sort(by_rank.begin(), by_rank.end(),
                     [&](size_t a, size_t b) { return facts_[a].order < facts_[b].order; });
    std::vector<std::vector<size_t>> dependents(facts_.size());
    std::vector<size_t> awaited(facts_.size());
    for (const size_t i : by_rank) {
      const std::set<size_t>& before = facts_[i].before;
      awaited[i] = before.size();
      for (const size_t owner : before) dependents[owner].push_back(i);
    }
    std::vector<size_t> order;
    std::vector<bool> is_placed(facts_.size());
    const auto place_family = [&](size_t root) {
      std::vector<size_t> family;  // what is written, but for late items
      for (std::vector<size_t> pending = {root}; !pending.empty();) {
        const size_t i = pending.back();
        pending.pop_back();
        if (is_placed[i]) continue;
        is_placed[i] = true;
        order.push_back(i);
        Item& item = plan_.items[i];
        if (item.writes()) CheckOwners(i);
        if (item.writes() && !item.is_late) family.push_back(i);
        for (auto next = dependents[i].rbegin(); next != dependents[i].rend(); ++next) {
          if (--awaited[*next] == 0) pending.push_back(*next);
        }
      }
      // The first dependent stays, because a Deployment without replicas needs its newest ReplicaSet.
      while (family.size() > 2 && facts_[family.back()].order.first == Rank::kSpare) family.pop_back();
      for (size_t n = 1; n < family.size(); ++n) plan_.items[family[n]].begins_family = false;
    };
    for (const size_t i : by_rank) {
      if (awaited[i] == 0) place_family(i);
    }
    for (const size_t i : by_rank) place_family(i);  // objects that own each other
    return order;
  }

  // An unreadable object may belong to any owner that is created in its namespace, so all from the first of these up to the object
  // count as one family. That is pointless if they do not fit into a transaction, but a claim must at least follow quickly.
  void JoinUnknownFamilies(const std::vector<size_t>& order) {
    std::vector<Item*> written;
    std::map<std::string, size_t> first_owner, first_custom;  // places in `written`, by namespace
    for (const size_t i : order) {
      Item& item = plan_.items[i];
      if (!item.writes() || item.is_late) continue;
      const size_t own = written.size();
      written.push_back(&item);
      if (!item.is_object) continue;
      const Place place = live_.PlaceOf(item.key);
      const std::string space = place.root + place.name_space;
      const bool only_of_operators =
          place.is_custom() || place.resource == "secrets" || place.resource == "configmaps";
      const auto& owners = only_of_operators ? first_custom : first_owner;
      const auto owner = owners.find(space);
      if (facts_[i].is_unreadable && owner != owners.end() &&
          (own - owner->second < kMostBatchKeys || place.resource == "persistentvolumeclaims")) {
        for (size_t n = own; n > owner->second; --n) written[n]->begins_family = false;
      }
      if (item.action != Action::kCreate || !IsOwnerKind(place)) continue;
      first_owner.try_emplace(space, own);
      if (place.is_custom()) first_custom.try_emplace(space, own);
    }
  }

  void Warn() {
    const auto terminating = std::ranges::count_if(plan_.items, [](const Item& item) {
      return item.action == Action::kDiffers && item.is_being_deleted;
    });
    if (terminating > 0) {
      plan_.warnings.push_back(base::StrCat("objects that are still being deleted (", terminating,
                                            ") are not brought back; --overwrite stops their deletion"));
    }
    if (live_.was_denied())
      plan_.warnings.emplace_back(
          "the user may not read all keys of Kubernetes, so owners and volumes are not checked");
  }

  LiveObjects& live_;
  const Selection& selection_;
  const PlanOptions& options_;
  Plan& plan_;
  std::vector<Facts> facts_;              // of each item
  std::map<std::string, size_t> by_uid_;  // places in the plan
  bool creates_owner_ = false;            // of a kind that may own unreadable objects
  std::pair<std::string, std::optional<Node>>
      last_object_;  // all objects of a resource ask for its definition
};

// The namespace controller deletes everything in a namespace that has a deletionTimestamp.
absl::Status CheckNamespace(const Selection& selection, Plan& plan) {
  const auto own = std::find_if(plan.items.begin(), plan.items.end(),
                                [&](const Item& item) { return item.key == selection.namespace_key(); });
  const char* const advice = "; choose an earlier state, for example with --before-delete";
  if (own == plan.items.end()) {
    return absl::FailedPreconditionError(
        base::StrCat(selection.description(), " does not exist in that state", advice));
  }
  const absl::StatusOr<std::string> value = own->put.Value();
  if (!value.ok()) return value.status();
  if (k8s::IsBeingDeleted(*value)) {
    return absl::FailedPreconditionError(
        base::StrCat(selection.description(), " is already being deleted in that state", advice));
  }
  if (own->is_replaced) {
    plan.warnings.emplace_back(
        "the namespace has been created again since; the objects are those of the earlier one");
  }
  if (!own->is_being_deleted) return absl::OkStatus();
  if (!own->writes()) {
    return absl::FailedPreconditionError(
        base::StrCat(selection.description(),
                     " is still being deleted, and Kubernetes would delete its objects again; wait until it "
                     "has gone, or stop its deletion with --overwrite"));
  }
  plan.warnings.emplace_back(
      "the namespace is still being deleted. A controller that has begun may delete objects once more: run "
      "the command again after a minute, with the revision of this plan as --to-revision");
  return absl::OkStatus();
}

}  // namespace

absl::Status AdaptToKubernetes(LiveObjects& live, const Selection& selection, const PlanOptions& options,
                               Plan& plan) {
  if (selection.is_namespace()) {
    if (absl::Status possible = CheckNamespace(selection, plan); !possible.ok()) return possible;
  }
  return KubernetesPlanner(live, selection, options, plan).Run();
}

}  // namespace kvd::ctl::undo
