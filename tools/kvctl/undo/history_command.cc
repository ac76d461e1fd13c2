// history: the changes of chosen keys.
#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/strings.h"
#include "command.h"
#include "common/kubernetes/object.h"
#include "go_format.h"
#include "kubernetes/managers.h"
#include "kubernetes/roots.h"
#include "output/tree.h"
#include "undo/change_filter.h"
#include "undo/change_summary.h"
#include "undo/line_diff.h"
#include "undo/live_objects.h"
#include "undo/source_flags.h"

namespace kvd::ctl {
namespace undo {
namespace {

struct HistoryOptions {
  std::string format;
  ChangeFilter filter;
  k8s::Roots roots;
  bool notes_roots = false;  // the keys of the source add to them
  bool summary = false;
  uint64_t most = 10;
  bool diff = false;
  bool show_secrets = false;
  bool has_times = false;  // the source records times and users
};

// A value in a few words.
std::string Summary(std::string_view value, const Node& shown, const std::string& managers) {
  constexpr size_t kShownBytes = 40;
  if (shown.name == "object") {
    return base::StrCat(Printable(shown["kind"].text), k8s::IsBeingDeleted(value) ? ", being deleted" : "",
                        managers.empty() ? "" : ", by ", Printable(managers));
  }
  if (shown.type != Node::Type::kText) return shown.name == "encrypted" ? "encrypted" : "hidden";
  if (value.size() <= kShownBytes) return Quote(value);
  return base::StrCat(Quote(value.substr(0, kShownBytes)), "... (", HumanBytes(value.size()), ")");
}

class ChangePrinter {
 public:
  ChangePrinter(HistoryOptions options, std::ostream& out) : options_(std::move(options)), out_(out) {}

  absl::Status NoteRoots(const Journal& journal) {
    if (!options_.notes_roots) return absl::OkStatus();
    return journal.Scan(0, journal.last(), [this](const Change& change, const StoredPut&) {
      options_.roots.Note(change.key);
      return absl::OkStatus();
    });
  }

  // `before`: the value that the change replaces; nothing if there is none, or if it is not known.
  void Print(const Change& change, const std::optional<ChangeTime>& time,
             const std::optional<std::string>& before) {
    const std::string_view root = options_.roots.Of(change.key);
    const std::string_view otherwise = options_.roots.all().empty() ? k8s::kDefaultRoot : k8s::kNoRoot;
    if (!options_.filter.Passes(root.empty() ? otherwise : root, change, time)) return;
    const std::set<std::string> managers = k8s::ManagersOf(change.value, before);
    if (options_.summary) {
      summary_.Add(change, time, absl::StrJoin(managers, " or "), root);
      ++printed_;
      return;
    }
    Node shown = k8s::ShownValue(change.value, options_.show_secrets);
    std::vector<std::string> diff;
    if (options_.diff) {
      diff = DiffLines(
          before ? LinesOfValue(k8s::ShownValue(*before, options_.show_secrets)) : std::vector<TextLine>(),
          change.deletes() ? std::vector<TextLine>() : LinesOfValue(shown));
      if (diff.empty() && before && !change.deletes() && *before != change.value) {
        diff.emplace_back("! the bytes differ in what is not shown, such as managedFields or the formatting");
      }
    }
    if (options_.format == "simple") {
      PrintLine(change, time, shown, absl::StrJoin(managers, " or "));
      for (const std::string& line : diff) out_ << "    " << line << "\n";
    } else {
      PrintEntry(change, time, std::move(shown), managers, diff);
    }
    ++printed_;
  }

  void Finish() {
    if (options_.summary) {
      const Node tree = summary_.Tree(options_.most);
      out_ << (options_.format == "simple" ? summary_.Text(options_.most)
               : options_.format == "yaml" ? ToYaml(tree)
                                           : ToJson(tree) + "\n");
      return;
    }
    if (options_.format == "simple") return;
    if (printed_ == 0) out_ << "[";
    if (printed_ == 0 || options_.format == "json") out_ << "]\n";
  }

  size_t printed() const { return printed_; }

 private:
  void PrintLine(const Change& change, const std::optional<ChangeTime>& time, const Node& shown,
                 const std::string& managers) {
    const auto print = [&](const std::string& revision, std::string_view kind, const std::string& when,
                           const std::string& user, const std::string& rest) {
      out_ << absl::StrFormat("%10s  %-6s  ", revision, std::string(kind));
      if (options_.has_times) out_ << absl::StrFormat("%-25s  %-8s  ", when, user);
      out_ << rest << "\n";
    };
    if (printed_ == 0) print("REVISION", "KIND", "TIME", "USER", "KEY");
    print(base::StrCat(change.revision), KindOf(change),
          time ? base::StrCat(time->is_exact ? "" : "<", server::archive::ShownTime(time->time)) : "-",
          change.user.empty() ? "-" : Printable(change.user),
          base::StrCat(Printable(change.key),
                       change.deletes() ? "" : "  " + Summary(change.value, shown, managers)));
  }

  void PrintEntry(const Change& change, const std::optional<ChangeTime>& time, Node shown,
                  const std::set<std::string>& managers, const std::vector<std::string>& diff) {
    Node list = Node::List("");
    Node& entry =
        list.Add(Node::Map("", {Node::Number("revision", change.revision), Node::Text("kind", KindOf(change)),
                                Node::Text("key", change.key)}));
    if (time)
      entry.Add(Node::Text(time->is_exact ? "time" : "before", server::archive::ShownTime(time->time)));
    if (!change.user.empty()) entry.Add(Node::Text("user", change.user));
    if (!managers.empty()) entry.Add(TextsNode("managers", {managers.begin(), managers.end()}));
    if (change.lease != 0) entry.Add(Node::Text("lease", Hex(static_cast<uint64_t>(change.lease))));
    if (options_.diff) {
      Node& lines = entry.Add(Node::List("diff"));
      for (const std::string& line : diff) lines.Add(Node::Text("", line));
    } else if (!change.deletes()) {
      entry.Add(std::move(shown));
    }
    out_ << (options_.format == "yaml" ? ToYaml(list) : (printed_ == 0 ? "[" : ",\n") + ToJson(entry));
  }

  HistoryOptions options_;
  std::ostream& out_;
  ChangeSummary summary_;
  size_t printed_ = 0;
};

// Prints the parts of a source one after the other. It needs only one journal at a time.
class HistoryWalk {
 public:
  // `from`: the first revision to print. `with_last_puts`: also what a compaction has left of earlier revisions.
  HistoryWalk(int64_t from, bool with_last_puts, ChangePrinter& printer)
      : from_(from), with_last_puts_(with_last_puts), printer_(printer) {}

  int64_t reached() const { return reached_; }

  absl::Status Print(const Journal& journal) {
    const int64_t known = std::max({reached_, journal.first(), from_ - 1});
    absl::StatusOr<State> state = journal.StateAt(known);
    if (!state.ok()) return state.status();
    absl::Status printed = printer_.NoteRoots(journal);
    if (printed.ok() && with_last_puts_) printed = PrintLastPuts(journal, *state);
    if (!printed.ok()) return printed;
    reached_ = std::max(reached_, journal.last());
    return journal.Scan(known, journal.last(),
                        [&](const Change& change, const StoredPut& put) -> absl::Status {
                          std::optional<std::string> before;
                          const auto [entry, is_new] = state->try_emplace(std::string(change.key), put);
                          if (!is_new) {
                            absl::StatusOr<std::string> value = std::exchange(entry->second, put).Value();
                            if (!value.ok()) return value.status();
                            before = *std::move(value);
                          }
                          if (change.deletes()) state->erase(entry);
                          printer_.Print(change, journal.TimeOf(change.revision), before);
                          return absl::OkStatus();
                        });
  }

 private:
  // A compaction keeps the last put of each key.
  absl::Status PrintLastPuts(const Journal& journal, const State& state) {
    std::vector<const State::value_type*> puts;
    for (const State::value_type& entry : state) {
      if (entry.second.revision > reached_ && entry.second.revision >= from_) puts.push_back(&entry);
    }
    std::stable_sort(puts.begin(), puts.end(),
                     [](const auto* a, const auto* b) { return a->second.revision < b->second.revision; });
    for (const State::value_type* entry : puts) {
      const StoredPut& put = entry->second;
      const absl::StatusOr<std::string> value = put.Value();
      if (!value.ok()) return value.status();
      printer_.Print({entry->first, *value, put.revision, put.version, put.create_revision, put.lease},
                     journal.TimeOf(put.revision), std::nullopt);
    }
    return absl::OkStatus();
  }

  const int64_t from_;
  const bool with_last_puts_;
  ChangePrinter& printer_;
  int64_t reached_ = 0;
};

class HistoryCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.Bool("prefix", &prefix_, "all keys with the prefix KEY");
    source_.Define(flags);
    flags.Int64("rev", &from_, "begin at this revision");
    options_.filter.Define(flags);
    flags.Bool("diff", &options_.diff, "show the differences between the versions");
    flags.Bool("show-secrets", &options_.show_secrets, "show the values of Kubernetes Secrets");
    flags.Bool("summary", &options_.summary,
               "sum the changes by user, field manager and prefix; of all keys if none are chosen");
    flags.Uint64("most", &options_.most, "number of entries in each list of --summary");
  }
  bool prints_yaml() const override { return true; }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    const size_t choices = args.size() + source_.has_namespace();
    if (choices > 1 || (choices == 0 && !options_.summary) || (prefix_ && args.empty())) {
      return Fail(kExitBadArgs, "choose the keys with one of KEY, --prefix KEY and --namespace");
    }
    if (!args.empty() && args[0].empty() && !prefix_) return Fail(kExitBadArgs, "the key is empty");
    if (from_ < 0) return Fail(kExitBadArgs, "--rev must not be negative");
    options_.format = session.options().write_out;
    if (options_.format != "simple" && options_.format != "json" && options_.format != "yaml") {
      return Fail(kExitBadFeature, base::StrCat("history has no output format \"", options_.format, "\""));
    }
    if (const absl::Status parsed = options_.filter.Parse(); !parsed.ok())
      return Fail(kExitBadArgs, std::string(parsed.message()));
    if (Exit wrong = options_.summary
                         ? session.output().RefuseFlags({"diff", "show-secrets"}, "with --summary")
                         : session.output().RefuseFlags({"most"}, "without --summary");
        !wrong.ok())
      return wrong;
    if (!options_.filter.is_set() && !options_.summary && !source_.has_namespace()) {
      if (Exit wrong = session.output().RefuseFlags({"etcd-prefix"}, "without --namespace or --kind");
          !wrong.ok())
        return wrong;
    }
    std::optional<Selection> keys;
    if (!args.empty()) keys = prefix_ ? Selection::Prefix(args[0]) : Selection::Key(args[0]);
    if (choices == 0) keys = Selection::Prefix("");
    source_.set_needs_times(options_.filter.needs_times());
    if (Exit opened = source_.Open(session, keys, SourceFlags::Need::kSourceOnly, from_ - 1); !opened.ok())
      return opened;
    options_.has_times = source_.has_from() && !source_.source().is_backup_file();
    if (options_.filter.needs_times() && !options_.has_times)
      return Fail(kExitBadArgs, "only an archive has times: add --from ARCHIVE, or use --rev");
    if (options_.summary || options_.filter.needs_roots()) {
      options_.roots = FindRoots();
      options_.notes_roots = source_.etcd_prefix().empty();
    }
    if (!options_.roots.status().ok()) return ExitOf(StatusOfSearch(options_.roots));
    ChangePrinter printer(options_, session.out());
    const absl::Status printed = PrintAll(printer, session);
    if (printed.ok() || printer.printed() > 0) printer.Finish();
    if (printed.ok() && printer.printed() == 0) {
      session.err() << source_.source().description()
                    << (options_.filter.is_set() ? " has no such change of " : " has no change of ")
                    << source_.context().selection.description()
                    << (from_ > 0 ? base::StrCat(" from revision ", from_, " on") : "") << "\n";
    }
    return ExitOf(printed);
  }

 private:
  k8s::Roots FindRoots() const {
    const SourceContext& context = source_.context();
    if (context.selection.is_namespace()) return k8s::Roots(context.selection.key());
    if (!context.cluster) return k8s::Roots(source_.etcd_prefix());
    return k8s::Roots::Find(context.cluster->client(), source_.etcd_prefix(), context.selection.key());
  }

  absl::Status PrintAll(ChangePrinter& printer, Session& session) const {
    Source& source = source_.source();
    const absl::StatusOr<std::vector<int64_t>> parts = source.FindParts();
    if (!parts.ok()) return parts.status();
    // Sums with the last puts would favour those who write each key once.
    HistoryWalk walk(from_, !options_.summary, printer);
    Journal journal(source_.context().scratch_dir);
    std::string gaps;
    for (size_t part = 0; part < parts->size(); ++part) {
      if (part + 1 < parts->size() && (*parts)[part + 1] < from_) continue;
      if (absl::Status read = source.ReadPart(part, journal); !read.ok()) return read;
      if (journal.first() > std::max<int64_t>({walk.reached(), from_ - 1, 1})) {
        if (walk.reached() > 0) {
          base::StrAppend(&gaps, gaps.empty() ? "" : ", ", walk.reached() + 1, " to ", journal.first());
        } else {
          session.err() << "Warning: up to revision " << journal.first() << ", " << source.description()
                        << " has only the last put of each key that existed then"
                        << (options_.summary ? ", which the sums leave out" : "")
                        << (source_.has_from() ? "" : "; --from ARCHIVE also reads the compacted revisions")
                        << "\n";
        }
      }
      if (absl::Status printed = walk.Print(journal); !printed.ok()) return printed;
      session.out() << std::flush;
    }
    const std::optional<LiveCluster>& cluster = source_.context().cluster;
    if (source.is_backup_file() && cluster && journal.last() < cluster->revision()) {
      session.err() << "Warning: " << source.description() << " ends at revision " << journal.last()
                    << "; later changes are not shown\n";
    }
    std::string missing =
        gaps.empty() ? "" : base::StrCat(source.description(), " lacks the revisions ", gaps);
    if (const absl::Status end = source.CheckEnd(); !end.ok()) {
      base::StrAppend(&missing, missing.empty() ? "" : "; ", end.message());
    }
    return missing.empty() ? absl::OkStatus() : absl::DataLossError("the list is not complete: " + missing);
  }

  SourceFlags source_;
  HistoryOptions options_;
  bool prefix_ = false;
  int64_t from_ = 0;
};

}  // namespace
}  // namespace undo

std::vector<CommandEntry> HistoryCommands() {
  return {{"history", "[KEY]", "list the changes of keys, from the cluster, an archive or a backup file",
           [] { return std::make_unique<undo::HistoryCommand>(); }}};
}

}  // namespace kvd::ctl
