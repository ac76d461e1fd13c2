#include "client/backup_file.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <tuple>
#include <utility>

#include "base/bytes.h"
#include "base/io_error.h"
#include "base/json.h"
#include "base/output_path.h"
#include "base/strings.h"
#include "storage/image/image_reader.h"

namespace kvd::embed {
namespace {

using storage::image::ImageReader;

// Where a backup stands in the history of its cluster.
struct BackupPosition {
  uint64_t revision = 0;
  uint64_t log_index = 0;  // also counts changes of users and leases
  // IDs, also of removed members, and peer URLs. A recovery changes the IDs, and a move changes the URLs.
  std::set<std::string> members;
};

absl::StatusOr<BackupPosition> PositionOfBackup(const ImageReader& reader,
                                                absl::FunctionRef<absl::Status()> go_on) {
  const auto number = [](std::string_view bytes) {
    return bytes.size() < sizeof(uint64_t) ? uint64_t{0} : base::LoadBigEndian64(bytes.data());
  };
  BackupPosition at;
  for (const std::string_view bucket : {"key", "meta", "members", "members_removed"}) {
    const absl::Status read = reader.ForEach(bucket, [&](std::string_view key, std::string_view value) {
      if (bucket == "key") {
        at.revision = number(key);
      } else if (bucket != "meta") {
        at.members.emplace(key);
        for (std::string& url : base::GetStrings(base::ParseJson(value).value_or(nullptr), "peerURLs"))
          at.members.insert(std::move(url));
      } else if (key == "consistent_index") {
        at.log_index = number(value);
      } else if (key.ends_with("CompactRev")) {
        at.revision = std::max(at.revision, number(value));  // a compaction can remove the last revision
      }
      return go_on();
    });
    if (!read.ok() && !absl::IsNotFound(read)) return read;
  }
  return at;
}

absl::Status KeepsOldBackup(const std::string& path, std::string_view why) {
  return absl::FailedPreconditionError(base::StrCat(path, " is not replaced: ", why, ". Save to a new file"));
}

}  // namespace

absl::Status BackupFile::Create(std::string path, const std::string& part) {
  absl::StatusOr<std::unique_ptr<base::File>> file = fs_.Open(part, base::FileSystem::Mode::kCreateNew);
  if (!file.ok()) return file.status();
  path_ = std::move(path);
  file_ = *std::move(file);
  return absl::OkStatus();
}

absl::Status BackupFile::Append(std::string_view bytes) {
  return file_->WriteAt(std::exchange(size_, size_ + bytes.size()), bytes);
}

// Returns "" if nothing needs to be kept.
absl::StatusOr<std::string> BackupFile::NameForOldFile(Source source,
                                                       absl::FunctionRef<absl::Status()> go_on) {
  const auto file = fs_.Open(path_, base::FileSystem::Mode::kRead);
  const auto reader = file.ok() ? ImageReader::Open(**file) : file.status();
  // EIO is kDataLoss too, but says nothing about the content.
  const bool is_other_data = absl::IsDataLoss(reader.status()) && base::ErrnoOf(reader.status()) == 0;
  if (absl::IsNotFound(reader.status()) || is_other_data) return "";
  if (source == Source::kMaybeWrong) return KeepsOldBackup(path_, "the member may have wrong data");
  const auto old = reader.ok() ? PositionOfBackup(**reader, go_on) : reader.status();
  if (absl::IsCancelled(old.status())) return old.status();
  if (!old.ok()) {
    if (source == Source::kCurrent) return "";
    return KeepsOldBackup(path_, base::StrCat("it may be newer (", old.status().message(), ")"));
  }
  const auto own_reader = ImageReader::Open(*file_);
  const auto own = own_reader.ok() ? PositionOfBackup(**own_reader, go_on) : own_reader.status();
  if (!own.ok()) return own.status();
  if (source == Source::kMaybeBehind &&
      std::tie(old->revision, old->log_index) > std::tie(own->revision, own->log_index)) {
    return KeepsOldBackup(path_, base::StrCat("it is newer (revision ", old->revision, ") than the data of ",
                                              "this member without a quorum (revision ", own->revision, ")"));
  }
  // A cluster that has lost its data has a quorum too. Revisions of two clusters say nothing about their age.
  const auto is_shared = [&own](const std::string& id) { return own->members.contains(id); };
  if (old->revision <= own->revision || std::ranges::none_of(old->members, is_shared)) return "";
  const std::string stem = base::StrCat(path_, ".revision-", old->revision);
  std::string name = stem;
  for (int n = 2; fs_.Exists(name).value_or(false); ++n) name = base::StrCat(stem, "-", n);
  return name;
}

absl::StatusOr<std::string> BackupFile::Publish(Source source, absl::FunctionRef<absl::Status()> go_on) {
  if (!storage::image::HasSha256(size_))
    return absl::DataLossError(base::StrCat("sha256 checksum not found [bytes: ", size_, "]"));
  if (absl::Status intact = storage::image::CheckSha256(*file_, go_on).status(); !intact.ok()) return intact;
  if (absl::Status synced = file_->Sync(); !synced.ok()) return synced;
  absl::StatusOr<std::string> kept = NameForOldFile(source, go_on);
  if (!kept.ok()) return kept;
  // A user who may not give files away still gets the backup, as a private file.
  base::CopyOwnerAndMode(path_, file_->path()).IgnoreError();
  if (absl::Status moved = kept->empty() ? absl::OkStatus() : fs_.Rename(path_, *kept); !moved.ok())
    return moved;
  if (absl::Status renamed = fs_.Rename(file_->path(), path_); !renamed.ok()) return renamed;
  file_ = nullptr;
  return kept;
}

void BackupFile::Discard() {
  if (const auto file = std::exchange(file_, nullptr)) fs_.Remove(file->path()).IgnoreError();
}

absl::Status BackupFile::SyncName() {
  const std::string parent = std::filesystem::path(path_).parent_path().string();
  return fs_.SyncDir(parent.empty() ? "." : parent);
}

}  // namespace kvd::embed
