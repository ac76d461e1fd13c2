#include "undo/kubernetes_plan.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "base/strings.h"
#include "output/tree.h"
#include "server/kubernetes/object.h"

namespace kvd::ctl::undo {
namespace {

constexpr std::string_view kServices = "/services/specs/";

// The order of objects without owners. The owners of encrypted objects are not known, so those come late.
enum class Rank : uint8_t {
  kNamespace,
  kNeededByPods,
  kOther,
  kEncrypted,
  kEncryptedOfWorkload,
  kEncryptedPod
};

bool HasPart(std::string_view key, std::string_view part) {
  return key.find(part) != std::string_view::npos;
}

Rank RankOfKind(std::string_view kind) {
  static const std::set<std::string_view> kNeeded = {
      "ConfigMap",     "LimitRange", "NetworkPolicy", "PersistentVolume", "PersistentVolumeClaim",
      "ResourceQuota", "Role",       "RoleBinding",   "Secret",           "Service",
      "ServiceAccount"};
  if (kind == "Namespace" || kind == "CustomResourceDefinition") return Rank::kNamespace;
  return kNeeded.contains(kind) ? Rank::kNeededByPods : Rank::kOther;
}

Rank RankOfEncrypted(std::string_view key) {
  // The resource is the last part but one for a namespace, and the one before for the others.
  const std::string_view parent = key.substr(0, key.rfind('/'));
  const std::string_view resource = parent.substr(0, parent.rfind('/'));
  if (parent.ends_with("/namespaces")) return Rank::kNamespace;
  if (resource.ends_with("/pods")) return Rank::kEncryptedPod;
  const bool is_dependent = resource.ends_with("/replicasets") || resource.ends_with("/jobs") ||
                            resource.ends_with("/controllerrevisions") ||
                            resource.ends_with("/endpointslices");
  return is_dependent ? Rank::kEncryptedOfWorkload : Rank::kEncrypted;
}

// Pods of other controllers are brought back, because nothing says that these would make them again.
bool IsGenerated(const Node& object) {
  static const std::set<std::string_view> kMakePods = {
      "apps/v1 DaemonSet", "apps/v1 ReplicaSet",      "apps/v1 StatefulSet", "batch/v1 Job",
      "v1 Node",           "v1 ReplicationController"};
  const std::string type = base::StrCat(object["apiVersion"].text, " ", object["kind"].text);
  if (type == "v1 Event" || type == "events.k8s.io/v1 Event") return true;
  if (type == "discovery.k8s.io/v1 EndpointSlice") {
    return object["metadata"]["labels"]["endpointslice.kubernetes.io/managed-by"].text.ends_with(
        "-controller.k8s.io");
  }
  const std::vector<Node>& owners = object["metadata"]["ownerReferences"].children;
  return type == "v1 Pod" && std::any_of(owners.begin(), owners.end(), [](const Node& owner) {
           return owner["controller"].text == "true" &&
                  kMakePods.contains(base::StrCat(owner["apiVersion"].text, " ", owner["kind"].text));
         });
}

// What no two Services may share: "the cluster IP 10.96.0.7", "the node port 30080".
std::set<std::string> AddressesOf(const Node& service) {
  std::set<std::string> addresses;
  const auto add = [&](const char* what, const Node& field) {
    if (!field.text.empty() && field.text != "0" && field.text != "None") addresses.insert(what + field.text);
  };
  const Node& spec = service["spec"];
  add("the cluster IP ", spec["clusterIP"]);
  for (const Node& address : spec["clusterIPs"].children) add("the cluster IP ", address);
  add("the node port ", spec["healthCheckNodePort"]);
  for (const Node& port : spec["ports"].children) add("the node port ", port["nodePort"]);
  return addresses;
}

class KubernetesPlanner {
 public:
  KubernetesPlanner(const LiveCluster& cluster, const PlanOptions& options, Plan& plan)
      : cluster_(cluster), options_(options), plan_(plan), facts_(plan.items.size()) {}

  absl::Status Run() {
    for (size_t i = 0; i < facts_.size(); ++i) {
      if (absl::Status read = Inspect(i); !read.ok()) return read;
    }
    for (const size_t i : endpoints_) {
      std::string service = plan_.items[i].key;
      constexpr std::string_view kEndpoints = "/services/endpoints/";
      if (const size_t at = service.rfind(kEndpoints); at != std::string::npos)
        service.replace(at, kEndpoints.size(), kServices);
      if (with_selector_.contains(service)) LeaveOutGenerated(plan_.items[i]);
    }
    const std::vector<size_t> order = OrderByOwners();
    Warn();
    std::vector<Item> ordered;
    ordered.reserve(order.size());
    for (const size_t i : order) ordered.push_back(std::move(plan_.items[i]));
    plan_.items = std::move(ordered);
    return absl::OkStatus();
  }

 private:
  struct Facts {
    Rank rank = Rank::kOther;
    bool is_claim = false;  // a PersistentVolumeClaim
    bool exists = false;    // after the plan, with its UID
    std::vector<std::string> owners;
    std::string made_with;  // the namespace for which a controller makes this object at once
  };

  void LeaveOutGenerated(Item& item) const {
    if (!options_.include_generated && (item.writes() || item.action == Action::kLeaseGone))
      item.action = Action::kGenerated;
  }

  absl::Status Inspect(size_t i) {
    Item& item = plan_.items[i];
    Facts& facts = facts_[i];
    const absl::StatusOr<std::string> value = item.put.Value();
    if (!value.ok()) return value.status();
    if (k8s::IsEncrypted(*value)) facts.rank = RankOfEncrypted(item.key);
    const bool is_service = HasPart(item.key, kServices);
    const std::optional<Node> object =
        k8s::DecodeObject(*value, is_service ? k8s::Extent::kWhole : k8s::Extent::kHead);
    if (!object) return absl::OkStatus();
    const Node& metadata = (*object)["metadata"];
    const std::string& kind = (*object)["kind"].text;
    const std::string& name = metadata["name"].text;
    facts.rank = RankOfKind(kind);
    facts.is_claim = kind == "PersistentVolumeClaim";
    facts.exists =
        item.action == Action::kEqual || (!item.uid_now.empty() && item.uid_now == metadata["uid"].text);
    by_uid_[metadata["uid"].text] = i;
    for (const Node& owner : metadata["ownerReferences"].children) facts.owners.push_back(owner["uid"].text);
    if (kind == "Namespace") namespaces_[name] = i;
    if (kind == "Endpoints") endpoints_.push_back(i);
    if ((kind == "ServiceAccount" && name == "default") ||
        (kind == "ConfigMap" && name == "kube-root-ca.crt")) {
      facts.made_with = metadata["namespace"].text;
    }
    if (IsGenerated(*object)) LeaveOutGenerated(item);
    if (item.writes() && metadata["deletionTimestamp"].type == Node::Type::kText)
      item.action = Action::kWasBeingDeleted;
    if (!is_service || kind != "Service") return absl::OkStatus();
    if (!(*object)["spec"]["selector"].children.empty()) with_selector_.insert(item.key);
    return item.writes() ? CheckAddresses(*object, item) : absl::OkStatus();
  }

  // The API server has freed the addresses of a deleted Service, and may have given them to another one.
  absl::Status CheckAddresses(const Node& service, Item& item) {
    const std::string prefix = item.key.substr(0, item.key.find(kServices) + kServices.size());
    const auto [known, is_new] = holders_.try_emplace(prefix);
    std::multimap<std::string, std::string>& holders = known->second;
    if (is_new) {
      const absl::Status read = cluster_.Read(Selection::Prefix(prefix), 0, [&](const Change& now) {
        const std::optional<Node> other = k8s::DecodeObject(now.value, k8s::Extent::kWhole);
        for (const std::string& address : other ? AddressesOf(*other) : std::set<std::string>())
          holders.emplace(address, now.key);
      });
      if (!read.ok()) {
        return {read.code(), base::StrCat("cannot read ", prefix,
                                          " to check the addresses of Services: ", read.message())};
      }
    }
    for (const std::string& address : AddressesOf(service)) {
      for (auto [holder, end] = holders.equal_range(address); holder != end; ++holder) {
        if (holder->second == item.key) continue;
        item.action = Action::kAddressTaken;
        item.note = base::StrCat(Printable(holder->second), " has ", Printable(address));
      }
    }
    return absl::OkStatus();
  }

  // The items that must be written before this one.
  std::set<size_t> Predecessors(size_t i) const {
    std::set<size_t> before;
    for (const std::string& uid : facts_[i].owners) {
      if (const auto owner = by_uid_.find(uid); owner != by_uid_.end()) before.insert(owner->second);
    }
    if (const auto own = namespaces_.find(facts_[i].made_with); own != namespaces_.end())
      before.insert(own->second);
    return before;
  }

  // An owner outside the selection is taken to exist.
  bool HasLostItsOwners(size_t i) const {
    const std::vector<std::string>& owners = facts_[i].owners;
    return !owners.empty() && std::all_of(owners.begin(), owners.end(), [&](const std::string& uid) {
      const auto owner = by_uid_.find(uid);
      return owner != by_uid_.end() && !facts_[owner->second].exists && !plan_.items[owner->second].writes();
    });
  }

  bool HasOnlyUnknownOwners(size_t i) const {
    const std::vector<std::string>& owners = facts_[i].owners;
    return !owners.empty() && std::none_of(owners.begin(), owners.end(),
                                           [&](const std::string& uid) { return by_uid_.contains(uid); });
  }

  // Each object is followed by its dependents. Also leaves out those whose owners do not come back.
  std::vector<size_t> OrderByOwners() {
    std::vector<size_t> by_rank(facts_.size());
    std::iota(by_rank.begin(), by_rank.end(), size_t{0});
    std::stable_sort(by_rank.begin(), by_rank.end(),
                     [&](size_t a, size_t b) { return facts_[a].rank < facts_[b].rank; });
    std::vector<std::vector<size_t>> dependents(facts_.size());
    std::vector<size_t> awaited(facts_.size());
    for (const size_t i : by_rank) {
      const std::set<size_t> before = Predecessors(i);
      awaited[i] = before.size();
      for (const size_t owner : before) dependents[owner].push_back(i);
    }
    std::vector<size_t> order;
    std::vector<bool> is_placed(facts_.size());
    const auto place_family = [&](size_t root) {
      bool is_first = true;
      for (std::vector<size_t> pending = {root}; !pending.empty();) {
        const size_t i = pending.back();
        pending.pop_back();
        if (is_placed[i]) continue;
        is_placed[i] = true;
        order.push_back(i);
        Item& item = plan_.items[i];
        if (item.writes() && HasLostItsOwners(i)) item.action = Action::kOwnerGone;
        if (item.writes()) item.begins_family = std::exchange(is_first, false);
        for (auto next = dependents[i].rbegin(); next != dependents[i].rend(); ++next) {
          if (--awaited[*next] == 0) pending.push_back(*next);
        }
      }
    };
    for (const size_t i : by_rank) {
      if (awaited[i] == 0) place_family(i);
    }
    for (const size_t i : by_rank) place_family(i);  // objects that own each other
    return order;
  }

  void Warn() {
    size_t claims = 0, encrypted = 0, unchecked = 0, terminating = 0;
    for (size_t i = 0; i < facts_.size(); ++i) {
      const Item& item = plan_.items[i];
      if (item.action == Action::kDiffers && item.is_being_deleted) ++terminating;
      if (item.action != Action::kCreate) continue;
      if (HasOnlyUnknownOwners(i)) ++unchecked;
      if (facts_[i].is_claim) ++claims;
      if (facts_[i].rank >= Rank::kEncrypted && !HasPart(item.key, "/secrets/") &&
          !HasPart(item.key, "/configmaps/"))
        ++encrypted;
    }
    if (unchecked > 0) {
      plan_.warnings.push_back(base::StrCat("objects whose owners are not among these keys (", unchecked,
                                            ") are deleted again unless an owner still exists with its UID"));
    }
    if (terminating > 0) {
      plan_.warnings.push_back(base::StrCat("objects that are still being deleted (", terminating,
                                            ") are not brought back; --overwrite stops their deletion"));
    }
    if (claims > 0) {
      plan_.warnings.push_back(
          base::StrCat("PersistentVolumeClaims come back (", claims,
                       "), but not volumes that were deleted with them, nor their data"));
    }
    if (encrypted > 0) {
      plan_.warnings.push_back(
          base::StrCat("encrypted objects (", encrypted,
                       ") are written as they were: their owners and addresses cannot be checked"));
    }
  }

  const LiveCluster& cluster_;
  const PlanOptions& options_;
  Plan& plan_;
  std::vector<Facts> facts_;  // of each item
  // Places in the plan.
  std::map<std::string, size_t> by_uid_;
  std::map<std::string, size_t> namespaces_;
  std::vector<size_t> endpoints_;
  std::set<std::string> with_selector_;  // the keys of Services whose Endpoints a controller makes
  // By the prefix of their keys: the addresses in use, each with the key of its Service.
  std::map<std::string, std::multimap<std::string, std::string>> holders_;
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
  const std::optional<Node> object = k8s::DecodeObject(*value, k8s::Extent::kHead);
  if (object && !own->uid_now.empty() && own->uid_now != (*object)["metadata"]["uid"].text) {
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

absl::Status AdaptToKubernetes(const LiveCluster& cluster, const Selection& selection,
                               const PlanOptions& options, Plan& plan) {
  if (selection.is_namespace()) {
    if (absl::Status possible = CheckNamespace(selection, plan); !possible.ok()) return possible;
  }
  return KubernetesPlanner(cluster, options, plan).Run();
}

}  // namespace kvd::ctl::undo
