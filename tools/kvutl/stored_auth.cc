#include "stored_auth.h"

#include <string_view>

#include "base/executor.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "offline_member.h"
#include "server/disk/log_records.h"
#include "server/recovery/recovery.h"
#include "server/requests/log_entry.h"
#include "server/restore/staged_directory.h"
#include "storage/image/image_reader.h"

namespace kvd::utl {
namespace {

// etcd's row in the bucket "auth".
constexpr std::string_view kAuthSwitch = "authEnabled";
constexpr std::string_view kSwitchedOn = "\1";

bool HadAuthOn(const server::RestoreRequest& request) {
  const auto member =
      OfflineMember::Open(request.member.data_dir, request.member.wal_dir, absl::Nanoseconds(1), {});
  if (!member.ok() || (*member)->contents().store == nullptr) return false;
  const storage::Store& store = (*member)->store();
  bool is_on = HasAuthOn(store);
  if ((*member)->contents().log == nullptr) return is_on;
  // After a crash, the last change may be only in the log.
  for (const raft::Entry& entry : server::FromWal((*member)->contents().log->entries)) {
    server::LogRequest logged;
    if (entry.index <= store.applied().index || entry.type != raft::EntryType::kNormal ||
        !server::DecodeLogEntry(entry.data.view(), &logged))
      continue;
    if (logged.field == server::RequestField::kAuthEnable) is_on = true;
    if (logged.field == server::RequestField::kAuthDisable) is_on = false;
  }
  return is_on;
}

absl::Status WouldTurnAuthOff(const server::RestoreRequest& request) {
  return absl::FailedPreconditionError(
      base::StrCat("authentication is on in ", request.member.data_dir,
                   ", and off in the state to restore, so clients would need no login. Nothing has changed. "
                   "Restore a later state. "
                   "Or repeat this with --turn-auth-off, and keep the clients away until you have run `kvctl "
                   "auth enable`"));
}

}  // namespace

bool HasAuthOn(const storage::Store& store) {
  std::string value;
  return store.GetTable(storage::Table::kAuth, kAuthSwitch, &value) && value == kSwitchedOn;
}

absl::Status CheckBackupKeepsAuth(const std::string& path, const server::RestoreRequest& request) {
  const auto file = base::PosixFileSystem().Open(path, base::FileSystem::Mode::kRead);
  const auto reader = file.ok() ? storage::image::ImageReader::Open(**file) : file.status();
  if (!reader.ok()) return absl::OkStatus();
  bool is_on = false;
  const absl::Status read =
      (*reader)->ForEach("auth", [&is_on](std::string_view key, std::string_view value) {
        is_on = is_on || (key == kAuthSwitch && value == kSwitchedOn);
        return absl::OkStatus();
      });
  const bool is_off = !is_on && (read.ok() || absl::IsNotFound(read));
  return is_off && HadAuthOn(request) ? WouldTurnAuthOff(request) : absl::OkStatus();
}

absl::Status CheckArchiveKeepsAuth(server::archive::Target& from, const server::archive::Wanted& wanted,
                                   const server::RestoreRequest& request) {
  // The newest state is the one that these data have written, or the restore refuses it as older than they are.
  const bool is_newest = !wanted.time && !wanted.revision && wanted.timeline.empty();
  if (is_newest || !HadAuthOn(request)) return absl::OkStatus();
  struct Reader final : server::ReplayObserver {
    absl::Status OnEnd(const storage::Store& store) override {
      is_on = HasAuthOn(store);
      return absl::OkStatus();
    }
    bool is_on = false;
  } reader;
  // It is never published, and only lends its place on the data's volume.
  server::StagedDirectory scratch(request.member.data_dir, request.member.wal_dir, base::PosixFileSystem(),
                                  request.in_place);
  absl::Status ready = scratch.CheckFree();
  if (ready.ok()) ready = scratch.Begin();
  if (!ready.ok()) return ready;
  server::archive::RecoveryPlanner planner(from);
  base::ThreadExecutor apply("apply"), background("background");
  const absl::StatusOr<server::Recovered> replayed =
      server::Recover(planner, wanted,
                      {.compare = false,
                       .make_backup = false,
                       .observer = &reader,
                       .max_learners = request.member.max_learners},
                      {base::PosixFileSystem(), scratch.member_dir()}, {apply, background}, request.go_on);
  return replayed.ok() && !reader.is_on ? WouldTurnAuthOff(request) : absl::OkStatus();
}

}  // namespace kvd::utl
