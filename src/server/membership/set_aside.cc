#include "server/membership/set_aside.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "base/strings.h"
#include "server/membership/member_files.h"

namespace kvd::server {
namespace {

std::string_view SuffixOf(AsideReason reason) {
  return reason == AsideReason::kRemoved ? ".removed" : ".broken";
}

std::string LogAsideIn(const std::string& wal_dir, AsideReason reason) {
  return base::JoinPath(wal_dir, base::StrCat("log", SuffixOf(reason)));
}

std::string UnfinishedLogIn(const std::string& wal_dir, AsideReason reason) {
  return LogAsideIn(wal_dir, reason) + ".unfinished";
}

// The paths that begin with `path` and the suffix of either reason.
std::vector<std::string> PathsBeside(base::FileSystem& fs, std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  const std::filesystem::path whole(path);
  const std::string parent = whole.has_parent_path() ? whole.parent_path().string() : ".";
  std::vector<std::string> paths;
  for (const std::string& name : fs.List(parent).value_or(std::vector<std::string>())) {
    for (const AsideReason reason : {AsideReason::kBroken, AsideReason::kRemoved}) {
      if (name.starts_with(base::StrCat(whole.filename().string(), SuffixOf(reason))))
        paths.push_back(base::JoinPath(parent, name));
    }
  }
  return paths;
}

// A member refuses to start if it cannot write to a directory within --wal-dir.
absl::Status CreateLike(base::FileSystem& fs, const std::string& dir, const std::string& model) {
  if (absl::Status made = fs.CreateDirs(dir); !made.ok() || !fs.is_real() || geteuid() != 0) return made;
  struct stat old = {};
  if (lstat(model.c_str(), &old) != 0 || lchown(dir.c_str(), old.st_uid, old.st_gid) == 0)
    return absl::OkStatus();
  return absl::ErrnoToStatus(errno, "cannot change the owner of " + dir);
}

}  // namespace

std::optional<AsideReason> ReasonOfName(std::string_view name) {
  if (name.starts_with(file_name::kBeforeRestore)) return AsideReason::kRestore;
  if (name == file_name::kBeforeSalvage) return AsideReason::kSalvage;
  for (const AsideReason reason : {AsideReason::kBroken, AsideReason::kRemoved}) {
    if (name.starts_with(base::StrCat(file_name::kMember, SuffixOf(reason)))) return reason;
  }
  return std::nullopt;
}

std::vector<std::string> MembersAside(base::FileSystem& fs, const std::string& data_dir) {
  std::vector<std::string> paths = PathsBeside(fs, MemberPath(data_dir));
  for (const std::string& whole : PathsBeside(fs, data_dir)) paths.push_back(MemberPath(whole));
  paths.push_back(MemberPath(base::JoinPath(data_dir, file_name::kBeforeSalvage)));
  std::erase_if(paths, [&fs](const std::string& path) { return !fs.Exists(path).value_or(true); });
  return paths;
}

std::vector<std::string> LogsAside(base::FileSystem& fs, const std::string& wal_dir) {
  std::vector<std::string> paths = PathsBeside(fs, base::JoinPath(wal_dir, "log"));
  for (std::string& whole : PathsBeside(fs, wal_dir)) paths.push_back(std::move(whole));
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

absl::StatusOr<std::string> MoveMemberAside(base::FileSystem& fs, const std::string& data_dir,
                                            AsideReason reason) {
  const std::string member = MemberPath(data_dir);
  const absl::StatusOr<bool> exists = fs.Exists(member);
  if (!exists.ok()) return exists.status();
  if (!*exists) return "";
  const std::string first = base::StrCat(member, SuffixOf(reason));
  std::string aside = FreeName(fs, first);
  absl::Status moved;
  if (reason == AsideReason::kRemoved && aside != first)
    moved = fs.Rename(first, std::exchange(aside, first));
  if (moved.ok()) moved = fs.Rename(member, aside);
  if (moved.ok()) moved = fs.SyncDir(data_dir);
  if (!moved.ok()) return moved;
  return aside;
}

absl::StatusOr<std::string> MoveLogAside(base::FileSystem& fs, const std::string& wal_dir,
                                         AsideReason reason) {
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
  const std::string aside = FreeName(fs, LogAsideIn(wal_dir, reason));
  if (moved.ok()) moved = fs.SyncDir(unfinished);
  if (moved.ok()) moved = fs.SyncDir(wal_dir);
  if (moved.ok()) moved = fs.Rename(unfinished, aside);
  if (moved.ok()) moved = fs.SyncDir(wal_dir);
  if (!moved.ok()) return moved;
  return aside;
}

absl::Status MoveRemovedAside(base::FileSystem& fs, const std::string& data_dir, const std::string& wal_dir) {
  absl::Status moved =
      wal_dir.empty() ? absl::OkStatus() : fs.CreateDirs(UnfinishedLogIn(wal_dir, AsideReason::kRemoved));
  if (moved.ok()) moved = MoveMemberAside(fs, data_dir, AsideReason::kRemoved).status();
  return moved.ok() ? FinishRemovedAside(fs, data_dir, wal_dir) : moved;
}

absl::Status FinishRemovedAside(base::FileSystem& fs, const std::string& data_dir,
                                const std::string& wal_dir) {
  const bool is_interrupted =
      !wal_dir.empty() && fs.Exists(UnfinishedLogIn(wal_dir, AsideReason::kRemoved)).value_or(false) &&
      fs.Exists(base::JoinPath(data_dir, file_name::kRemovedMember)).value_or(false) &&
      !fs.Exists(MemberPath(data_dir)).value_or(true);
  return is_interrupted ? MoveLogAside(fs, wal_dir, AsideReason::kRemoved).status() : absl::OkStatus();
}

}  // namespace kvd::server
