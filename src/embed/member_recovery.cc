// The functions of kvd::Member that prepare the data directory of a stopped member.
#include <memory>
#include <string>

#include "client/connection.h"
#include "client/waits.h"
#include "embed/member_config.h"
#include "kvd/member.h"
#include "server/recovery/failover/stopped_member.h"
#include "server/recovery/replay/point_in_time.h"
#include "server/recovery/restore/restore.h"

namespace kvd {
namespace embed {
namespace {

Result<server::RestoreRequest> RequestFor(const Member::Options& options) {
  const Limit limit = Limit::Of({options.start_timeout, options.stop});
  const Result<MemberConfig> member = ConfigOf(options);
  if (!member.ok()) return member.status();
  if (member->memory != nullptr)
    return Status(Code::kInvalidArgument, "a failover or a restore needs a data_dir");
  return server::RestoreRequest{.member = member->config, .go_on = [limit] {
                                  const Status over = limit.Check();
                                  return absl::Status(static_cast<absl::StatusCode>(over.code()),
                                                      over.message());
                                }};
}

absl::StatusOr<server::RestoredRevisions> RecoverFrom(const std::string& source,
                                                      const RecoverOptions& recover,
                                                      const server::RestoreRequest& request) {
  if (source.find("://") == std::string::npos) {
    if (recover.to_revision || !recover.to_time.empty() || !recover.timeline.empty())
      return absl::InvalidArgumentError(
          "a backup file has only one point in time; an archive is named by its URL");
    if (base::PosixFileSystem().List(source).ok())
      return absl::InvalidArgumentError(source +
                                        " is a directory; an archive is named by its URL, file:///DIRECTORY");
    return server::RestoreBackup(source, request);
  }
  const absl::StatusOr<server::archive::Wanted> wanted =
      server::WantedState(recover.to_time.empty() ? std::nullopt : std::optional(recover.to_time),
                          recover.to_revision, recover.timeline);
  if (!wanted.ok()) return wanted.status();
  const absl::StatusOr<std::unique_ptr<server::archive::Target>> archive = server::archive::OpenTarget(
      source, base::PosixFileSystem(),
      {.s3 = request.member.s3_access, .key_file = request.member.backup_encryption_key_file});
  return archive.ok() ? server::RestoreArchive(**archive, *wanted, request) : archive.status();
}

Result<int64_t> TakeOver(const Member::Options& options, bool takes_back) {
  const Result<server::RestoreRequest> request = RequestFor(options);
  if (!request.ok()) return request.status();
  if (IsOfOtherUser(request->member)) return RefusalOfRoot(request->member);
  const absl::StatusOr<int64_t> revision =
      server::FailOverStopped(request->member, {.takes_back = takes_back}, request->go_on);
  if (!revision.ok()) return FromAbsl(revision.status());
  return *revision;
}

}  // namespace
}  // namespace embed

Result<int64_t> Member::Restore(const std::string& snapshot, const Options& options,
                                const RestoreOptions& restore) {
  if (restore.bump_revision.value_or(0) < 0)
    return Status(Code::kInvalidArgument, "bump_revision is negative");
  Result<server::RestoreRequest> request = embed::RequestFor(options);
  if (!request.ok()) return request.status();
  request->given_raise = restore.bump_revision;
  request->skip_hash_check = restore.skip_hash_check;
  if (!request->member.library.is_open) {
    const absl::StatusOr<server::RestoredIdentity> voters = server::IdentityIn(request->member);
    if (!voters.ok()) return embed::FromAbsl(voters.status());
    request->voters = *voters;
  }
  request->is_copy = !request->voters;
  const absl::StatusOr<server::RestoredRevisions> revisions = server::RestoreBackup(snapshot, *request);
  if (!revisions.ok()) return embed::FromAbsl(revisions.status());
  return revisions->restored;
}

Result<int64_t> Member::Recover(const std::string& source, const Options& options,
                                const RecoverOptions& recover) {
  Result<server::RestoreRequest> request = embed::RequestFor(options);
  if (!request.ok()) return request.status();
  request->in_place = true;
  request->given_up.emplace();
  const absl::StatusOr<server::RestoredRevisions> revisions = embed::RecoverFrom(source, recover, *request);
  if (!revisions.ok()) return embed::FromAbsl(revisions.status());
  return revisions->in_backup;
}

Result<int64_t> Member::FailOver(const Options& options) {
  return embed::TakeOver(options, /*takes_back=*/false);
}

Result<int64_t> Member::TakeBack(const Options& options) {
  return embed::TakeOver(options, /*takes_back=*/true);
}

}  // namespace kvd
