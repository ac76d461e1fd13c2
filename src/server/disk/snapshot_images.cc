#include "server/disk/snapshot_images.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "base/sites.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// The most images that clients may keep. While one exists, the database cannot remove the records of its index.
constexpr size_t kMostImages = 3;

}  // namespace

SnapshotImages::~SnapshotImages() {
  for (const std::weak_ptr<SnapshotImage>& known : images_) {
    if (const std::shared_ptr<SnapshotImage> image = known.lock()) image->Close();
  }
}

void SnapshotImages::Get(raft::Index at_least, For whom, absl::AnyInvocable<bool()> is_wanted, Done done) {
  executor_.Post([this, at_least, whom, is_wanted = std::move(is_wanted), done = std::move(done)]() mutable {
    const auto wanted = [&is_wanted] { return is_wanted == nullptr || is_wanted(); };
    if (!wanted()) return;
    absl::StatusOr<std::shared_ptr<SnapshotImage>> image = GetNow(at_least, whom, [&wanted] {
      return wanted() ? absl::OkStatus() : absl::CancelledError("nobody waits for the snapshot");
    });
    if (wanted()) done(std::move(image));
  });
}

absl::StatusOr<std::shared_ptr<SnapshotImage>> SnapshotImages::GetNow(raft::Index at_least, For whom,
                                                                      GoOn go_on) {
  const auto is_unused = [](const std::weak_ptr<SnapshotImage>& image) { return image.expired(); };
  std::erase_if(images_, is_unused);
  std::erase_if(made_for_clients_, is_unused);
  for (const std::weak_ptr<SnapshotImage>& known : images_) {
    std::shared_ptr<SnapshotImage> image = known.lock();
    if (image == nullptr || image->meta().index < at_least || (whom == For::kMember && !image->crc32c()))
      continue;
    KVD_PROBE("node/snapshot image shared");
    return image;
  }
  if (whom == For::kClient && made_for_clients_.size() >= kMostImages) {
    return absl::ResourceExhaustedError(
        absl::StrCat("too many snapshots are being sent: ", made_for_clients_.size(),
                     " of different revisions are not finished yet; try again later"));
  }
  const base::Nanos begun = executor_.clock().Monotonic();
  const storage::DamageProbe probe;
  absl::StatusOr<std::shared_ptr<SnapshotImage>> image =
      SnapshotImage::Make(store_.OpenImage(), go_on, whom == For::kMember);
  if (probe.found()) return probe.status();
  if (!image.ok()) return image.status();
  seconds_.Observe(executor_.clock().Monotonic() - begun);
  images_.push_back(*image);
  if (whom == For::kClient) made_for_clients_.push_back(*image);
  return image;
}

}  // namespace kvd::server
