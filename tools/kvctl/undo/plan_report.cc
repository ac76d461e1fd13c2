#include "undo/plan_report.h"

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "output/tree.h"

namespace kvd::ctl::undo {
namespace {

struct ActionText {
  Action action;
  std::string_view name;  // in JSON
  std::string_view heading;
  bool fails = false;
  bool can_be_forced = false;
};

constexpr ActionText kActionTexts[] = {
    {Action::kCreate, "create", "create"},
    {Action::kOverwrite, "overwrite", "overwrite"},
    {Action::kDelete, "delete", "delete"},
    {Action::kEqual, "equal", "keep, unchanged"},
    {Action::kDiffers, "differs", "keep, changed since (--overwrite resets them)"},
    {Action::kLeaseGone, "leaseGone", "leave out, their lease has gone (--without-lease writes them)"},
    {Action::kHeartbeat, "heartbeat",
     "keep, they say who leads or is alive now (--include-generated resets them)"},
    {Action::kGenerated, "generated",
     "leave out, made again by Kubernetes (--include-generated writes them)"},
    {Action::kWasBeingDeleted, "wasBeingDeleted", "leave out, already being deleted in that state"},
    {Action::kOwnerGone, "ownerGone", "leave out, their owners are left out or have been replaced"},
    {Action::kAddressTaken, "addressTaken", "cannot write, another Service has their address", true, true},
    {Action::kOwnerMissing, "ownerMissing",
     "leave out, Kubernetes would delete them; undo their owners first", true, true},
    {Action::kUndecodable, "undecodable",
     "leave out, a value that the API server cannot decode breaks each list of its resource", true, true},
    {Action::kReplaced, "replaced",
     "keep, a reset would delete the dependents of the new object, or release its volume", true, true},
    {Action::kUnmergeable, "unmergeable", "keep, only a reset with the old status is possible", true, true},
    {Action::kDependent, "dependent", "not among these keys, but deleted with them"},
    {Action::kDeletedAgain, "deletedAgain", "written, and deleted again", true},
    {Action::kChangedMeanwhile, "changedMeanwhile", "not written, changed after the plan was made", true},
    {Action::kTooLarge, "tooLarge",
     "not written, too large for a transaction, which needs more bytes than a put (raise --max-request-bytes "
     "of the members)",
     true},
};

void PrintGroup(const Plan& plan, const ActionText& text, size_t most, std::ostream& out) {
  const size_t count = CountItems(plan, text.action);
  if (count == 0) return;
  out << text.heading;
  if (text.can_be_forced) out << " (--force=" << text.name << " writes them)";
  out << ": " << count << "\n";
  if (text.action == Action::kEqual) return;
  size_t shown = 0;
  for (const Item& item : plan.items) {
    if (item.action != text.action ||
        (shown >= most && (item.note.empty() || (!item.is_object && !text.fails))))
      continue;
    ++shown;
    out << "  " << Printable(item.key) << (item.note.empty() ? "" : "  (" + item.note + ")") << "\n";
  }
  if (shown < count) out << "  and " << count - shown << " more, which --dry-run lists\n";
}

}  // namespace

size_t CountItems(const Plan& plan, Action action) {
  return static_cast<size_t>(std::count_if(plan.items.begin(), plan.items.end(),
                                           [&](const Item& item) { return item.action == action; }));
}

std::optional<Action> ForceableAction(std::string_view name) {
  for (const ActionText& text : kActionTexts) {
    if (text.can_be_forced && text.name == name) return text.action;
  }
  return std::nullopt;
}

size_t CountFailures(const Plan& plan) {
  size_t count = 0;
  for (const ActionText& text : kActionTexts) count += text.fails ? CountItems(plan, text.action) : 0;
  return count;
}

void PrintPlan(const Plan& plan, size_t most, std::ostream& out) {
  for (const ActionText& text : kActionTexts) PrintGroup(plan, text, most, out);
  if (plan.newer_keys > 0)
    out << "keep, not in that state: " << plan.newer_keys << " (--exact deletes them)\n";
}

void PrintOutcome(const Plan& plan, bool exact, std::ostream& out) {
  out << "created " << CountItems(plan, Action::kCreate) << ", overwritten "
      << CountItems(plan, Action::kOverwrite);
  if (exact) out << ", deleted " << CountItems(plan, Action::kDelete);
  if (const size_t lost = CountItems(plan, Action::kLeaseGone); lost > 0)
    out << ", left out because their lease has gone " << lost;
  out << "\n";
  for (const ActionText& text : kActionTexts) {
    if (text.fails) PrintGroup(plan, text, SIZE_MAX, out);
  }
}

void PrintPlanAsJson(const Plan& plan, std::ostream& out) {
  Node counts;
  for (const ActionText& text : kActionTexts) {
    counts.Add(Node::Number(text.name, static_cast<int64_t>(CountItems(plan, text.action))));
  }
  out << R"("counts":)" << ToJson(counts) << R"(,"newerKeys":)" << plan.newer_keys << R"(,"keys":[)";
  for (const Item& item : plan.items) {
    const auto* text = std::find_if(std::begin(kActionTexts), std::end(kActionTexts),
                                    [&](const ActionText& t) { return t.action == item.action; });
    Node entry = Node::Map("", {Node::Text("key", item.key), Node::Text("action", text->name)});
    if (!item.note.empty()) entry.Add(Node::Text("note", item.note));
    out << (&item == &plan.items.front() ? "" : ",") << ToJson(entry);
  }
  out << "]";
}

}  // namespace kvd::ctl::undo
