#include "server/disk/snapshot_image.h"

#include <algorithm>
#include <utility>

#include "base/crc32c.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/snapshot_membership.h"

namespace kvd::server {
namespace {

// As many pages are made at once. Other work of the executor waits a few milliseconds for them.
constexpr size_t kFillBytes = 1 << 20;

// Adds the records after `position` to `pages` until kFillBytes of pages are complete. Returns false after the
// last record.
absl::StatusOr<bool> AddRecords(storage::StoreImage& records, storage::StoreImage::Position& position,
                                SnapshotRecords<storage::image::ImagePages>& out,
                                const storage::image::ImagePages& pages) {
  absl::Status status;
  bool more = false;
  const storage::DamageProbe probe;
  records.ForEachRecord(
      [&](std::string_view bucket, std::string_view key, std::string_view value) {
        status = out.Add(bucket, key, value);
        if (!status.ok()) return false;
        if (pages.ready_bytes() < kFillBytes) return true;
        position = {std::string(bucket), std::string(key)};
        more = true;
        return false;
      },
      position);
  status.Update(probe.status());
  if (!status.ok()) return status;
  return more;
}

}  // namespace

absl::StatusOr<std::shared_ptr<SnapshotImage>> SnapshotImage::Make(
    std::unique_ptr<storage::StoreImage> records, GoOn go_on, bool with_checksum) {
  std::shared_ptr<SnapshotImage> image(new SnapshotImage(std::move(records)));
  base::MutexLock lock(image->mutex_);
  storage::StoreImage& source = *image->records_;
  image->meta_.index = raft::Index(source.applied().index);
  image->meta_.term = raft::Term(source.applied().term);
  if (!ConfStateFromJson(source.conf_state(), &image->meta_.conf_state)) {
    return absl::InternalError("the membership in the state machine cannot be read");
  }
  absl::StatusOr<std::string> membership = SnapshotMembership(source);
  if (!membership.ok()) return membership.status();
  image->membership_ = *std::move(membership);
  storage::image::ImagePages pages;
  SnapshotRecords out(pages);
  storage::StoreImage::Position position;
  uint32_t crc = 0;
  source.SetSizesOnly(!with_checksum);
  while (true) {
    const absl::StatusOr<bool> more = AddRecords(source, position, out, pages);
    if (!more.ok()) return more.status();
    if (!*more) pages.Finish();
    const std::string made = pages.Take();
    if (with_checksum) crc = base::Crc32c(crc, made);
    if (!*more) break;
    if (absl::Status stop = go_on(); !stop.ok()) return stop;
  }
  image->head_ = pages.Head();
  image->size_bytes_ = pages.size_bytes();
  source.SetSizesOnly(false);
  if (with_checksum)
    image->crc32c_ =
        base::CombineCrc32c(base::Crc32c(0, image->head_), crc, image->size_bytes_ - image->head_.size());
  return image;
}

void SnapshotImage::Close() {
  base::MutexLock lock(mutex_);
  records_.reset();
}

absl::StatusOr<std::string> SnapshotImage::Reader::Read(size_t max_bytes) {
  std::string bytes;
  bytes.reserve(std::min<uint64_t>(max_bytes, image_->size_bytes_));  // or it is copied as it grows
  while (bytes.size() < max_bytes) {
    if (taken_ == made_.size()) {
      if (made_bytes_ == image_->size_bytes_) break;
      if (absl::Status filled = Fill(); !filled.ok()) return filled;
    }
    const size_t n = std::min(max_bytes - bytes.size(), made_.size() - taken_);
    bytes.append(made_, taken_, n);
    taken_ += n;
  }
  return bytes;
}

absl::Status SnapshotImage::Reader::Fill() {
  base::MutexLock lock(image_->mutex_);
  if (image_->records_ == nullptr) return absl::CancelledError("the member ends");
  taken_ = 0;
  bool is_whole = false;
  if (made_bytes_ == 0) {
    made_ = image_->head_;
  } else {
    const absl::StatusOr<bool> more = AddRecords(*image_->records_, position_, records_, pages_);
    if (!more.ok()) return more.status();
    if (!*more) pages_.Finish();
    made_ = pages_.Take();
    is_whole = !*more && pages_.Head() == image_->head_;
  }
  made_bytes_ += made_.size();
  if (made_.empty() || is_whole != (made_bytes_ >= image_->size_bytes_)) {
    return absl::DataLossError("the store has given other records than before");
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
