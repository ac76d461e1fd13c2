#include "repeated_revisions.h"

#include <algorithm>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "former_directories.h"

namespace kvd::utl {

absl::Status CheckRepeatedRevisions(const NewMemberFlags& member, const server::RestoredIdentity& identity,
                                    const server::RestoredRevisions& revisions,
                                    const std::optional<server::archive::RaiseChoice>& choice) {
  if (choice && choice->joins) return absl::OkStatus();
  const std::vector<FormerDirectory> beside =
      DirectoriesBeyond(member.data_dir(), identity, revisions.restored);
  int64_t highest = choice ? choice->highest : 0;
  for (const FormerDirectory& directory : beside) highest = std::max(highest, directory.revision);
  const server::archive::WallTime now = server::archive::ToWallTime(base::SystemClock().Wall());
  const absl::StatusOr<int64_t> safe = server::archive::RaiseByClock(revisions.in_backup, highest, now);
  if (!safe.ok()) return member.given_raise() ? absl::OkStatus() : safe.status();
  // Soon after a restore by the clock, the clock is not yet beyond the revision, and the number stays the same.
  const bool by_clock = revisions.in_backup + *safe == now * 1000;
  const std::string remedy = base::StrCat(
      "restore all members with ", RaiseFlags(*safe), ", with this same number on each machine",
      by_clock
          ? ""
          : ". If an earlier restore of this state has used as much or more, use its number plus 1000000000");

  for (const FormerDirectory& directory : beside) {
    const std::string finding =
        base::StrCat(directory.path, " has revisions up to ", directory.revision,
                     ", and the restored member begins at revision ", revisions.restored);
    if (directory.was_moved_aside && !member.given_raise()) {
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
  if (member.given_raise()) return absl::OkStatus();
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

}  // namespace kvd::utl
