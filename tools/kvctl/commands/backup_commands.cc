// backup list: what the archive that kvd writes with --backup-to can restore. With --from, it needs no server.
#include <map>
#include <memory>

#include "archive_flags.h"
#include "base/strings.h"
#include "command.h"
#include "commands/member_archive.h"
#include "server/archive/catalogue.h"
#include "server/archive/epochs.h"
#include "server/archive/target.h"
#include "server/recovery/replay/recovery_plan.h"
#include "table.h"

namespace kvd::ctl {
namespace {

namespace archive = server::archive;

struct Line {
  std::string timeline;
  std::string epoch;
  archive::Range range;
};

// Writes a warning to `err` for each file that is known to be damaged, for each cluster whose newest state
// cannot be restored, and for rival timelines.
absl::StatusOr<std::vector<Line>> ReadArchive(const ArchiveFlags& flags, std::ostream& err) {
  const absl::StatusOr<std::unique_ptr<archive::Target>> target = flags.Open();
  if (!target.ok()) return target.status();
  archive::RecoveryPlanner planner(**target);
  const absl::StatusOr<std::vector<archive::TimelineName>> names = planner.AllTimelines();
  if (!names.ok()) return names.status();
  std::vector<Line> lines;
  std::map<uint64_t, std::string> warning_of_cluster;  // about its last timeline
  for (const archive::TimelineName& name : *names) {
    const absl::StatusOr<const archive::Timeline*> listed = planner.Listed(name);
    if (!listed.ok()) return listed.status();
    archive::Timeline timeline = **listed;
    timeline.Exclude(timeline.unreadable);
    for (const std::string& file : timeline.unreadable) {
      err << "Warning: the cluster has found " << timeline.directory() << "/" << file << " damaged\n";
    }
    const std::vector<archive::Range> ranges = archive::RestorableRanges(timeline);
    for (const archive::Range& range : ranges)
      lines.push_back({name.ToString(), archive::ShownEpoch(timeline.epoch), range});
    std::string& warning = warning_of_cluster[name.cluster_id];
    warning.clear();
    if (const absl::Status whole = archive::CheckReachesEnd(timeline, ranges); !whole.ok()) {
      warning = base::StrCat("Warning: the newest state cannot be restored: ", whole.message(), "\n");
    } else if (!timeline.newest_error.ok()) {
      warning = base::StrCat("Warning: cannot tell whether the last segments are there: ",
                             timeline.newest_error.message(), "\n");
    }
  }
  for (const auto& [cluster, warning] : warning_of_cluster) err << warning;
  const absl::StatusOr<std::vector<const archive::Timeline*>> all = planner.AllListed();
  if (!all.ok()) return all.status();
  for (auto first = all->begin(); first != all->end(); ++first) {
    for (auto second = first + 1; second != all->end(); ++second) {
      if (!archive::AreRivals(**first, **second)) continue;
      err << "Warning: two clusters with one cluster ID have written " << (*first)->directory() << " and "
          << (*second)->directory() << " at the same time; a restore from them needs --timeline\n";
    }
  }
  return lines;
}

class BackupListCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    archive_.Define(flags);
  }
  bool needs_client() const override { return !flags_->Changed("from"); }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(kExitBadArgs, "backup list takes flags only");
    if (Exit asked = needs_client() ? AskMemberForArchive(session, archive_) : Success(); !asked.ok())
      return asked;
    const absl::StatusOr<std::vector<Line>> lines = ReadArchive(archive_, session.err());
    if (!lines.ok()) return Fail(kExitError, std::string(lines.status().message()));
    const std::string& format = session.options().write_out;
    if (format == "json") {
      PrintJson(*lines, session.out());
    } else if (format == "simple" || format == "table") {
      if (lines->empty())
        return Fail(kExitError, base::StrCat("nothing can be restored from ", archive_.url()));
      std::vector<Row> rows;
      for (const Line& line : *lines) {
        rows.push_back({archive::ShownTime(line.range.first.time), archive::ShownTime(line.range.last.time),
                        base::StrCat(line.range.first.revision), base::StrCat(line.range.last.revision),
                        line.timeline, line.epoch});
      }
      session.out() << RenderTable({"from", "to", "first revision", "last revision", "timeline", "history"},
                                   rows);
    } else {
      return Fail(kExitBadFeature, base::StrCat("backup list has no output format \"", format, "\""));
    }
    return Success();
  }

 private:
  static void PrintJson(const std::vector<Line>& lines, std::ostream& out) {
    out << "[";
    const char* separator = "";
    for (const Line& line : lines) {
      out << separator << R"({"from":")" << archive::ShownTime(line.range.first.time) << R"(","to":")"
          << archive::ShownTime(line.range.last.time) << R"(","firstRevision":)" << line.range.first.revision
          << R"(,"lastRevision":)" << line.range.last.revision << R"(,"timeline":")" << line.timeline
          << R"(","history":")" << line.epoch << "\"}";
      separator = ",";
    }
    out << "]\n";
  }

  const FlagSet* flags_ = nullptr;
  ArchiveFlags archive_;
};

}  // namespace

std::vector<CommandEntry> BackupCommands() {
  return {{"backup list", "[--from URL]", "show which points in time an archive can restore",
           [] { return std::make_unique<BackupListCommand>(); }}};
}

}  // namespace kvd::ctl
