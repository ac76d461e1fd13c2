#include "server/recovery/restore/staged_directory.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/membership/member_files.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/restore/former_directories.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr std::string_view kUnfinished = ".unfinished";
// In a stage. In "member", it marks a database whose separate log may not have its name yet.
constexpr std::string_view kLockFile = "unfinished-lock";
constexpr std::string_view kBuilt = "new";  // in a stage

std::string WithoutSlash(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

std::string ParentOf(const std::string& path) {
  const std::string parent = std::filesystem::path(path).parent_path();
  return parent.empty() ? "." : parent;
}

// The spelling that all names of a place have in common, whether it exists or not.
std::string CanonicalIn(const base::FileSystem& fs, const std::string& path) {
  if (!fs.is_real()) return WithoutSlash(path);
  std::error_code error;
  const std::filesystem::path whole = std::filesystem::absolute(path, error);
  const std::filesystem::path found = std::filesystem::weakly_canonical(whole, error);
  return WithoutSlash(error ? whole.lexically_normal() : found);
}

bool IsLinkIn(const base::FileSystem& fs, const std::string& path) {
  std::error_code ignored;
  return fs.is_real() && std::filesystem::is_symlink(path, ignored);
}

bool IsAtOrBelow(const std::string& path, const std::string& dir) {
  return (path + "/").starts_with(dir == "/" ? dir : dir + "/");
}

absl::Status RemoveAllButLock(base::FileSystem& fs, const std::string& dir) {
  const absl::StatusOr<std::vector<std::string>> names = fs.List(dir);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (name == kLockFile) continue;
    if (absl::Status removed = fs.RemoveAll(base::JoinPath(dir, name)); !removed.ok()) return removed;
  }
  return absl::OkStatus();
}

// Once the lock file is gone, the directory may be that of another process. So it goes only if it is empty.
absl::Status GiveUp(base::FileSystem& fs, const std::string& dir, std::unique_ptr<base::FileLock> lock,
                    bool with_content) {
  absl::Status removed = with_content ? RemoveAllButLock(fs, dir) : absl::OkStatus();
  if (removed.ok()) removed = fs.Remove(base::JoinPath(dir, kLockFile));
  lock.reset();  // a network file system keeps a removed file while it is open
  if (removed.ok() && fs.Remove(dir).ok()) fs.SyncDir(ParentOf(dir)).IgnoreError();
  return removed;
}

}  // namespace

StagedDirectory::StagedDirectory(std::string data_dir, std::string wal_dir, base::FileSystem& fs,
                                 bool in_place)
    : data_dir_(WithoutSlash(std::move(data_dir))),
      given_wal_(WithoutSlash(std::move(wal_dir))),
      member_(base::JoinPath(data_dir_, file_name::kMember)),
      member_stage_(base::JoinPath(data_dir_, file_name::kStagedMember)),
      building_member_(base::JoinPath(member_stage_, kBuilt)),
      fs_(fs) {
  const std::string member = base::JoinPath(CanonicalIn(fs_, data_dir_), file_name::kMember);
  const std::string log =
      given_wal_.empty() ? base::JoinPath(member, file_name::kLog) : CanonicalIn(fs_, given_wal_);
  if (in_place) old_.emplace(data_dir_, log, !IsAtOrBelow(log, member), fs_);
  if (IsAtOrBelow(log, member)) {
    building_wal_ = building_member_ + log.substr(member.size());
  } else {
    final_wal_ = log;
    // An existing directory may be a mount point, which no other one can replace.
    fills_wal_ = fs_.List(log).ok();
    log_stage_ = base::StrCat(log, fills_wal_ ? "/" : "", kUnfinished);
    building_wal_ = base::JoinPath(log_stage_, kBuilt);
  }
}

StagedDirectory::~StagedDirectory() {
  if (published_) return;
  if (const absl::Status removed = RemoveStages(); !removed.ok())
    KVD_LOG(kWarn, "an unfinished directory was not removed", {"error", removed});
  for (auto dir = created_.rbegin(); dir != created_.rend(); ++dir) {
    if (!fs_.Remove(*dir).ok()) break;  // it is not empty
  }
}

absl::Status StagedDirectory::RemoveStages() {
  absl::Status removed;
  if (log_lock_ != nullptr) removed = GiveUp(fs_, log_stage_, std::move(log_lock_), owns_log_);
  if (lock_ != nullptr) removed.Update(GiveUp(fs_, member_stage_, std::move(lock_), true));
  return removed;
}

// Whether a process has given its name to the database, and not yet to the log. No member has run on it. kvd
// 0.8 builds the log directly in the stage.
bool StagedDirectory::AwaitsLog() const {
  return !final_wal_.empty() && fs_.Exists(base::JoinPath(member_, kLockFile)).value_or(false) &&
         !fs_.Exists(base::JoinPath(member_, file_name::kLog)).value_or(true) &&
         !wal::Wal::Exists(fs_, final_wal_).value_or(true) &&
         (wal::Wal::Exists(fs_, building_wal_).value_or(false) ||
          wal::Wal::Exists(fs_, log_stage_).value_or(false));
}

absl::Status StagedDirectory::CheckNotUnfinished(const std::string& data_dir, const std::string& wal_dir,
                                                 base::FileSystem& fs) {
  const StagedDirectory place(data_dir, wal_dir, fs);
  absl::Status unknown;
  const auto exists = [&](const std::string& path) {
    const absl::StatusOr<bool> found = fs.Exists(path);
    unknown.Update(found.status());
    return found.value_or(false);
  };
  const bool has_member = exists(place.member_);
  const std::string aside = base::JoinPath(place.data_dir_, file_name::kBeforeUnfinishedRestore);
  if ((!has_member || place.AwaitsLog()) && exists(aside)) {
    return absl::FailedPreconditionError(
        base::StrCat("a restore into ", data_dir,
                     " still runs or was interrupted. Repeat it. The old data are in ", aside));
  }
  if (has_member ? !place.AwaitsLog() : !exists(place.member_stage_)) return unknown;
  return absl::FailedPreconditionError(
      base::StrCat("a restore into ", data_dir, " still runs or was interrupted. Repeat it, or delete ",
                   has_member ? place.member_ : place.member_stage_, " to start without its data"));
}

// `dir` is the data directory, or between that and the log. It may be missing.
bool StagedDirectory::HoldsOnlyLeftovers(const std::string& dir) const {
  const absl::StatusOr<std::vector<std::string>> names = fs_.List(dir);
  if (!names.ok()) return absl::IsNotFound(names.status());
  const std::string canonical = CanonicalIn(fs_, dir);
  return std::all_of(names->begin(), names->end(), [&](const std::string& name) {
    const std::string path = base::JoinPath(dir, name), place = base::JoinPath(canonical, name);
    if (name == "lost+found" || path == member_stage_ || place == log_stage_ ||
        IsLinkToRenamedData(fs_, path))
      return true;
    if (path == member_) return AwaitsLog();
    return IsAtOrBelow(log_stage_, place) && HoldsOnlyLeftovers(path);
  });
}

bool StagedDirectory::LogOverlapsData() const {
  if (final_wal_.empty()) {
    return building_wal_ == building_member_ ||
           building_wal_ == base::JoinPath(building_member_, file_name::kSnapshots) ||
           IsAtOrBelow(building_wal_, base::JoinPath(building_member_, file_name::kDatabases));
  }
  const std::string data = CanonicalIn(fs_, data_dir_);
  return IsAtOrBelow(data, final_wal_) || IsAtOrBelow(data, log_stage_) ||
         IsAtOrBelow(final_wal_, base::JoinPath(data, file_name::kStagedMember));
}

absl::Status StagedDirectory::CheckReplaceable() {
  const std::string log = base::JoinPath(member_, file_name::kLog);
  for (const std::string& path : {member_, log, member_stage_, log_stage_}) {
    if (IsLinkIn(fs_, path))
      return absl::FailedPreconditionError(
          path +
          " is a symbolic link, so the new data would be on another volume; remove the link, and name that "
          "volume with --data-dir or --wal-dir");
  }
  // The lock of the log is what shows a running member.
  const bool has_own_log = fs_.Exists(log).value_or(true);
  if (given_wal_.empty() && !has_own_log &&
      fs_.Exists(base::JoinPath(member_, file_name::kDatabases)).value_or(true)) {
    return absl::FailedPreconditionError(base::StrCat(
        member_, " has no log: pass the member's --wal-dir, or --wal-dir=", log, " if the log is lost"));
  }
  if (!final_wal_.empty() && wal::Wal::Exists(fs_, log).value_or(true))
    return absl::FailedPreconditionError(
        base::StrCat("the log of this member is in ", log, ": restore it without --wal-dir"));
  if (!final_wal_.empty() && !fills_wal_ &&
      fs_.Exists(base::JoinPath(member_, file_name::kDatabases)).value_or(true) && !AwaitsLog())
    return absl::FailedPreconditionError(base::StrCat(
        "wal-dir \"", given_wal_, "\" cannot be read: correct it, or create it if the log is lost"));
  if (!given_wal_.empty() && fs_.is_real()) {
    if (absl::Status own = CheckStoppedWithOwnLog(DiskOptionsFor(data_dir_, given_wal_)); !own.ok())
      return own;
  }
  return old_->Claim();
}

absl::Status StagedDirectory::CheckFree() {
  if (LogOverlapsData()) {
    return absl::InvalidArgumentError(base::StrCat("wal-dir \"", given_wal_, "\" overlaps the data in \"",
                                                   data_dir_, "\"; the log needs a directory of its own"));
  }
  if (old_) return CheckReplaceable();
  if (!HoldsOnlyLeftovers(data_dir_) || IsLinkIn(fs_, member_stage_)) {
    return absl::AlreadyExistsError(
        base::StrCat("data-dir \"", data_dir_, "\" not empty or could not be read"));
  }
  if (final_wal_.empty()) return absl::OkStatus();
  if (IsLinkIn(fs_, log_stage_))
    return absl::AlreadyExistsError(
        base::StrCat(log_stage_, " is a symbolic link; remove it, because the log is built there"));
  if (fills_wal_ && HoldsOnlyLeftovers(final_wal_)) return absl::OkStatus();
  if (!fs_.Exists(final_wal_).value_or(true) && !IsLinkIn(fs_, final_wal_)) return absl::OkStatus();
  return absl::AlreadyExistsError(base::StrCat("wal-dir \"", given_wal_, "\" exists"));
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
  if (!fs_.is_real()) return;
  std::optional<FileOwner> found = OtherOwnerOf(member_);
  if (!found.has_value()) found = OtherOwnerOf(data_dir_);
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

// `name` is that of the place for the user.
absl::StatusOr<std::unique_ptr<base::FileLock>> StagedDirectory::Claim(const std::string& dir,
                                                                       const std::string& name) {
  if (absl::Status made = CreateWithParents(ParentOf(dir)); !made.ok()) return made;
  if (absl::Status made = fs_.CreateDirs(dir); !made.ok()) return made;
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = fs_.Lock(base::JoinPath(dir, kLockFile));
  // Not found: the other process has just removed the directory.
  if (!absl::IsUnavailable(lock.status()) && !absl::IsNotFound(lock.status())) return lock;
  return absl::UnavailableError(base::StrCat("another process makes a data directory in ", name));
}

absl::Status StagedDirectory::RemoveLeftovers() {
  absl::Status done = RemoveAllButLock(fs_, member_stage_);
  if (!done.ok() || final_wal_.empty()) return done;
  // Only its log shows that this database is unfinished, so the database goes first, and in one step.
  if (AwaitsLog()) {
    done = fs_.Rename(member_, base::JoinPath(member_stage_, "earlier"));
    if (done.ok()) done = fs_.SyncDir(data_dir_);
    if (done.ok()) done = RemoveAllButLock(fs_, member_stage_);
    if (!done.ok()) return done;
  }
  owns_log_ = true;
  return RemoveAllButLock(fs_, log_stage_);
}

absl::Status StagedDirectory::Begin() {
  FindOwner();
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = Claim(member_stage_, data_dir_);
  if (!lock.ok()) return lock.status();
  lock_ = *std::move(lock);
  if (!final_wal_.empty()) {
    lock = Claim(log_stage_, given_wal_);
    if (!lock.ok()) return lock.status();
    log_lock_ = *std::move(lock);
  }
  absl::Status done = CheckFree();
  if (done.ok()) done = RemoveLeftovers();
  if (done.ok()) done = fs_.CreateDirs(building_member_);
  if (done.ok() && !final_wal_.empty())
    done = fs_.Open(base::JoinPath(building_member_, kLockFile), base::FileSystem::Mode::kCreate).status();
  // This also syncs the name of that mark.
  return done.ok() ? fs_.CreateDirs(base::JoinPath(building_member_, file_name::kSnapshots)) : done;
}

// After an error it moves everything back.
absl::Status StagedDirectory::MoveAll(const Moves& moves) {
  absl::Status done;
  size_t moved = 0;
  for (const auto& [from, to] : moves) {
    if (done.ok()) done = old_ && from == member_ ? old_->MoveMember(to) : fs_.Rename(from, to);
    if (!done.ok()) break;
    ++moved;
    done = fs_.SyncDir(ParentOf(to));
    if (done.ok() && ParentOf(from) != ParentOf(to)) done = fs_.SyncDir(ParentOf(from));
  }
  while (!done.ok() && moved > 0 && fs_.Rename(moves[moved - 1].second, moves[moved - 1].first).ok()) --moved;
  published_ = moved > 0;  // what is left is complete, or can be repeated
  return done;
}

absl::Status StagedDirectory::Publish() {
  // With a log in a place of its own, the database comes first: a member refuses a database without a log,
  // but would start empty with a log alone.
  Moves moves = {{building_member_, member_}};
  if (absl::Status given = GiveToOwner(); !given.ok()) return given;
  if (fills_wal_) {
    // A new log has one segment, and needs no other file.
    const absl::StatusOr<std::vector<std::string>> names = fs_.List(building_wal_);
    if (!names.ok()) return names.status();
    for (const std::string& name : *names) {
      if (name.ends_with(".wal"))
        moves.emplace_back(base::JoinPath(building_wal_, name), base::JoinPath(final_wal_, name));
    }
  } else if (!final_wal_.empty()) {
    moves.emplace_back(building_wal_, final_wal_);
  }
  absl::StatusOr<Moves> all = old_ ? old_->Prepare() : Moves();
  if (all.ok()) all->insert(all->end(), moves.begin(), moves.end());
  absl::Status done = all.ok() ? MoveAll(*all) : all.status();
  if (old_) done.Update(old_->Finish());
  if (!done.ok()) return done;
  // A mark or a stage that stays does no harm.
  if (fs_.Remove(base::JoinPath(member_, kLockFile)).ok()) fs_.SyncDir(member_).IgnoreError();
  RemoveStages().IgnoreError();
  if (std::vector<std::string> kept = old_ ? old_->Kept() : std::vector<std::string>(); !kept.empty()) {
    for (std::string& path : kept) path = "'" + absl::StrReplaceAll(path, {{"'", "'\\''"}}) + "'";
    KVD_LOG(kInfo,
            base::StrCat("the old data are kept. Once the cluster is healthy, remove them with `rm -r ",
                         absl::StrJoin(kept, " "), "`"));
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
