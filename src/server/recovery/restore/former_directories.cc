#include "server/recovery/restore/former_directories.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/file_system.h"
#include "server/disk/data_version.h"
#include "server/disk/member_disk.h"
#include "server/membership/member_files.h"
#include "server/membership/version.h"
#include "storage/engine/rocks_peek.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

// No log has more entries that its database lacks.
constexpr int64_t kMostUnflushedEntries = 100'000'000;

// Nothing if the log is elsewhere, or cannot be read.
std::optional<int64_t> EntriesAfter(base::FileSystem& fs, const std::string& wal_dir, uint64_t applied) {
  const absl::StatusOr<std::vector<wal::SnapshotMarker>> markers = wal::Wal::ReadSnapshotMarkers(fs, wal_dir);
  if (!markers.ok() || markers->empty()) return std::nullopt;
  const absl::StatusOr<wal::Contents> log = wal::Wal::Read(fs, wal_dir, markers->back());
  if (!log.ok()) return std::nullopt;
  const uint64_t last = markers->back().index + log->entries.size();
  return last > applied ? static_cast<int64_t>(last - applied) : 0;
}

// The log is read only if it can decide whether the directory is beyond `limit`.
std::optional<FormerDirectory> ReadFormer(base::FileSystem& fs, const OldData::Place& place, bool has_run,
                                          int64_t limit) {
  const DiskOptions disk = DiskOptionsFor(place.data_dir, place.wal_dir);
  const absl::StatusOr<std::string> active =
      base::ReadFile(fs, base::JoinPath(disk.backend_dir, file_name::kActive));
  if (!active.ok()) return std::nullopt;
  const absl::StatusOr<storage::MetaState> state = storage::PeekRocksState(
      base::JoinPath(disk.backend_dir, std::string(absl::StripAsciiWhitespace(*active))));
  if (!state.ok()) return std::nullopt;
  FormerDirectory former{place.data_dir, state->revision};
  if (!has_run || state->revision > limit || limit - state->revision > kMostUnflushedEntries) return former;
  const std::optional<int64_t> entries = EntriesAfter(fs, disk.wal_dir, state->applied_index);
  former.lacks_log = !entries.has_value();
  former.revision += entries.value_or(kMostUnflushedEntries);
  return former;
}

bool HasSuffixAfter(const std::string& name, const std::string& stem) {
  return name.size() > stem.size() && name.starts_with(stem) &&
         !absl::ascii_isalnum(static_cast<unsigned char>(name[stem.size()]));
}

}  // namespace

DiskOptions DiskOptionsFor(const std::string& data_dir, const std::string& wal_dir) {
  return DiskOptionsIn(MemberPath(data_dir), wal_dir);
}

DiskOptions DiskOptionsIn(const std::string& member_dir, const std::string& wal_dir) {
  DiskOptions options;
  options.member_dir = member_dir;
  options.wal_dir = wal_dir.empty() ? base::JoinPath(options.member_dir, file_name::kLog) : wal_dir;
  options.snap_dir = base::JoinPath(options.member_dir, file_name::kSnapshots);
  options.backend_dir = base::JoinPath(options.member_dir, file_name::kDatabases);
  options.program_version = std::string(KvdVersion());
  return options;
}

absl::Status CheckStoppedWithOwnLog(const DiskOptions& disk) {
  base::FileSystem& fs = base::PosixFileSystem();
  for (const std::string& database : fs.List(disk.backend_dir).value_or(std::vector<std::string>())) {
    // RocksDB takes a record lock, which FileSystem::Lock does not see.
    const int file = open(base::JoinPath(disk.backend_dir, database + "/LOCK").c_str(), O_RDONLY | O_CLOEXEC);
    if (file < 0) continue;
    const bool is_locked = lockf(file, F_TEST, 0) != 0;
    close(file);
    if (is_locked) return absl::UnavailableError("a member runs on " + disk.member_dir + ": stop it first");
  }
  const std::optional<DataVersion> own = ReadDataVersion(fs, disk.member_dir).value_or(std::nullopt);
  const auto markers = wal::Wal::ReadSnapshotMarkers(fs, disk.wal_dir);
  if (!own || !markers.ok() || markers->empty()) return absl::OkStatus();
  const absl::StatusOr<wal::Contents> log = wal::Wal::Read(fs, disk.wal_dir, markers->back());
  if (!log.ok() || log->metadata == EncodeLogMetadata(own->member_id, own->cluster_id))
    return absl::OkStatus();
  return absl::FailedPreconditionError("wal-dir \"" + disk.wal_dir +
                                       "\" has the log of another member than " + disk.member_dir);
}

std::vector<FormerDirectory> DirectoriesBeyond(const std::string& data_dir, const RestoredIdentity& identity,
                                               int64_t revision) {
  base::FileSystem& fs = base::PosixFileSystem();
  std::error_code error;
  std::filesystem::path target = std::filesystem::absolute(data_dir, error).lexically_normal();
  if (!target.has_filename()) target = target.parent_path();
  const absl::StatusOr<std::vector<std::string>> names = fs.List(target.parent_path().string());
  std::vector<FormerDirectory> found;
  if (!names.ok()) return found;
  for (const std::string& name : *names) {
    if (name == target.filename()) continue;
    const std::string path = (target.parent_path() / name).string();
    const DiskOptions disk = DiskOptionsFor(path, "");
    const absl::StatusOr<std::optional<DataVersion>> read = ReadDataVersion(fs, disk.member_dir);
    const std::optional<DataVersion> version = read.value_or(std::nullopt);
    if (!version) continue;
    const bool is_same = version->member_id == identity.member_id;
    const auto is_that = [&](const Member& member) { return member.id == version->member_id; };
    if (!is_same && std::any_of(identity.members.begin(), identity.members.end(), is_that)) continue;
    std::optional<FormerDirectory> former = ReadFormer(fs, {path, ""}, !version->is_restored, revision);
    if (!former || former->revision <= revision) continue;
    former->was_renamed = is_same && HasSuffixAfter(name, target.filename().string());
    found.push_back(*std::move(former));
  }
  return found;
}

absl::StatusOr<int64_t> RevisionOf(const OldData& old, int64_t limit) {
  base::FileSystem& fs = base::PosixFileSystem();
  int64_t highest = 0;
  for (const OldData::Place& place : old.Places()) {
    const DiskOptions disk = DiskOptionsFor(place.data_dir, place.wal_dir);
    const std::optional<DataVersion> version = ReadDataVersion(fs, disk.member_dir).value_or(std::nullopt);
    const bool has_run = version ? !version->is_restored
                                 : fs.Exists(disk.backend_dir).value_or(true) ||
                                       fs.Exists(EtcdDatabasePath(place.data_dir)).value_or(true);
    if (!has_run) continue;
    const std::optional<FormerDirectory> former = ReadFormer(fs, place, has_run, limit);
    // Earlier data were behind the ones that replaced them, unless the operator has chosen otherwise.
    if (!former && highest == 0)
      return absl::DataLossError("the revision of the old data in " + disk.member_dir + " cannot be read");
    if (former) highest = std::max(highest, former->revision);
  }
  return highest;
}

}  // namespace kvd::server
