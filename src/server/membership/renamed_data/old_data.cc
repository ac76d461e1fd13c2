#include "server/membership/renamed_data/old_data.h"

#include <algorithm>
#include <cerrno>

#include "absl/strings/numbers.h"
#include "base/io_error.h"
#include "base/strings.h"
#include "server/membership/member_files.h"
#include "server/membership/renamed_data/renames.h"

namespace kvd::server {
namespace {

constexpr std::string_view kLockOfLog = "lock";

std::string UnfinishedIn(const std::string& parent) {
  return base::JoinPath(parent, file_name::kBeforeUnfinishedRestore);
}

std::string NumberedIn(const std::string& parent, uint64_t number) {
  return base::JoinPath(parent, base::StrCat(file_name::kBeforeRestore, number));
}

// Ascending.
std::vector<uint64_t> NumbersIn(base::FileSystem& fs, const std::string& parent) {
  std::vector<uint64_t> numbers;
  for (const std::string& name : fs.List(parent).value_or(std::vector<std::string>())) {
    uint64_t number = 0;
    if (name.starts_with(file_name::kBeforeRestore) &&
        absl::SimpleAtoi(name.substr(file_name::kBeforeRestore.size()), &number))
      numbers.push_back(number);
  }
  std::ranges::sort(numbers);
  return numbers;
}

}  // namespace

OldData::OldData(std::string data_dir, std::string wal_dir, bool is_separate, base::FileSystem& fs)
    : data_dir_(std::move(data_dir)), wal_dir_(std::move(wal_dir)), fs_(fs) {
  if (is_separate) parents_.push_back(wal_dir_);
  parents_.push_back(data_dir_);
}

absl::Status OldData::Claim() {
  if (log_lock_ != nullptr || etcd_lock_ != nullptr) return absl::OkStatus();
  for (const auto& [file, held] : {std::pair(base::JoinPath(wal_dir_, kLockOfLog), &log_lock_),
                                   std::pair(EtcdDatabasePath(data_dir_), &etcd_lock_)}) {
    if (!fs_.Exists(file).value_or(true)) continue;
    absl::StatusOr<std::unique_ptr<base::FileLock>> lock = fs_.Lock(file);
    if (absl::IsUnavailable(lock.status()))
      return absl::UnavailableError(
          base::StrCat("a member or another restore runs on ", data_dir_, ": stop it first"));
    if (!lock.ok()) return lock.status();
    *held = *std::move(lock);
  }
  return LogFiles().status();
}

absl::StatusOr<std::vector<std::string>> OldData::LogFiles() const {
  if (parents_.size() == 1) return std::vector<std::string>();
  absl::StatusOr<std::vector<std::string>> names = fs_.List(wal_dir_);
  if (absl::IsNotFound(names.status())) return std::vector<std::string>();
  if (!names.ok()) return names;
  const bool is_of_a_log = std::ranges::any_of(*names, [](const std::string& name) {
    return name == kLockOfLog || name.ends_with(".wal") || name.starts_with(file_name::kBeforeRestore);
  });
  std::erase_if(*names, [this](const std::string& name) {
    return name == kLockOfLog || name == "lost+found" || fs_.List(base::JoinPath(wal_dir_, name)).ok();
  });
  if (is_of_a_log || names->empty()) return names;
  return absl::FailedPreconditionError(
      base::StrCat("wal-dir \"", wal_dir_, "\" has no log, but other files, such as ", names->front()));
}

// "member" leaves first, and the new one arrives after the old log has left. So without "member", each file of the log
// is an old one.
absl::StatusOr<Moves> OldData::Prepare() {
  if (absl::Status finished = Finish(); !finished.ok()) return finished;
  const absl::StatusOr<bool> has_member = fs_.Exists(MemberPath(data_dir_));
  if (!has_member.ok()) return has_member.status();
  const absl::StatusOr<std::vector<std::string>> files = LogFiles();
  if (!files.ok()) return files.status();
  Moves moves;
  if (*has_member) moves.emplace_back(MemberPath(data_dir_), MemberPath(UnfinishedIn(data_dir_)));
  for (const std::string& name : *files)
    moves.emplace_back(base::JoinPath(wal_dir_, name), base::JoinPath(UnfinishedIn(wal_dir_), name));
  for (const auto& [from, to] : moves) {
    if (fs_.Exists(to).value_or(true))
      return absl::AlreadyExistsError(base::StrCat("cannot rename ", from, ", because ", to, " exists"));
    if (absl::Status made = CreateLike(fs_, to.substr(0, to.rfind('/')), from); !made.ok()) return made;
  }
  return moves;
}

// An SMB share refuses to rename a directory with an open file, such as these locks. They are needless there, because
// it also refuses while a member runs.
absl::Status OldData::MoveMember(const std::string& to) {
  absl::Status moved = fs_.Rename(MemberPath(data_dir_), to);
  if (!absl::IsPermissionDenied(moved) && base::ErrnoOf(moved) != EBUSY) return moved;
  etcd_lock_.reset();
  if (parents_.size() == 1) log_lock_.reset();
  return fs_.Rename(MemberPath(data_dir_), to);
}

absl::Status OldData::Finish() {
  const absl::StatusOr<bool> has_member = fs_.Exists(MemberPath(data_dir_));
  if (!has_member.ok() || !*has_member) return has_member.status();
  uint64_t number = 1;
  for (const std::string& parent : parents_) {
    const absl::StatusOr<std::vector<std::string>> names = fs_.List(UnfinishedIn(parent));
    if (absl::IsNotFound(names.status())) continue;
    // Both directories get the same number, also if a crash comes between them.
    for (const std::string& dir : {parent, data_dir_}) {
      for (const uint64_t taken : NumbersIn(fs_, dir)) number = std::max(number, taken + 1);
    }
    absl::Status done = names.ok() && names->empty()
                            ? fs_.Remove(UnfinishedIn(parent))
                            : fs_.Rename(UnfinishedIn(parent), NumberedIn(parent, number));
    if (done.ok()) done = fs_.SyncDir(parent);
    if (!done.ok()) return done;
  }
  return absl::OkStatus();
}

std::vector<OldData::Place> OldData::Places() const {
  const bool is_separate = parents_.size() > 1;
  std::vector<Place> places = {{data_dir_, wal_dir_},
                               {UnfinishedIn(data_dir_), is_separate ? UnfinishedIn(wal_dir_) : ""}};
  for (const uint64_t number : NumbersIn(fs_, data_dir_))
    places.insert(places.begin() + 2,
                  {NumberedIn(data_dir_, number), is_separate ? NumberedIn(wal_dir_, number) : ""});
  return places;
}

std::vector<std::string> OldData::Kept() const {
  std::vector<std::string> kept;
  for (const std::string& parent : parents_) {
    for (const uint64_t number : NumbersIn(fs_, parent)) kept.push_back(NumberedIn(parent, number));
  }
  return kept;
}

}  // namespace kvd::server
