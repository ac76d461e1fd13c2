#include "server/recovery/failover/stopped_member.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "base/executor.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/disk/log_start.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/quorum_search.h"
#include "server/recovery/recovered_member.h"
#include "server/recovery/restore/former_directories.h"

namespace kvd::server {

absl::StatusOr<int64_t> FailOverStopped(const Config& member, const StoppedFailover& failover, GoOn go_on) {
  base::ThreadExecutor apply("apply"), background("background");
  DiskOptions disk = DiskOptionsFor(member.data_dir, member.wal_dir);
  disk.settings.max_learners = member.max_learners;
  const std::optional<MemberFacts> facts =
      ReadMemberFacts(disk, *base::NewStoreFileSystem(), {apply, background});
  if (!facts) {
    const std::vector<std::string> aside = RenamedMembers(base::PosixFileSystem(), member.data_dir);
    return absl::FailedPreconditionError(
        base::StrCat(member.data_dir, " has no data on which a member has served",
                     aside.empty() ? ""
                                   : base::StrCat(". To use data that were renamed, such as ", aside.back(),
                                                  ", move them and their log back first")));
  }
  if (!facts->failure.ok()) return facts->failure;
  const auto own = std::ranges::find(facts->members, facts->member_id, &Member::id);
  if (facts->epoch == 0 || own == facts->members.end() || own->client_urls.empty())
    return absl::FailedPreconditionError(
        "this member cannot become the recovered member: it was removed, or has never caught up with its "
        "cluster");
  base::FileSystem& fs = base::PosixFileSystem();
  const absl::StatusOr<std::unique_ptr<base::FileLock>> lock = LockLog(fs, member.WalDir());
  if (!lock.ok()) return lock.status();
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, member.MemberDir());
  if (!record.ok()) return record.status();
  if (HasShutDown(*record) && PhaseOf(*record) != FailoverPhase::kCancelled && !failover.takes_back) {
    return absl::FailedPreconditionError(
        FailoverMessage(*record) +
        ". This member lacks the writes of that cluster. To go on without them, "
        "call Member::TakeBack (kvd_take_back in C, kvd.take_back in Python)");
  }
  // Nothing shows that such a member has all writes of its side.
  if (failover.takes_back && !HasShutDown(*record) && !AwaitsFirstService(*record)) {
    return absl::FailedPreconditionError(
        "this member has not given way to another side, so there is nothing to take back. Stop the other "
        "side, and start all members of this side with their data");
  }
  std::vector<Member> members = facts->members;
  members.emplace_back().peer_urls.assign(record->successor_urls().begin(), record->successor_urls().end());
  absl::Status status = CheckNoQuorum(member, AncestryOf(member, {.source = {}, .old_data = facts->ancestry}),
                                      members, failover.given_up, go_on);
  status.Update(go_on());
  if (!status.ok()) return status;
  // The logs of the other members are unknown, so none of them is a survivor.
  failover_event::Chosen chosen{.own = {}, .members = facts->members, .own_id = own->id};
  chosen.own.set_history(facts->epoch);
  chosen.own.set_revision(facts->committed_revision);
  *chosen.own.mutable_succession() = facts->succession;
  if (status = RecordEvent(fs, member.MemberDir(), chosen).status(); !status.ok()) return status;
  KVD_LOG(kWarn, base::StrCat("the next start makes this member the only voter; any writes after revision ",
                              facts->revision, " are dropped"));
  return facts->revision;
}

}  // namespace kvd::server
