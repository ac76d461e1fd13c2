#include "server/recovery/restore/repeated_revisions.h"

#include <algorithm>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/recovery/restore/former_directories.h"
#include "server/recovery/restore/staged_directory.h"

namespace kvd::server {

std::string RaiseFlags(int64_t raise) {
  return base::StrCat("--bump-revision=", raise, " --mark-compacted");
}

absl::StatusOr<int64_t> RaiseFor(const StagedDirectory& target, std::optional<int64_t> given_raise,
                                 const std::optional<archive::RaiseChoice>& choice, int64_t in_backup) {
  const int64_t raise = choice ? choice->raise : given_raise.value_or(archive::kRaiseStep);
  if (!target.old_data() || given_raise || (choice && choice->joins)) return raise;
  const absl::StatusOr<int64_t> least =
      archive::RaiseBeyond(in_backup, RevisionOf(*target.old_data()).value_or(0));
  return least.ok() ? std::max(raise, *least) : least;
}

absl::Status CheckRepeatedRevisions(const StagedDirectory& target, std::optional<int64_t> given_raise,
                                    const RestoredIdentity& identity, const RestoredRevisions& revisions,
                                    const std::optional<archive::RaiseChoice>& choice) {
  const std::vector<FormerDirectory> beside =
      DirectoriesBeyond(target.data_dir(), identity, revisions.restored);
  const absl::StatusOr<int64_t> old =
      target.old_data() ? RevisionOf(*target.old_data(), revisions.restored) : 0;
  if (choice && choice->joins && old.value_or(0) <= revisions.restored) return absl::OkStatus();
  int64_t highest = std::max(choice ? choice->highest : 0, old.value_or(0));
  for (const FormerDirectory& directory : beside) highest = std::max(highest, directory.revision);
  const archive::WallTime now = archive::ToWallTime(base::SystemClock().Wall());
  const absl::StatusOr<int64_t> safe = archive::RaiseByClock(revisions.in_backup, highest, now);
  if (!safe.ok()) return given_raise ? absl::OkStatus() : safe.status();
  // Soon after a restore by the clock, the clock is not yet beyond the revision, and the number stays the
  // same.
  const bool by_clock =
      revisions.in_backup + *safe == archive::RevisionByClock(std::max(revisions.in_backup, highest), now);
  const std::string remedy = base::StrCat(
      "restore all members with ", RaiseFlags(*safe), ", with this same number on each machine",
      by_clock
          ? ""
          : ". If an earlier restore of this state has used as much or more, use its number plus 1000000000");

  if (!old.ok() || *old > revisions.restored) {
    const std::string finding =
        base::StrCat(old.ok() ? base::StrCat("the old data have revisions up to ", *old)
                              : std::string(old.status().message()),
                     ", and the restored member begins at revision ", revisions.restored,
                     ": clients may see revisions again with other data. To avoid this, ", remedy);
    const bool is_accepted = old.ok() ? given_raise == 0 : given_raise || choice;
    if (!is_accepted) return absl::FailedPreconditionError(finding);
    KVD_LOG(kWarn, finding);
  }
  for (const FormerDirectory& directory : beside) {
    const std::string finding =
        base::StrCat(directory.path, directory.lacks_log ? ", whose log is not in it, may have" : " has",
                     " revisions up to ", directory.revision, ", and the restored member begins at revision ",
                     revisions.restored);
    if (directory.was_renamed && !given_raise) {
      return absl::FailedPreconditionError(base::StrCat(
          finding, ": clients would see revisions again with other data. To avoid this, ", remedy));
    }
    KVD_LOG(kWarn,
            base::StrCat(finding, ": if it is of this cluster, revisions repeat. To avoid this, ", remedy));
  }
  if (choice && choice->repeats) {
    KVD_LOG(kWarn,
            "revisions repeat with this --bump-revision: the archive has higher ones. To avoid this, restore "
            "all members without --bump-revision and --mark-compacted",
            {"revision", revisions.restored}, {"highest-revision-in-archive", choice->highest});
  }
  if (given_raise) return absl::OkStatus();
  if (old.value_or(0) > 0 && identity.members.size() == 1) return absl::OkStatus();
  if (const int64_t raise = revisions.restored - revisions.in_backup;
      raise > (choice ? choice->raise : archive::kRaiseStep)) {
    KVD_LOG(
        kWarn,
        base::StrCat(
            "only the old data show that the cluster needs revision ", revisions.restored,
            ". A member with older data or none gets a lower one: before it starts, restore it again with ",
            RaiseFlags(raise)));
    return absl::OkStatus();
  }
  if (!choice) {
    KVD_LOG(kWarn,
            base::StrCat("a backup file does not show later restores. If this cluster has been restored "
                         "since the backup was made, revisions repeat. To avoid this, ",
                         remedy));
    return absl::OkStatus();
  }
  KVD_LOG(kInfo,
          base::StrCat("the revision is beyond all revisions in the archive. If a restored cluster has "
                       "run without writing to this archive, ",
                       remedy));
  if (choice->is_close) {
    KVD_LOG(kWarn, base::StrCat("if a cluster still writes to the archive, a later restore may get a higher "
                                "revision: restore the other members with ",
                                RaiseFlags(choice->raise)));
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
