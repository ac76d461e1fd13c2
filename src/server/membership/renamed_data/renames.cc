#include "server/membership/renamed_data/renames.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/strings.h"
#include "server/membership/member_files.h"

namespace kvd::server {
namespace {

std::string_view SuffixOf(RenameReason reason) {
  return reason == RenameReason::kRemoved ? ".removed" : file_name::kBrokenSuffix;
}

std::string UnfinishedLogIn(const std::string& wal_dir, RenameReason reason) {
  return RenamedLogIn(wal_dir, reason) + ".unfinished";
}

// The paths that begin with `path` and the suffix of the reason.
void AddPathsBeside(base::FileSystem& fs, std::string path, RenameReason reason,
                    std::vector<std::string>& paths) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  const std::filesystem::path whole(path);
  const std::string parent = whole.has_parent_path() ? whole.parent_path().string() : ".";
  for (const std::string& name : fs.List(parent).value_or(std::vector<std::string>())) {
    if (name.starts_with(base::StrCat(whole.filename().string(), SuffixOf(reason))))
      paths.push_back(base::JoinPath(parent, name));
  }
}

// A volume that is mounted within the directory, such as that of the log, would move with it.
bool HasMountPoint(base::FileSystem& fs, const std::string& directory) {
  return std::ranges::any_of(
      fs.List(directory).value_or(std::vector<std::string>()), [&](const std::string& name) {
        struct statx facts = {};
        return name != file_name::kMember &&
               statx(AT_FDCWD, base::JoinPath(directory, name).c_str(), AT_SYMLINK_NOFOLLOW, 0, &facts) ==
                   0 &&
               (facts.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
      });
}

// The directories are exchanged in one step, because a member that saw an empty directory could create a new
// cluster. The link prevents that, even in a container that cannot see the renamed directory. Only root can
// change the owner of a directory, so otherwise the member's own user must run this.
bool ExchangeForEmpty(const std::string& directory, const struct stat& old, const std::string& aside) {
  if (mkdir(aside.c_str(), S_IRWXU) != 0) return false;
  const std::string link = base::StrCat(MemberPath(aside), file_name::kBrokenSuffix);
  const std::string target = MemberPath("../" + std::filesystem::path(aside).filename().string());
  if (symlink(target.c_str(), link.c_str()) == 0 &&
      (geteuid() != 0 || chown(aside.c_str(), old.st_uid, old.st_gid) == 0) &&
      chmod(aside.c_str(), (old.st_mode & ALLPERMS) | S_IRWXU) == 0 &&
      renameat2(AT_FDCWD, directory.c_str(), AT_FDCWD, aside.c_str(), RENAME_EXCHANGE) == 0)
    return true;
  unlink(link.c_str());
  rmdir(aside.c_str());
  return false;
}

}  // namespace

std::string RenamedLogIn(const std::string& wal_dir, RenameReason reason) {
  return base::JoinPath(wal_dir, base::StrCat("log", SuffixOf(reason)));
}

// A member refuses to start if it cannot write to a directory within --wal-dir.
absl::Status CreateLike(base::FileSystem& fs, const std::string& dir, const std::string& model) {
  if (absl::Status made = fs.CreateDirs(dir); !made.ok() || !fs.is_real() || geteuid() != 0) return made;
  struct stat old = {};
  if (lstat(model.c_str(), &old) != 0 || lchown(dir.c_str(), old.st_uid, old.st_gid) == 0)
    return absl::OkStatus();
  return absl::ErrnoToStatus(errno, "cannot change the owner of " + dir);
}

std::optional<RenameReason> ReasonOfName(std::string_view name) {
  if (name.starts_with(file_name::kBeforeRestore)) return RenameReason::kRestore;
  if (name == file_name::kBeforeSalvage) return RenameReason::kSalvage;
  for (const RenameReason reason : {RenameReason::kBroken, RenameReason::kRemoved}) {
    if (name.starts_with(base::StrCat(file_name::kMember, SuffixOf(reason)))) return reason;
  }
  return std::nullopt;
}

std::vector<std::string> RenamedMembers(base::FileSystem& fs, const std::string& data_dir,
                                        RenameReason reason) {
  std::vector<std::string> paths, whole_directories;
  if (reason == RenameReason::kSalvage) {
    whole_directories.push_back(base::JoinPath(data_dir, file_name::kBeforeSalvage));
  } else if (reason != RenameReason::kRestore) {
    AddPathsBeside(fs, MemberPath(data_dir), reason, paths);
    AddPathsBeside(fs, data_dir, reason, whole_directories);
  }
  for (const std::string& whole : whole_directories) paths.push_back(MemberPath(whole));
  std::erase_if(paths, [&fs](const std::string& path) { return !fs.Exists(path).value_or(true); });
  return paths;
}

std::vector<std::string> RenamedMembers(base::FileSystem& fs, const std::string& data_dir) {
  std::vector<std::string> paths;
  for (const RenameReason reason : {RenameReason::kBroken, RenameReason::kRemoved, RenameReason::kSalvage}) {
    for (std::string& path : RenamedMembers(fs, data_dir, reason)) paths.push_back(std::move(path));
  }
  return paths;
}

std::vector<std::string> RenamedLogs(base::FileSystem& fs, const std::string& wal_dir) {
  std::vector<std::string> paths;
  for (const std::string& path : {base::JoinPath(wal_dir, "log"), wal_dir}) {
    for (const RenameReason reason : {RenameReason::kBroken, RenameReason::kRemoved})
      AddPathsBeside(fs, path, reason, paths);
  }
  return paths;
}

// A link that leads nowhere takes its name too, so this looks at the listing.
std::string FreeName(base::FileSystem& fs, const std::string& path) {
  const std::filesystem::path whole(path);
  const std::vector<std::string> taken = fs.List(whole.has_parent_path() ? whole.parent_path().string() : ".")
                                             .value_or(std::vector<std::string>());
  std::string number;
  for (int i = 1; std::ranges::count(taken, whole.filename().string() + number) > 0; ++i)
    number = base::StrCat(".", i);
  return path + number;
}

absl::StatusOr<std::string> RenameMemberData(base::FileSystem& fs, const std::string& data_dir,
                                             RenameReason reason) {
  const std::string member = MemberPath(data_dir);
  const absl::StatusOr<bool> exists = fs.Exists(member);
  if (!exists.ok()) return exists.status();
  if (!*exists) return "";
  const std::string first = base::StrCat(member, SuffixOf(reason));
  std::string aside = FreeName(fs, first);
  absl::Status moved;
  if (reason == RenameReason::kRemoved && aside != first)
    moved = fs.Rename(first, std::exchange(aside, first));
  if (moved.ok()) moved = fs.Rename(member, aside);
  if (moved.ok()) moved = fs.SyncDir(data_dir);
  if (!moved.ok()) return moved;
  return aside;
}

absl::StatusOr<std::string> RenameLog(base::FileSystem& fs, const std::string& wal_dir, RenameReason reason) {
  absl::StatusOr<std::vector<std::string>> names = fs.List(wal_dir);
  if (absl::IsNotFound(names.status())) return "";
  if (!names.ok()) return names.status();
  std::erase_if(*names, [](const std::string& name) { return !name.ends_with(".wal") && name != "synced"; });
  const std::string unfinished = UnfinishedLogIn(wal_dir, reason);
  if (names->empty() && !fs.Exists(unfinished).value_or(false)) return "";
  absl::Status moved;
  if (!names->empty()) moved = CreateLike(fs, unfinished, base::JoinPath(wal_dir, names->front()));
  for (const std::string& name : *names) {
    if (moved.ok()) moved = fs.Rename(base::JoinPath(wal_dir, name), base::JoinPath(unfinished, name));
  }
  const std::string aside = FreeName(fs, RenamedLogIn(wal_dir, reason));
  if (moved.ok()) moved = fs.SyncDir(unfinished);
  if (moved.ok()) moved = fs.SyncDir(wal_dir);
  if (moved.ok()) moved = fs.Rename(unfinished, aside);
  if (moved.ok()) moved = fs.SyncDir(wal_dir);
  if (!moved.ok()) return moved;
  return aside;
}

absl::StatusOr<MovedDirectory> RenameDataDirectory(std::string data_dir) {
  while (data_dir.size() > 1 && data_dir.back() == '/') data_dir.pop_back();
  struct stat old = {};
  if (lstat(data_dir.c_str(), &old) != 0)
    return absl::ErrnoToStatus(errno, "cannot move " + data_dir + " aside");
  base::FileSystem& fs = base::PosixFileSystem();
  const std::string aside = FreeName(fs, base::StrCat(data_dir, file_name::kBrokenSuffix));
  if (!S_ISLNK(old.st_mode) && !HasMountPoint(fs, data_dir) && ExchangeForEmpty(data_dir, old, aside))
    return MovedDirectory{data_dir, aside};
  const absl::StatusOr<std::string> member = RenameMemberData(fs, data_dir, RenameReason::kBroken);
  if (!member.ok()) return member.status();
  return MovedDirectory{MemberPath(data_dir), *member};
}

bool IsLinkToRenamedData(base::FileSystem& fs, const std::string& path) {
  if (!fs.is_real() || ReasonOfName(std::filesystem::path(path).filename().string()) != RenameReason::kBroken)
    return false;
  // The operator may have made `member` a link, and have renamed that link.
  std::error_code no_link;
  const std::filesystem::path target = std::filesystem::read_symlink(path, no_link);
  return !no_link && target.filename() == file_name::kMember && target.parent_path().parent_path() == ".." &&
         target.parent_path().filename().string().find(file_name::kBrokenSuffix) != std::string::npos;
}

void RemoveLinksToRenamedData(base::FileSystem& fs, const std::string& data_dir) {
  if (!fs.is_real()) return;
  for (const std::string& name : fs.List(data_dir).value_or(std::vector<std::string>())) {
    if (const std::string path = base::JoinPath(data_dir, name); IsLinkToRenamedData(fs, path))
      unlink(path.c_str());
  }
}

// The exchange is one step, because a member that saw no data would create an empty cluster.
absl::Status ExchangeForSalvaged(const std::string& data_dir) {
  const std::string member = MemberPath(data_dir);
  const std::string other = MemberPath(base::JoinPath(data_dir, file_name::kBeforeSalvage));
  if (renameat2(AT_FDCWD, other.c_str(), AT_FDCWD, member.c_str(), RENAME_EXCHANGE) == 0)
    return absl::OkStatus();
  return absl::ErrnoToStatus(
      errno, base::StrCat("the restored data are in ", other, "; cannot exchange them with ", member));
}

absl::Status RenameRemoved(base::FileSystem& fs, const std::string& data_dir, const std::string& wal_dir) {
  absl::Status moved =
      wal_dir.empty() ? absl::OkStatus() : fs.CreateDirs(UnfinishedLogIn(wal_dir, RenameReason::kRemoved));
  if (moved.ok()) moved = RenameMemberData(fs, data_dir, RenameReason::kRemoved).status();
  return moved.ok() ? FinishRenamingRemoved(fs, data_dir, wal_dir) : moved;
}

absl::Status FinishRenamingRemoved(base::FileSystem& fs, const std::string& data_dir,
                                   const std::string& wal_dir) {
  const bool is_interrupted =
      !wal_dir.empty() && fs.Exists(UnfinishedLogIn(wal_dir, RenameReason::kRemoved)).value_or(false) &&
      fs.Exists(base::JoinPath(data_dir, file_name::kRemovedMember)).value_or(false) &&
      !fs.Exists(MemberPath(data_dir)).value_or(true);
  return is_interrupted ? RenameLog(fs, wal_dir, RenameReason::kRemoved).status() : absl::OkStatus();
}

}  // namespace kvd::server
