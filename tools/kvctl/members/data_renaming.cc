#include "members/data_renaming.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "base/strings.h"
#include "server/disk/data_version.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"

namespace kvd::ctl {
namespace {

absl::StatusOr<std::string> Sentence(const std::string& what, const absl::StatusOr<std::string>& aside) {
  return !aside.ok() || aside->empty() ? aside : base::StrCat(what, " is moved to ", *aside);
}

std::vector<std::string> NamesIn(const std::string& directory) {
  return base::PosixFileSystem().List(directory).value_or(std::vector<std::string>());
}

// The files that a restore, a removal or a repair has left count too.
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

absl::StatusOr<std::string> RenameLog(const std::string& wal_dir) {
  return Sentence("the log in " + wal_dir,
                  server::RenameLog(base::PosixFileSystem(), wal_dir, server::RenameReason::kBroken));
}

absl::StatusOr<std::string> RenameData(const std::string& data_dir) {
  absl::StatusOr<std::vector<std::string>> names = base::PosixFileSystem().List(data_dir);
  if (absl::IsNotFound(names.status())) return std::string();
  if (!names.ok()) return names.status();
  // An earlier run may have left these.
  std::erase_if(*names, [](const std::string& name) {
    return server::ReasonOfName(name) == server::RenameReason::kBroken;
  });
  if (names->empty()) return std::string();
  if (std::ranges::none_of(*names, IsFileOfMember))
    return base::StrCat(data_dir, " has no data of a member, and stays");
  const absl::StatusOr<server::MovedDirectory> moved = server::RenameDataDirectory(data_dir);
  if (!moved.ok()) return moved.status();
  return Sentence(moved->from, moved->to);
}

bool HasMemberData(const std::string& data_dir) {
  return !data_dir.empty() && base::PosixFileSystem().Exists(server::MemberPath(data_dir)).value_or(true);
}

uint64_t OwnerOfData(const std::string& data_dir) {
  if (data_dir.empty()) return 0;
  const auto version = server::ReadDataVersion(base::PosixFileSystem(), server::MemberPath(data_dir));
  return version.value_or(std::nullopt).value_or(server::DataVersion()).member_id;
}

std::vector<server::Member> OwnersOfRenamedData(const std::string& data_dir, uint64_t cluster_id) {
  if (data_dir.empty()) return {};
  base::FileSystem& fs = base::PosixFileSystem();
  std::vector<server::Member> owners;
  for (const std::string& dir : server::RenamedMembers(fs, data_dir, server::RenameReason::kBroken)) {
    const std::optional<server::DataVersion> version =
        server::ReadDataVersion(fs, dir).value_or(std::nullopt);
    if (!version || version->cluster_id != cluster_id) continue;
    for (server::Member& member : server::ReadPeers(fs, dir)) {
      if (member.id == version->member_id) owners.push_back(std::move(member));
    }
  }
  return owners;
}

}  // namespace kvd::ctl
