#include "server/recovery/restore/new_directory.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <memory>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/random.h"
#include "base/strings.h"
#include "kvdpb/peers.pb.h"
#include "server/archive/epochs.h"
#include "server/recovery/quorum_search.h"
#include "server/recovery/restore/former_directories.h"
#include "server/recovery/restore/repeated_revisions.h"

namespace kvd::server {
namespace {

absl::StatusOr<std::vector<archive::Timeline>> ListOwnArchive(const Config& member) {
  const absl::StatusOr<std::unique_ptr<archive::Target>> target =
      archive::OpenTarget(member.backup_to, base::PosixFileSystem(),
                          {.s3 = member.s3_access, .key_file = member.backup_encryption_key_file});
  if (!target.ok()) return target.status();
  archive::RecoveryPlanner planner(**target);
  const absl::StatusOr<std::vector<const archive::Timeline*>> listed = planner.AllListed();
  if (!listed.ok()) return listed.status();
  std::vector<archive::Timeline> timelines;
  for (const archive::Timeline* timeline : *listed) timelines.push_back(*timeline);
  return timelines;
}

// A backup file has to be usable while the archive is unreachable, or its volume hangs.
std::vector<archive::Timeline> OwnTimelines(const Config& member) {
  if (member.backup_to.empty()) return {};
  std::packaged_task<absl::StatusOr<std::vector<archive::Timeline>>()> list(
      [member] { return ListOwnArchive(member); });
  auto result = list.get_future();
  auto thread = std::make_unique<base::ThreadExecutor>("archive-check");
  thread->Post(std::move(list));
  absl::StatusOr<std::vector<archive::Timeline>> timelines =
      absl::DeadlineExceededError("it does not respond");
  if (result.wait_for(std::chrono::seconds(20)) == std::future_status::ready) {
    timelines = result.get();
  } else {
    (void)thread.release();  // its destructor would wait for the archive
  }
  if (timelines.ok()) return *std::move(timelines);
  KVD_LOG(kWarn, "cannot list the archive of this member, which may have newer writes than the source",
          {"archive", member.backup_to}, {"error", timelines.status()});
  return {};
}

absl::Status CheckNotRestoredBefore(const std::vector<const archive::Timeline*>& timelines,
                                    uint64_t cluster_id, int64_t revision, const std::string& again_over) {
  bool was_restored = false;
  std::string newest;
  for (const archive::Timeline* timeline : timelines) {
    if (timeline->name.cluster_id != cluster_id) continue;
    was_restored = was_restored || archive::WasRestoredFrom(*timeline, revision);
    newest = archive::ShownEpoch(timeline->epoch);
  }
  if (!was_restored || newest == again_over) return absl::OkStatus();
  return absl::FailedPreconditionError(
      base::StrCat("the state of revision ", revision,
                   " was restored before, and the archive has gone on since. To keep the later "
                   "writes, restore the archive without a point in time. To drop them, add --again=",
                   newest));
}

// A restore of the newest state leaves no value behind that could bring that state back. So it records a
// revision that CheckNotRestoredBefore never looks for. 0 would mean that there was no restore.
void MarkSourceAsNewest(FirstState& state) {
  kvdpb::Succession succession;
  if (!succession.ParseFromString(state.succession)) return;
  succession.set_source_revision(-1);
  state.succession = succession.SerializeAsString();
}

}  // namespace

NewDirectory::NewDirectory(const RestoreRequest& request)
    : request_(request),
      target_(request.member.data_dir, request.member.wal_dir, base::PosixFileSystem(), request.in_place) {}

absl::Status NewDirectory::Check() {
  if (!target_.old_data()) return target_.CheckFree();
  // The read takes the locks that target_ keeps from its check on.
  const Config& member = request_.member;
  absl::Status free =
      StagedDirectory(member.data_dir, member.wal_dir, base::PosixFileSystem(), true).CheckFree();
  if (!free.ok()) return free;
  old_ = ReadLastData(*target_.old_data(), member);
  // A service manager may have started the member briefly.
  if (old_ && absl::IsUnavailable(old_->failure) && !base::CanPass(old_->failure)) return old_->failure;
  return target_.CheckFree();
}

std::string NewDirectory::NewerInOldData(int64_t revision) const {
  if (!old_) return "";
  if (old_->revision > revision) return base::StrCat("writes up to revision ", old_->revision);
  const bool has_newer_users =
      old_->epoch == source_.epoch && old_->auth_revision > std::max<uint64_t>(source_.auth_revision, 1);
  return has_newer_users ? "later changes of users or roles" : "";
}

// A staging cluster that was filled from a shared archive looks like a recovery of production.
absl::Status NewDirectory::CheckIsOwnEpoch(const Source& source, const Evidence& evidence) const {
  for (const archive::Timeline* late : archive::WrittenAfterTheirSuccessor(source_.epoch, source.timelines)) {
    const std::string finding =
        "superseded members have run beside the last recovery, and their writes are only in " +
        archive::DescribeChoices({late});
    const bool has_its_data = old_ && old_->epoch == late->epoch && !old_->is_superseded;
    if (!source.is_timeline_given && (has_its_data || IsLeftBehind(request_.member, evidence))) {
      return absl::FailedPreconditionError(
          base::StrCat(finding,
                       has_its_data ? ". The old data of this machine belong to them"
                                    : ". This machine took no part in that recovery",
                       ". Nothing has changed. Choose a timeline; `kvctl backup list` shows all"));
    }
    KVD_LOG(kWarn, finding);
  }
  return absl::OkStatus();
}

absl::Status NewDirectory::CheckIsNewest(int64_t revision) const {
  const std::string newer = NewerInOldData(revision);
  if (!old_ || newer.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(base::StrCat(
      "the old data in ", old_->member_dir, " are newer than the archive: they have ", newer,
      ", and the archive ends at revision ", revision,
      ". Nothing has changed. To keep those writes, start the members with their old data, and fail over if "
      "the quorum is lost. To drop them, repeat this with ",
      request_.member.library.is_embedded ? "to_revision=" : "--to-revision ", revision));
}

absl::Status NewDirectory::CheckKeepsAuth() const {
  if (!old_ || !old_->has_auth_on || source_.has_auth_on || request_.may_turn_auth_off)
    return absl::OkStatus();
  return absl::FailedPreconditionError(
      base::StrCat("authentication is on in ", old_->member_dir,
                   ", and off in the state to restore, so clients would need no login. Nothing has changed. "
                   "Restore a later "
                   "state. Or repeat this with ",
                   request_.member.library.is_embedded ? "an empty data_dir" : "--turn-auth-off",
                   ", and keep the clients away until you have turned authentication on again"));
}

Ancestry NewDirectory::ReadAncestry(Evidence evidence) const {
  if (request_.voters) evidence.old_data.Add(request_.voters->members);
  Ancestry ancestry =
      request_.is_copy ? AncestryOfCopy(request_.member, evidence) : AncestryOf(request_.member, evidence);
  // A new token makes a cluster of its own, which has no reason to call the machines of the former one.
  if (request_.voters &&
      std::exchange(ancestry.cluster_id, request_.voters->cluster_id) != request_.voters->cluster_id)
    ancestry.peer_urls.clear();
  return ancestry;
}

absl::Status NewDirectory::Build(const Source& source, GoOn go_on) {
  absl::StatusOr<BackupFacts> facts = ReadBackupFacts(source.backup);
  if (!facts.ok()) return facts.status();
  source_ = *std::move(facts);
  const std::vector<archive::Timeline> own = request_.voters || source.is_own_archive
                                                 ? std::vector<archive::Timeline>()
                                                 : OwnTimelines(request_.member);
  std::vector<const archive::Timeline*> own_timelines;
  own_timelines.reserve(own.size());
  for (const archive::Timeline& timeline : own) own_timelines.push_back(&timeline);
  const Evidence evidence{source_, source.archive, source.is_own_archive, old_ ? old_->ancestry : Ancestry(),
                          own_timelines};
  Ancestry ancestry = ReadAncestry(evidence);
  identity_ = request_.voters.value_or(RecoveredIdentity(request_.member, ancestry, base::SystemSeed()));
  if (!request_.voters) {
    std::vector<Member> members = old_ ? old_->members : std::vector<Member>();
    members.insert(members.end(), source_.members.begin(), source_.members.end());
    if (absl::Status is_down = CheckNoQuorum(request_.member, ancestry, members, request_.given_up, go_on);
        !is_down.ok())
      return is_down;
    if (ancestry.has_lost_id && !request_.member.library.is_embedded)
      KVD_LOG(kWarn,
              "the cluster gets a new ID, because no old data show its former one. To keep the former ID, "
              "repeat this command with the --initial-cluster-token of the cluster's first start. For a "
              "cluster from discovery, that is its discovery URL or token");
    // The operator may have renamed the old directory.
    for (const FormerDirectory& beside :
         DirectoriesBeyond(target_.data_dir(), identity_, ancestry.revision)) {
      ancestry.Add(Ancestry{.revision = beside.revision});
    }
  }
  absl::Status is_wanted = CheckIsOwnEpoch(source, evidence);
  if (is_wanted.ok() && source.newest_revision) is_wanted = CheckIsNewest(*source.newest_revision);
  if (is_wanted.ok()) is_wanted = CheckKeepsAuth();
  if (!is_wanted.ok()) return is_wanted;

  const auto choose = [&](int64_t in_backup) -> absl::StatusOr<FirstState> {
    const archive::WallTime now = archive::ToWallTime(base::SystemClock().Wall());
    if (!request_.voters) {
      absl::StatusOr<FirstState> state = FirstStateOfRecoveredMember(
          ancestry, in_backup, request_.given_raise, now, base::SystemSeed(), request_.is_copy);
      if (state.ok() && source.newest_revision) MarkSourceAsNewest(*state);
      return state;
    }
    const absl::StatusOr<int64_t> raise = RaiseFor(target_, request_.given_raise, source.raise, in_backup);
    if (!raise.ok()) return raise.status();
    return FirstStateOfVoter(ancestry, in_backup, *raise, now);
  };
  const auto advance = [&, size = source.backup.Size().value_or(0)] {
    request_.on_progress(size);
    return go_on();
  };
  base::ThreadExecutor syncing("syncing"), sorting("sorting");  // the second uses the first
  const absl::StatusOr<RestoredRevisions> revisions = BuildRestoredMember(
      source.backup, identity_, choose, target_, base::PosixFileSystem(), sorting, syncing, advance);
  request_.on_progress(0);
  if (!revisions.ok()) return revisions.status();
  revisions_ = *revisions;
  if (request_.again_over) {
    absl::Status is_first =
        CheckNotRestoredBefore(own.empty() ? source.timelines : own_timelines, ancestry.cluster_id,
                               revisions_.in_backup, *request_.again_over);
    if (!is_first.ok()) return is_first;
  }
  if (!request_.voters && !request_.given_raise) return absl::OkStatus();
  return CheckRepeatedRevisions(target_, request_.given_raise, identity_, revisions_, source.raise);
}

absl::StatusOr<RestoredRevisions> NewDirectory::Publish() {
  if (absl::Status wanted = request_.go_on(); !wanted.ok()) return wanted;
  if (absl::Status published = target_.Publish(); !published.ok()) return published;
  const std::string dropped = base::StrCat("writes after revision ", revisions_.in_backup, " are dropped");
  if (old_ && !old_->failure.ok()) {
    KVD_LOG(kWarn, "any " + dropped + ". The old data may have some, but cannot be read to their end",
            {"error", old_->failure});
  } else if (const std::string newer = NewerInOldData(revisions_.in_backup); !newer.empty()) {
    KVD_LOG(kWarn, base::StrCat("the ", dropped, ". The old data have ", newer));
  } else {
    KVD_LOG(kInfo, "any " + dropped);
  }
  for (const Member& member : identity_.members) {
    KVD_LOG(kInfo, "added member", {"cluster-id", base::HexId(identity_.cluster_id)},
            {"added-peer-id", base::HexId(member.id)}, {"added-peer-peer-urls", member.peer_urls});
  }
  return revisions_;
}

}  // namespace kvd::server
