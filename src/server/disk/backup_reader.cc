#include "server/disk/backup_reader.h"

#include <utility>

namespace kvd::server {

BackupReader::BackupReader(std::shared_ptr<SnapshotImage> image, const base::Clock& clock)
    : clock_(clock), begun_(clock.Monotonic()), file_bytes_(image->size_bytes()), file_(std::move(image)) {}

uint64_t BackupReader::total_bytes() const {
  return file_bytes_ + storage::image::Sha256Sum::kBytes;
}

absl::StatusOr<std::string> BackupReader::Read(size_t max_bytes) {
  if (finished_) return std::string();
  absl::StatusOr<std::string> piece = file_.Read(max_bytes);
  if (!piece.ok()) return piece;
  finished_ = piece->empty();
  if (finished_) return digest_.Finish();
  digest_.Add(*piece);
  return piece;
}

absl::Status BackupReader::CheckDuration(bool no_space) const {
  if (!no_space || clock_.Monotonic() - begun_ < std::chrono::minutes(10)) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      "there is no space left, and this slow snapshot keeps compacted records on the disk: free some disk "
      "space, and save the backup again");
}

}  // namespace kvd::server
