#include "undo/object_rules.h"

#include <algorithm>

#include "base/strings.h"
#include "common/kubernetes/encodings.h"
#include "common/kubernetes/lease_keys.h"
#include "common/kubernetes/object.h"

namespace kvd::ctl::undo {
namespace {

std::string NoteOfClaim(const Node& claim, const std::optional<Node>& volume) {
  const bool is_usable = volume && (*volume)["metadata"]["deletionTimestamp"].text.empty();
  const std::string holder = is_usable ? (*volume)["spec"]["claimRef"]["uid"].text : "";
  if (is_usable && (holder.empty() || holder == claim["metadata"]["uid"].text)) return "";
  return base::StrCat("it will be Lost: its volume ", Printable(claim["spec"]["volumeName"].text),
                      is_usable ? " has another claim" : " is deleted",
                      ". Create that volume from a snapshot, or delete the claim");
}

bool LacksVersion(const Node& definition, const std::string& api) {
  const std::vector<Node>& versions = definition["spec"]["versions"].children;
  return !versions.empty() && !api.empty() && std::ranges::none_of(versions, [&](const Node& version) {
    return api.ends_with("/" + version["name"].text);
  });
}

}  // namespace

Node DecodeOrEmpty(std::string_view value) {
  return k8s::DecodeObject(value, k8s::Extent::kWhole).value_or(Node());
}

bool IsRewrittenAllTheTime(std::string_view key, const Place& place) {
  return place.resource == "events" || k8s::IsLeaseKey(key, place.root);
}

// Pods of other controllers are brought back, because nothing says that these would make them again.
bool IsGenerated(std::string_view key, const Place& place, const Node& object) {
  static const std::set<std::string_view> kMakePods = {
      "apps/v1 DaemonSet", "apps/v1 ReplicaSet",      "apps/v1 StatefulSet", "batch/v1 Job",
      "v1 Node",           "v1 ReplicationController"};
  const std::string type = base::StrCat(object["apiVersion"].text, " ", object["kind"].text);
  if (IsRewrittenAllTheTime(key, place)) return true;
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

void CheckObject(const Place& place, std::string_view value, const Node& object, LiveObjects& live,
                 const PlanOptions& options,
                 absl::FunctionRef<std::optional<Node>(const std::string&)> after_plan, Item& item) {
  const bool is_unreadable = object.children.empty();
  const Node& spec = object["spec"];
  if (place.resource == "services/specs") {
    const bool has_port = std::ranges::any_of(
        spec["ports"].children, [](const Node& port) { return !port["nodePort"].text.empty(); });
    if (has_port || is_unreadable)
      item.note =
          "the API server reserves its node ports only within 3 minutes; create no Service until then";
    LeaveOut(options, Action::kAddressTaken, live.WhyAddressTaken(item.key, value, options.revision), item);
  }
  if (place.resource == "persistentvolumeclaims" && !spec["volumeName"].text.empty())
    item.note = NoteOfClaim(
        object, after_plan(base::StrCat(place.root, "persistentvolumes/", spec["volumeName"].text)));
  if (place.resource == "persistentvolumes" && spec["persistentVolumeReclaimPolicy"].text == "Delete" &&
      !spec["claimRef"]["uid"].text.empty()) {
    const Node& claim = spec["claimRef"];
    const std::string key =
        base::StrCat(place.root, "persistentvolumeclaims/", claim["namespace"].text, "/", claim["name"].text);
    const std::optional<Node> holder = after_plan(key);
    if (!holder || (!holder->children.empty() && (*holder)["metadata"]["uid"] != claim["uid"]))
      LeaveOut(options, Action::kOwnerMissing,
               base::StrCat("without ", Printable(key), ", its policy Delete would erase its data"), item);
  }
  if (place.resource == "jobs" && item.action == Action::kCreate && !object["status"]["active"].text.empty())
    item.note = "it was running in that state, and runs again";
  if (place.is_custom()) {
    const std::optional<Node> definition = after_plan(place.Definition());
    if (!definition)
      item.note =
          base::StrCat("the API server shows it only after an undo of ", Printable(place.Definition()));
    if (definition && LacksVersion(*definition, object["apiVersion"].text))
      LeaveOut(options, Action::kUndecodable,
               "its definition no longer has " + Printable(object["apiVersion"].text), item);
  }
  CheckDecodable(place, value, object, live, options, item);
}

void CheckDecodable(const Place& place, std::string_view value, const Node& object, LiveObjects& live,
                    const PlanOptions& options, Item& item) {
  LeaveOut(options, Action::kUndecodable,
           object.children.empty() && value.starts_with(k8s::kProtobufMagic)
               ? "it is damaged"
               : live.WhyUndecodable(place, value),
           item);
}

}  // namespace kvd::ctl::undo
