#include "server/disk/staged_directory.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

constexpr std::string_view kUnfinished = ".unfinished";
constexpr std::string_view kStagedMember = "member.unfinished";
constexpr std::string_view kLockFile = "unfinished-lock";

std::string WithoutSlash(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

// Empty if the log has its usual place.
std::string LogOutside(const std::string& data_dir, std::string wal_dir) {
  wal_dir = WithoutSlash(std::move(wal_dir));
  return wal_dir == base::JoinPath(data_dir, "member/wal") ? "" : wal_dir;
}

std::string ParentOf(const std::string& path) {
  const std::string parent = std::filesystem::path(path).parent_path();
  return parent.empty() ? "." : parent;
}

}  // namespace

StagedDirectory::StagedDirectory(std::string data_dir, std::string wal_dir, base::FileSystem& fs)
    : data_dir_(WithoutSlash(std::move(data_dir))),
      final_wal_(LogOutside(data_dir_, std::move(wal_dir))),
      building_member_(base::JoinPath(data_dir_, kStagedMember)),
      building_wal_(final_wal_.empty() ? base::JoinPath(building_member_, "wal")
                                       : base::StrCat(final_wal_, kUnfinished)),
      fs_(fs) {}

StagedDirectory::~StagedDirectory() {
  if (published_) return;
  if (lock_ != nullptr) {
    absl::Status removed = fs_.RemoveAll(building_member_);
    removed.Update(fs_.RemoveAll(building_wal_));
    if (!removed.ok()) KVD_LOG(kWarn, "an unfinished directory was not removed", {"error", removed});
  }
  for (auto dir = created_.rbegin(); dir != created_.rend(); ++dir) {
    if (!fs_.Remove(*dir).ok()) break;  // it is not empty
  }
}

absl::Status StagedDirectory::CheckNotUnfinished(const std::string& data_dir, base::FileSystem& fs) {
  const std::string staged = base::JoinPath(data_dir, kStagedMember);
  if (!fs.Exists(staged).value_or(false) || fs.Exists(base::JoinPath(data_dir, "member")).value_or(false))
    return absl::OkStatus();
  return absl::FailedPreconditionError(base::StrCat("a restore into ", data_dir,
                                                    " still runs or was interrupted. Repeat it, or delete ",
                                                    staged, " to start without its data"));
}

absl::Status StagedDirectory::CheckFree() {
  const absl::StatusOr<std::vector<std::string>> names = fs_.List(data_dir_);
  const auto is_own = [this](const std::string& name) {
    return name == kStagedMember || name == "lost+found" || base::JoinPath(data_dir_, name) == building_wal_;
  };
  const bool free =
      names.ok() ? std::all_of(names->begin(), names->end(), is_own) : absl::IsNotFound(names.status());
  if (!free) {
    return absl::AlreadyExistsError(
        base::StrCat("data-dir \"", data_dir_, "\" not empty or could not be read"));
  }
  if (final_wal_.empty()) return absl::OkStatus();
  const absl::StatusOr<bool> exists = fs_.Exists(final_wal_);
  if (exists.ok() && !*exists) return absl::OkStatus();
  return absl::AlreadyExistsError(base::StrCat("wal-dir \"", final_wal_, "\" exists"));
}

absl::Status StagedDirectory::CreateWithParents(const std::string& dir) {
  std::vector<std::string> missing;
  for (std::string at = dir; at != "." && at != "/"; at = ParentOf(at)) {
    const absl::StatusOr<bool> exists = fs_.Exists(at);
    if (!exists.ok()) return exists.status();
    if (*exists) break;
    missing.push_back(at);
  }
  created_.insert(created_.end(), missing.rbegin(), missing.rend());
  return fs_.CreateDirs(dir);
}

// One user runs the member, so the database and the log get the same owner.
void StagedDirectory::FindOwner() {
  if (&fs_ != &base::PosixFileSystem()) return;
  std::optional<FileOwner> found = OtherOwnerOf(data_dir_);
  if (!found.has_value() && !final_wal_.empty()) found = OtherOwnerOf(final_wal_);
  if (found.has_value()) owner_ = found;
}

absl::Status StagedDirectory::GiveToOwner() {
  if (!owner_.has_value()) return absl::OkStatus();
  absl::Status given = GiveTo(*owner_, building_member_);
  if (!final_wal_.empty()) given.Update(GiveTo(*owner_, building_wal_));
  for (const std::string& dir : created_) given.Update(GiveTo(*owner_, dir));
  return given;
}

absl::Status StagedDirectory::Begin() {
  FindOwner();
  if (absl::Status made = CreateWithParents(data_dir_); !made.ok()) return made;
  if (!final_wal_.empty()) {
    if (absl::Status made = CreateWithParents(ParentOf(final_wal_)); !made.ok()) return made;
  }
  if (absl::Status made = fs_.CreateDirs(building_member_); !made.ok()) return made;
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock =
      fs_.Lock(base::JoinPath(building_member_, kLockFile));
  if (absl::IsUnavailable(lock.status())) {
    return absl::UnavailableError(base::StrCat("another process makes a data directory in ", data_dir_));
  }
  if (!lock.ok()) return lock.status();
  lock_ = *std::move(lock);
  // What an earlier process has left.
  const absl::StatusOr<std::vector<std::string>> names = fs_.List(building_member_);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (name == kLockFile) continue;
    absl::Status removed = fs_.RemoveAll(base::JoinPath(building_member_, name));
    if (!removed.ok()) return removed;
  }
  if (absl::Status removed = fs_.RemoveAll(building_wal_); !removed.ok()) return removed;
  return fs_.CreateDirs(base::JoinPath(building_member_, "snap"));
}

absl::Status StagedDirectory::Publish() {
  absl::Status done = fs_.Remove(base::JoinPath(building_member_, kLockFile));
  if (done.ok()) done = GiveToOwner();
  if (!done.ok()) return done;
  // With a log in a place of its own, the database comes first: a member refuses a database without a log,
  // but would start empty with a log alone.
  done = fs_.Rename(building_member_, base::JoinPath(data_dir_, "member"));
  if (!done.ok()) return done;
  published_ = true;
  done = fs_.SyncDir(data_dir_);
  if (!done.ok() || final_wal_.empty()) return done;
  done = fs_.Rename(building_wal_, final_wal_);
  return done.ok() ? fs_.SyncDir(ParentOf(final_wal_)) : done;
}

}  // namespace kvd::server
