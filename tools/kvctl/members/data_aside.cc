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
#include <vector>

#include "base/file_system.h"
#include "base/strings.h"
#include "server/membership/member_files.h"
#include "server/membership/set_aside.h"

namespace kvd::ctl {
namespace {

absl::Status CannotMoveAside(const std::string& path) {
  return absl::UnavailableError(base::StrCat("cannot move ", path, " aside: ", std::strerror(errno)));
}

absl::StatusOr<std::string> Sentence(const std::string& what, const absl::StatusOr<std::string>& aside) {
  return !aside.ok() || aside->empty() ? aside : base::StrCat(what, " is moved to ", *aside);
}

// In one step, because a member that found an empty directory could found a cluster. The link keeps it from that, also
// in a container that does not see `aside`. Only root can give a directory away; for others, the member's user runs this.
bool ExchangeForEmpty(const std::string& directory, const struct stat& old, const std::string& aside) {
  if (mkdir(aside.c_str(), S_IRWXU) != 0) return false;
  const std::string link = server::MemberPath(aside) + ".broken";
  const std::string target = server::MemberPath("../" + std::filesystem::path(aside).filename().string());
  if (symlink(target.c_str(), link.c_str()) == 0 &&
      (geteuid() != 0 || chown(aside.c_str(), old.st_uid, old.st_gid) == 0) &&
      chmod(aside.c_str(), (old.st_mode & ALLPERMS) | S_IRWXU) == 0 &&
      renameat2(AT_FDCWD, directory.c_str(), AT_FDCWD, aside.c_str(), RENAME_EXCHANGE) == 0)
    return true;
  unlink(link.c_str());
  rmdir(aside.c_str());
  return false;
}

std::vector<std::string> NamesIn(const std::string& directory) {
  return base::PosixFileSystem().List(directory).value_or(std::vector<std::string>());
}

// Also what a restore, a removal or a repair has left counts.
bool IsFileOfMember(const std::string& name) {
  return name == "member" || name.starts_with("member.");
}

bool HasMemberFiles(const std::string& directory) {
  return std::ranges::any_of(NamesIn(directory), IsFileOfMember);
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
  return Sentence("the log in " + wal_dir,
                  server::MoveLogAside(base::PosixFileSystem(), wal_dir, server::AsideReason::kBroken));
}

absl::StatusOr<std::string> MoveDataAside(const std::string& data_dir) {
  std::string directory = data_dir;
  while (directory.size() > 1 && directory.back() == '/') directory.pop_back();
  struct stat old = {};
  if (lstat(directory.c_str(), &old) != 0) {
    if (errno == ENOENT) return std::string();
    return CannotMoveAside(directory);
  }
  base::FileSystem& fs = base::PosixFileSystem();
  absl::StatusOr<std::vector<std::string>> names = fs.List(directory);
  if (!names.ok()) return names.status();
  // An earlier run may have left these.
  std::erase_if(*names, [](const std::string& name) {
    return server::ReasonOfName(name) == server::AsideReason::kBroken;
  });
  if (names->empty()) return std::string();
  if (std::ranges::none_of(*names, IsFileOfMember))
    return base::StrCat(directory, " has no data of a member, and stays");
  const std::string aside = server::FreeName(fs, directory + ".broken");
  if (!S_ISLNK(old.st_mode) && ExchangeForEmpty(directory, old, aside)) return Sentence(directory, aside);
  return Sentence(server::MemberPath(directory),
                  server::MoveMemberAside(fs, directory, server::AsideReason::kBroken));
}

}  // namespace kvd::ctl
