#include "undo/dependents.h"

#include "base/shell_word.h"
#include "base/strings.h"
#include "common/kubernetes/object.h"
#include "undo/object_rules.h"

namespace kvd::ctl::undo {
namespace {

// `owners`: keys below `root`.
absl::Status AddDependentsBelow(const std::string& root, std::vector<std::string> owners, LiveObjects& live,
                                SourceFlags& source, const PlanOptions& options, Plan& plan) {
  const SourceContext& context = source.context();
  Journal journal(context.scratch_dir);
  if (absl::Status read = source.ReadOther(Selection::Prefix(root), options.revision, journal); !read.ok())
    return read;
  const absl::StatusOr<State> state = journal.StateAt(options.revision);
  if (!state.ok()) return state.status();
  std::map<std::string, std::vector<std::string_view>> dependents;
  for (const auto& [key, put] : *state) {
    const absl::StatusOr<std::string> value = put.Value();
    if (!value.ok()) return value.status();
    const Node object = k8s::DecodeObject(*value, k8s::Extent::kHead).value_or(Node());
    const Place place = live.PlaceOf(key);
    if (IsGenerated(key, place, object)) continue;
    if (place.is_custom()) dependents[place.Definition()].push_back(key);
    for (const Node& reference : object["metadata"]["ownerReferences"].children) {
      for (const std::string& owner : live.OwnerKeys(place, reference)) {
        if (state->contains(owner)) dependents[owner].push_back(key);
      }
    }
  }

  std::set<std::string_view> seen;
  for (size_t i = 0; i < owners.size(); ++i) {
    for (const std::string_view dependent : dependents[owners[i]]) {
      if (!seen.insert(dependent).second) continue;
      const std::string& key = owners.emplace_back(dependent);
      const std::optional<mvccpb::KeyValue> now = live.Get(key);
      if (context.selection.Contains(key) || (now && !k8s::IsBeingDeleted(now->value()))) continue;
      const std::string space = live.PlaceOf(key).name_space;
      plan.items.emplace_back(Item{key, {}, Action::kDependent}).note = Printable(base::StrCat(
          "undo ", space.empty() ? base::ShellWord(key) : "--namespace " + base::ShellWord(space),
          " --to-revision ", options.revision,
          space.empty() || root == k8s::kDefaultRoot ? "" : " --etcd-prefix " + base::ShellWord(root)));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status AddDependents(SourceFlags& source, const PlanOptions& options, Plan& plan) {
  const SourceContext& context = source.context();
  const auto is_created = [](const Item& item) { return item.is_object && item.action == Action::kCreate; };
  if (context.selection.is_namespace() || std::ranges::none_of(plan.items, is_created))
    return absl::OkStatus();
  LiveObjects live(*context.cluster, context.selection, options.etcd_prefix);
  for (const Item& item : plan.items) live.NoteRoot(item.key);
  std::map<std::string, std::vector<std::string>> owners;  // by their root
  for (const Item& item : plan.items) {
    const Place place = live.PlaceOf(item.key);
    if (is_created(item) && place.resource.find('.') != std::string::npos)
      owners[place.root].push_back(item.key);
  }
  for (auto& [root, keys] : owners) {
    if (absl::Status added = AddDependentsBelow(root, std::move(keys), live, source, options, plan);
        !added.ok())
      return added;
  }
  return live.status();
}

}  // namespace kvd::ctl::undo
