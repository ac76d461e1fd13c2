#include "members/data_aside.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <vector>

#include "base/file_system.h"
#include "base/strings.h"
#include "server/membership/member_files.h"

namespace kvd::ctl {
namespace {

std::string FreeNameAside(const std::string& path) {
  std::error_code error;
  std::string aside = path + ".broken";
  for (int i = 1; std::filesystem::exists(aside, error); ++i) aside = base::StrCat(path, ".broken.", i);
  return aside;
}

absl::Status CannotMoveAside(const std::string& path) {
  return absl::UnavailableError(base::StrCat("cannot move ", path, " aside: ", std::strerror(errno)));
}

absl::StatusOr<std::string> MoveMemberAside(const std::string& directory) {
  const std::string member = server::MemberPath(directory);
  const std::string aside = FreeNameAside(member);
  if (std::rename(member.c_str(), aside.c_str()) == 0) return base::StrCat(member, " is moved to ", aside);
  if (errno == ENOENT) return std::string();
  return CannotMoveAside(member);
}

std::vector<std::string> NamesIn(const std::string& directory) {
  return base::PosixFileSystem().List(directory).value_or(std::vector<std::string>());
}

// Also what a restore, a removal or a repair has left counts.
bool HasMemberFiles(const std::string& directory) {
  return std::ranges::any_of(NamesIn(directory), [](const std::string& name) {
    return name == "member" || name.starts_with("member.");
  });
}

// RocksDB locks its file with fcntl, and etcd with flock.
bool IsLocked(const std::string& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return false;
  struct flock range = {};
  range.l_type = F_WRLCK;
  const bool is_locked = (fcntl(fd, F_GETLK, &range) == 0 && range.l_type != F_UNLCK) ||
                         (flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK);
  close(fd);
  return is_locked;
}

}  // namespace

bool IsInUse(const std::string& data_dir, const std::string& wal_dir) {
  const std::string databases = server::MemberPath(data_dir, server::file_name::kDatabases);
  for (const std::string& name : NamesIn(databases)) {
    if (IsLocked(base::StrCat(databases, "/", name, "/LOCK"))) return true;
  }
  // During a self-repair, a member has only its log open.
  return IsLocked(server::EtcdDatabasePath(data_dir)) ||
         IsLocked((wal_dir.empty() ? server::MemberPath(data_dir, server::file_name::kLog) : wal_dir) +
                  "/lock");
}

absl::Status CheckIsNoParentOfMembers(const std::string& data_dir) {
  if (HasMemberFiles(data_dir)) return absl::OkStatus();
  for (const std::string& name : NamesIn(data_dir)) {
    if (const std::string inner = base::JoinPath(data_dir, name); HasMemberFiles(inner))
      return absl::InvalidArgumentError(base::StrCat(data_dir, " is no data directory, but ", inner,
                                                     " is one. Pass the member's own --data-dir"));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> MoveLogAside(const std::string& wal_dir) {
  base::FileSystem& fs = base::PosixFileSystem();
  absl::StatusOr<std::vector<std::string>> names = fs.List(wal_dir);
  if (absl::IsNotFound(names.status())) return std::string();
  if (!names.ok()) return names.status();
  std::erase_if(*names, [](const std::string& name) { return !name.ends_with(".wal") && name != "synced"; });
  if (names->empty()) return std::string();
  const std::string aside = FreeNameAside(base::JoinPath(wal_dir, "log"));
  absl::Status moved = fs.CreateDirs(aside);
  // A member refuses to start if it cannot write to a directory within --wal-dir.
  struct stat old = {};
  if (moved.ok() && geteuid() == 0 && lstat(base::JoinPath(wal_dir, names->front()).c_str(), &old) == 0 &&
      lchown(aside.c_str(), old.st_uid, old.st_gid) != 0)
    return CannotMoveAside(wal_dir);
  for (const std::string& name : *names) {
    if (moved.ok()) moved = fs.Rename(base::JoinPath(wal_dir, name), base::JoinPath(aside, name));
  }
  if (!moved.ok()) return moved;
  return base::StrCat("the log in ", wal_dir, " is moved to ", aside);
}

absl::StatusOr<std::string> MoveDataAside(const std::string& data_dir) {
  std::string directory = data_dir;
  while (directory.size() > 1 && directory.back() == '/') directory.pop_back();
  struct stat old = {};
  if (lstat(directory.c_str(), &old) != 0) {
    if (errno == ENOENT) return std::string();
    return CannotMoveAside(directory);
  }
  if (S_ISLNK(old.st_mode)) return MoveMemberAside(directory);
  const absl::StatusOr<std::vector<std::string>> names = base::PosixFileSystem().List(directory);
  if (!names.ok()) return names.status();
  if (names->empty()) return std::string();
  if (!HasMemberFiles(directory)) return base::StrCat(directory, " has no data of a member, and stays");

  const std::string aside = FreeNameAside(directory);
  if (std::rename(directory.c_str(), aside.c_str()) != 0) {
    if (errno == EBUSY || errno == EXDEV) return MoveMemberAside(directory);
    return CannotMoveAside(directory);
  }
  const std::string moved = base::StrCat(directory, " is moved to ", aside);
  // Only root can give a directory away. For others, the member's user is the one who runs this.
  if (mkdir(directory.c_str(), S_IRWXU) != 0 ||
      (geteuid() == 0 && chown(directory.c_str(), old.st_uid, old.st_gid) != 0) ||
      chmod(directory.c_str(), (old.st_mode & ALLPERMS) | S_IRWXU) != 0) {
    return absl::UnavailableError(
        base::StrCat(moved, ", but an empty one cannot be made in its place: ", std::strerror(errno)));
  }
  return moved;
}

}  // namespace kvd::ctl
