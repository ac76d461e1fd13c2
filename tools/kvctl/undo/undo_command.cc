// undo: brings chosen keys back into the running cluster.
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/time/clock.h"
#include "base/shell_word.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "command.h"
#include "output/tree.h"
#include "progress.h"
#include "server/recovery/replay/point_in_time.h"
#include "undo/deletion.h"
#include "undo/dependents.h"
#include "undo/exact_plan.h"
#include "undo/plan.h"
#include "undo/plan_report.h"
#include "undo/plan_writer.h"
#include "undo/settle.h"
#include "undo/source_flags.h"
#include "undo/volume_guard.h"
#include "undo/way_back.h"

namespace kvd::ctl {
namespace undo {
namespace {

constexpr size_t kShownKeys = 20;  // of each action, before the question
constexpr absl::Duration kProgressLineEvery = absl::Seconds(2);

constexpr char kRestartStep[] = "Restart kube-controller-manager on each node of this control plane";

std::string KeysText(size_t count) {
  return base::StrCat(count, count == 1 ? " key" : " keys");
}

// "3, such as a, b, c".
std::string CountAndExamples(const std::vector<std::string>& keys) {
  std::string text = base::StrCat(keys.size(), ", such as ");
  for (size_t i = 0; i < keys.size() && i < kShownKeys; ++i)
    base::StrAppend(&text, i > 0 ? ", " : "", Printable(keys[i]));
  return text;
}

class UndoCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.String("prefix", &prefix_, "the keys with this prefix");
    source_.Define(flags);
    flags.Int64("to-revision", &to_revision_, "the state after this revision");
    flags.String("to-time", &to_time_,
                 "the state at this point in time, such as 2026-12-17T04:00Z; needs an archive");
    flags.Bool("before-delete", &before_delete_, "the state before the last deletion of these keys");
    flags.Bool("overwrite", &options_.overwrite, "also reset keys that exist and have changed since");
    flags.Bool("exact", &options_.exact,
               "make the prefix equal to that state: reset changed keys, and delete those created since");
    flags.Bool("without-lease", &options_.without_lease,
               "write keys whose lease has gone without one; they never expire");
    flags.Bool("include-generated", &options_.include_generated,
               "also write the pods, endpoints, events and Leases that Kubernetes makes by itself");
    flags.StringList("force", &forced_,
                     "write the Kubernetes objects that the plan leaves out for these reasons: undecodable, "
                     "addressTaken, ownerMissing, replaced, unmergeable");
    flags.Bool("controllers-restarted", &restarted_,
               "kube-controller-manager has been restarted since the deletion");
    flags.Bool("controllers-stopped", &options_.controllers_stopped,
               "no kube-controller-manager runs until the undo is complete");
    flags.Duration("settle", &settle_,
                   "watch written Kubernetes objects until none has changed for this time");
    flags.Bool("dry-run", &dry_run_, "show the plan with all its keys, and change nothing");
    flags.Bool("yes", &yes_, "do not ask before writing");
  }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (Exit wrong = CheckFlags(session.options().write_out, args); !wrong.ok()) return wrong;
    std::optional<Selection> keys;
    if (!source_.has_namespace()) keys = args.empty() ? Selection::Prefix(prefix_) : Selection::Key(args[0]);
    source_.set_needs_times(point_.time.has_value());
    if (Exit opened = source_.Open(session, keys, SourceFlags::Need::kCluster); !opened.ok()) return opened;
    if (!before_delete_ && !point_.revision && !point_.time && !source_.source().is_backup_file()) {
      return Fail(kExitBadArgs, "choose the state with --before-delete, --to-revision or --to-time");
    }
    Ancestry past;
    if (absl::Status found = FindPast(past); !found.ok()) return ExitOf(found);
    const SourceContext& context = source_.context();
    options_.revision = past.revision;
    options_.etcd_prefix = context.selection.is_namespace() ? context.selection.key() : source_.etcd_prefix();
    absl::StatusOr<Plan> plan =
        MakePlan(*context.cluster, context.selection, std::move(past.state), options_);
    if (!plan.ok()) return ExitOf(plan.status());
    plan->warnings.insert(plan->warnings.begin(), past.warnings.begin(), past.warnings.end());

    AddAdvice(*plan);
    const bool as_json = session.options().write_out == "json";
    if (!as_json) Show(past, *plan, session.out());
    if (as_json && options_.exact && !dry_run_) Show(past, *plan, session.err());
    for (const std::string& warning : plan->warnings) session.err() << "Warning: " << warning << "\n";
    if (!dry_run_) {
      if (Exit written = AskAndWrite(session, past.revision, *plan); !written.ok()) return written;
      const absl::Time settled = base::SteadyNow() + settle_;
      if (const absl::Status seen = AwaitControllers(*context.cluster, context.selection, settle_, *plan);
          !seen.ok())
        return Fail(kExitError, base::StrCat("the keys are written, but it is not known whether they stay: ",
                                             seen.message()));
      if (Exit unknown = FinishExactly(session, settled, *plan); !unknown.ok()) return unknown;
    }
    if (as_json) {
      ShowAsJson(past, *plan, session.out());
    } else if (dry_run_) {
      session.out() << "nothing was written (--dry-run)\n";
    } else {
      PrintOutcome(*plan, options_.exact, session.out());
      ShowEquality(past.revision, *plan, session.out());
    }
    return dry_run_ ? Success() : ExitAfterWrites(past.revision, *plan);
  }

 private:
  Exit ExitAfterWrites(int64_t revision, const Plan& plan) const {
    if (const size_t gone = CountItems(plan, Action::kDeletedAgain); gone > 0) {
      return Fail(
          kExitError,
          base::StrCat(
              "objects that were deleted again: ", gone, ". ",
              restarted_
                  ? "A controller does not want them: their owner or namespace is being deleted, or an "
                    "operator or a GitOps tool prunes them. Stop that"
                  : base::StrCat(
                        "The usual cause is that the garbage collector remembers their owners as deleted. ",
                        kRestartStep),
              ". When they have gone, run the command with --to-revision ", revision,
              " --controllers-restarted"));
    }
    if (!disturbed_.others.empty()) {
      return Fail(kExitError, base::StrCat("keys that other clients have changed since the plan was made: ",
                                           CountAndExamples(disturbed_.others),
                                           ". Stop these clients, and run the command again"));
    }
    const size_t failures = CountFailures(plan);
    return failures == 0 ? Success()
                         : Fail(kExitError, base::StrCat("keys that were not brought back: ", failures));
  }

  Exit CheckExactFlags() const {
    if (!options_.exact) return Success();
    if (!flags_->Changed("prefix")) return Fail(kExitBadArgs, "--exact needs --prefix");
    // A second run would take the deletions of the first one for the mistake.
    if (before_delete_) {
      return Fail(kExitBadArgs,
                  "--exact needs --to-revision or --to-time. --before-delete --dry-run shows the revision");
    }
    const absl::Status valid = CheckExactPrefix(prefix_);
    return valid.ok() ? Success() : Fail(kExitBadArgs, std::string(valid.message()));
  }

  Exit CheckFlags(const std::string& format, const std::vector<std::string>& args) {
    if (!args.empty() && flags_->Changed("prefix")) {
      return Fail(
          kExitBadArgs,
          base::StrCat("choose the keys with KEY or with --prefix. Unlike in get and del, the prefix follows "
                       "the flag: --prefix ",
                       Printable(base::ShellWord(args[0]))));
    }
    if (args.size() + flags_->Changed("prefix") + source_.has_namespace() != 1) {
      return Fail(kExitBadArgs, "choose the keys with one of KEY, --prefix and --namespace");
    }
    if (!args.empty() && args[0].empty()) return Fail(kExitBadArgs, "the key is empty");
    if (before_delete_ + flags_->Changed("to-revision") + flags_->Changed("to-time") > 1) {
      return Fail(kExitBadArgs, "--before-delete, --to-revision and --to-time exclude each other");
    }
    if (flags_->Changed("to-revision")) {
      if (to_revision_ < 1) return Fail(kExitBadArgs, "--to-revision must be at least 1");
      point_.revision = to_revision_;
    }
    if (flags_->Changed("to-time")) {
      const absl::StatusOr<WallTime> time = server::ParsePointInTime(to_time_);
      if (!time.ok()) return Fail(kExitBadArgs, std::string(time.status().message()));
      point_.time = *time;
    }
    for (const std::string& name : forced_) {
      const std::optional<Action> action = ForceableAction(name);
      if (!action)
        return Fail(kExitBadArgs, "--force takes the reasons that a plan names, not " + Printable(name));
      options_.forced.insert(*action);
    }
    restarted_ |= options_.controllers_stopped;
    if (settle_ < absl::ZeroDuration()) return Fail(kExitBadArgs, "--settle must not be negative");
    if (format != "simple" && format != "json") {
      return Fail(kExitBadFeature, base::StrCat("undo has no output format \"", format, "\""));
    }
    if (format == "json" && !yes_ && !dry_run_) return Fail(kExitBadArgs, "-w json needs --yes or --dry-run");
    return CheckExactFlags();
  }

  absl::Status FindPast(Ancestry& past) const {
    const SourceContext& context = source_.context();
    if (before_delete_)
      return FindStateBeforeDeletion(context, source_.source(), options_.without_lease, past);
    Journal& journal = past.journals.emplace_back(context.scratch_dir);
    if (absl::Status read = source_.source().ReadState(point_, journal); !read.ok()) return read;
    absl::StatusOr<State> state = journal.StateAt(journal.last());
    if (!state.ok()) return state.status();
    if (state->empty()) {
      return absl::NotFoundError(base::StrCat("there is nothing for ", context.selection.description(),
                                              " at revision ", journal.last()));
    }
    past.state = *std::move(state);
    past.revision = journal.last();
    if (point_.time) past.reason = base::StrCat("at ", server::archive::ShownTime(*point_.time));
    return absl::OkStatus();
  }

  Exit GuardVolumes(const Plan& plan) const {
    const SourceContext& context = source_.context();
    const absl::Status safe = CheckVolumes(*context.cluster, context.selection, options_, plan);
    if (safe.ok()) return Success();
    return Fail(kExitError, base::StrCat(dry_run_ ? "" : "nothing was written: ", safe.message()));
  }

  void AddAdvice(Plan& plan) {
    // The search reads the source a second time, and a whole control plane has no dependents outside.
    if (const absl::Status added = options_.exact ? absl::OkStatus() : AddDependents(source_, options_, plan);
        !added.ok())
      plan.warnings.push_back(
          base::StrCat("the dependents of these objects are not listed: ", added.message()));
    const Selection& selection = source_.context().selection;
    if (before_delete_ && selection.is_namespace() && plan.items.front().action == Action::kEqual)
      plan.warnings.emplace_back(
          "this deletion has been undone before. For a later loss, take --to-revision from `kvctl history "
          "--kind delete`");
    if (const Exit unsafe = dry_run_ ? GuardVolumes(plan) : Success(); !unsafe.ok())
      plan.warnings.push_back(unsafe.message);
    if (plan.collectable > 0 && !restarted_) {
      plan.warnings.push_back(base::StrCat("the garbage collector remembers deleted owners, and may delete ",
                                           plan.collectable, " of these objects again. ", kRestartStep,
                                           ", before they are written"));
    }
  }

  void Show(const Ancestry& past, const Plan& plan, std::ostream& out) const {
    out << "keys:  " << source_.context().selection.description()
        << "\nfrom:  " << source_.source().description() << "\nstate: revision " << past.revision
        << (past.reason.empty() ? "" : ", ") << past.reason << "\n\n";
    PrintPlan(plan, dry_run_ ? SIZE_MAX : kShownKeys, out);
    out << std::endl;
  }

  void ShowAsJson(const Ancestry& past, const Plan& plan, std::ostream& out) const {
    Node warnings = Node::List("");
    for (const std::string& warning : plan.warnings) warnings.Add(Node::Text("", warning));
    out << R"({"revision":)" << past.revision << R"(,"dryRun":)" << (dry_run_ ? "true" : "false")
        << R"(,"warnings":)" << ToJson(warnings) << ",";
    if (revision_before_ > 0) out << R"("revisionBefore":)" << revision_before_ << ",";
    PrintPlanAsJson(plan, out);
    out << "}\n";
  }

  Exit Ask(Session& session, size_t keys, size_t deletions) const {
    if (yes_) return Success();
    session.out() << "Write " << KeysText(keys - deletions)
                  << (deletions > 0 ? ", and delete " + KeysText(deletions) : "") << "? [yes/no] "
                  << std::flush;
    std::string answer;
    base::ReadLine(session.in(), answer);
    absl::StripAsciiWhitespace(&answer);
    if (answer == "yes" || answer == "y") return Success();
    return Fail(kExitError, "nothing was written: the answer was not \"yes\". Scripts use --yes");
  }

  // The question may have been open for a long time. The keys that are written have their compares.
  Exit Recheck(Session& session, Plan& plan) const {
    if (yes_) return Success();
    const SourceContext& context = source_.context();
    std::vector<const Item*> equal;
    for (const Item& item : plan.items) {
      if (item.action == Action::kEqual) equal.push_back(&item);
    }
    const absl::Status read = RecheckKeptKeys(*context.cluster, context.selection, options_, plan);
    if (!read.ok()) return Fail(kExitError, base::StrCat("nothing was written: ", read.message()));
    std::erase_if(equal, [](const Item* item) { return item->action != Action::kDiffers; });
    if (!equal.empty()) {
      session.err() << "Warning: keys that changed after the plan was made, and stay so: " << equal.size()
                    << ", such as " << Printable(equal.front()->key) << "\n";
    }
    return Success();
  }

  // Before the first write, so that it is also known after an interruption. An empty prefix is no state to go back to.
  Exit ShowWayBack(Session& session, const Plan& plan) {
    if (plan.keys_now == 0) return Success();
    const SourceContext& context = source_.context();
    const absl::StatusOr<LiveCluster> now = LiveCluster::Ask(context.cluster->client(), context.selection);
    if (!now.ok()) return Fail(kExitError, base::StrCat("nothing was written: ", now.status().message()));
    revision_before_ = now->revision();
    (session.options().write_out == "json" ? session.err() : session.out())
        << "to take this back: " << WayBack(*flags_, session.options(), prefix_, revision_before_)
        << std::endl;
    return Success();
  }

  Exit FinishExactly(Session& session, absl::Time settled, Plan& plan) {
    if (!options_.exact) return Success();
    const SourceContext& context = source_.context();
    const absl::Status deleted = DeleteOrphans(*context.cluster, context.selection, options_, settled, plan);
    absl::StatusOr<Disturbed> found =
        deleted.ok() ? FindDisturbed(*context.cluster, context.selection, options_, plan) : deleted;
    if (!found.ok()) {
      return Fail(kExitError, base::StrCat("the keys are written, but they could not be compared: ",
                                           found.status().message()));
    }
    disturbed_ = *std::move(found);
    if (disturbed_.objects.empty()) return Success();
    plan.warnings.push_back("objects that Kubernetes or its clients have changed since the plan was made: " +
                            CountAndExamples(disturbed_.objects));
    session.err() << "Warning: " << plan.warnings.back() << "\n";
    return Success();
  }

  void ShowEquality(int64_t revision, const Plan& plan, std::ostream& out) const {
    if (!options_.exact || CountFailures(plan) > 0 || !disturbed_.objects.empty() ||
        !disturbed_.others.empty())
      return;
    const size_t keys = CountItems(plan, Action::kCreate) + CountItems(plan, Action::kOverwrite) +
                        CountItems(plan, Action::kEqual);
    out << "compared: " << source_.context().selection.description() << " has " << KeysText(keys)
        << ", as at revision " << revision << "\n";
  }

  Exit AskAndWrite(Session& session, int64_t revision, Plan& plan) {
    size_t keys = 0;
    uint64_t bytes = 0;
    for (const Item& item : plan.items) {
      keys += item.changes() ? 1 : 0;
      bytes += item.changes() ? item.put.size : 0;
    }
    if (keys == 0) return Success();
    const LiveCluster& cluster = *source_.context().cluster;
    const absl::Status allowed = options_.exact ? CheckPermissions(cluster, source_.context().selection)
                                                : CheckPermissions(cluster, plan);
    if (!allowed.ok()) return ExitOf(allowed);
    if (Exit unsafe = GuardVolumes(plan); !unsafe.ok()) return unsafe;
    if (!plan.collectable_claim.empty() && !restarted_) {
      return Fail(
          kExitError,
          base::StrCat(
              "nothing was written: the garbage collector could delete the claim ",
              Printable(plan.collectable_claim),
              ", and with it its volume. Restart kube-controller-manager, and add --controllers-restarted"));
    }
    if (Exit refused = Ask(session, keys, CountItems(plan, Action::kDelete)); !refused.ok()) return refused;
    // The first volume may have come while the question was open.
    if (Exit unsafe = yes_ ? Success() : GuardVolumes(plan); !unsafe.ok()) return unsafe;
    if (Exit failed = options_.exact ? ShowWayBack(session, plan) : Recheck(session, plan); !failed.ok())
      return failed;
    Progress progress(session.terminal(), "writing", bytes);
    size_t done = 0;
    absl::Time shown = base::SteadyNow();
    const absl::Status written = WritePlan(cluster, options_, plan, [&](size_t more_keys, size_t more_bytes) {
      done += more_keys;
      progress.Advance(more_bytes);
      if (session.terminal() != nullptr || base::SteadyNow() - shown < kProgressLineEvery) return;
      shown = base::SteadyNow();
      session.err() << "writing: " << done << " of " << keys << " keys" << std::endl;
    });
    if (written.ok()) return Success();
    return Fail(kExitError,
                base::StrCat(written.message(), "\nStopped after ", done, " of ", keys,
                             " keys; the last transaction may have written more. To write the "
                             "others, run the command again with --to-revision ",
                             revision,
                             revision_before_ > 0 ? ". Keep the line \"to take this back\" of the first run: "
                                                    "that of a later run leads to the half-written state"
                                                  : ""));
  }

  const FlagSet* flags_ = nullptr;
  SourceFlags source_;
  PlanOptions options_;
  std::string prefix_, to_time_;
  int64_t to_revision_ = 0;
  Point point_;
  bool before_delete_ = false;
  bool dry_run_ = false;
  bool yes_ = false;
  bool restarted_ = false;
  std::vector<std::string> forced_;
  absl::Duration settle_ = absl::Seconds(5);
  int64_t revision_before_ = 0;  // of the cluster, before the first write of --exact; 0: none
  Disturbed disturbed_;
};

}  // namespace
}  // namespace undo

std::vector<CommandEntry> UndoCommands() {
  return {{"undo", "[KEY]",
           "bring deleted or changed keys back, from old revisions, an archive or a backup file",
           [] { return std::make_unique<undo::UndoCommand>(); }}};
}

}  // namespace kvd::ctl
