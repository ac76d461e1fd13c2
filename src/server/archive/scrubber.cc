#include "server/archive/scrubber.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "base/log.h"
#include "base/strings.h"

namespace kvd::server::archive {
namespace {

// Limits for reading files again. The bytes apply to the base and to the segments, each.
constexpr int64_t kBytesPerStep = 512 << 10;
constexpr int kSegmentsPerStep = 8;
constexpr int64_t kLeastStepsPerPass = 6;

}  // namespace

absl::StatusOr<bool> Scrubber::Step(const Timeline& timeline, Meanwhile meanwhile) {
  absl::StatusOr<bool> intact = StepBase(timeline, meanwhile);
  if (!intact.ok() || !*intact) return intact;
  return StepSegments(timeline, meanwhile);
}

absl::StatusOr<bool> Scrubber::StepBase(const Timeline& timeline, Meanwhile meanwhile) {
  const BaseName& base = timeline.bases.back();
  if (base_ == base && --base_pause_ > 0) return true;
  absl::StatusOr<bool> intact = CheckBase(timeline.directory(), base, meanwhile);
  if (intact.ok() && !*intact) return intact;
  // Also after an error: an attempt may read much before it fails.
  base_ = base;
  base_pause_ = std::max(kLeastStepsPerPass, last_bytes_ / kBytesPerStep);
  for (const HashName& hash : timeline.hashes) {
    if (!intact.ok() || !*intact) break;
    if (hash.mark.index < base.mark.index) continue;
    intact =
        Judge(timeline.directory(), hash.ToString(), ReadHash(target_, timeline.directory(), hash).status());
  }
  return intact;
}

absl::StatusOr<bool> Scrubber::StepSegments(const Timeline& timeline, Meanwhile meanwhile) {
  const std::string directory = timeline.directory();
  const raft::Index base = timeline.bases.back().mark.index;
  if (--pass_pause_ <= 0 && std::max(base, pass_at_) >= pass_end_) {
    pass_at_ = 0;
    pass_end_ = new_after_;
    pass_pause_ = kLeastStepsPerPass;
  }
  for (const SegmentName& segment : SegmentsAfter(timeline, std::max(base, new_after_))) {
    absl::StatusOr<bool> intact = CheckSegment(directory, segment, meanwhile);
    if (!intact.ok() || !*intact) return intact;
    new_after_ = segment.last;
  }
  pass_credit_ = std::min<int64_t>(pass_credit_, 0) + kBytesPerStep;
  int files = 0;
  for (const SegmentName& segment : SegmentsAfter(timeline, std::max(base, pass_at_))) {
    if (std::max(base, pass_at_) >= pass_end_ || pass_credit_ <= 0 || ++files > kSegmentsPerStep) break;
    absl::StatusOr<bool> intact = CheckSegment(directory, segment, meanwhile);
    if (!intact.ok() || !*intact) return intact;
    pass_credit_ -= last_bytes_;
    pass_at_ = segment.last;
  }
  return true;
}

absl::StatusOr<bool> Scrubber::CheckBase(const std::string& directory, const BaseName& base,
                                         Meanwhile meanwhile) {
  last_bytes_ = 0;
  absl::Status stopped;
  const absl::Status read = ReadBase(target_, directory, base, [&](std::string_view piece) {
    last_bytes_ += static_cast<int64_t>(piece.size());
    return stopped = meanwhile();
  });
  if (!stopped.ok()) return stopped;
  return Judge(directory, base.ToString(), read);
}

absl::StatusOr<bool> Scrubber::CheckSegment(const std::string& directory, const SegmentName& name,
                                            Meanwhile meanwhile) {
  if (absl::Status go_on = meanwhile(); !go_on.ok()) return go_on;
  const absl::StatusOr<Segment> segment = ReadSegment(target_, directory, name);
  last_bytes_ = 0;
  if (segment.ok()) {
    for (const raft::Entry& entry : segment->entries) last_bytes_ += static_cast<int64_t>(entry.data.size());
  }
  return Judge(directory, name.ToString(), segment.status());
}

absl::StatusOr<bool> Scrubber::Judge(const std::string& directory, const std::string& name,
                                     const absl::Status& read) {
  if (read.ok()) return true;
  if (!IsUnreadable(read) && !absl::IsPermissionDenied(read)) return read;
  // The list shows that the error is not one of the whole target. A file that is not listed needs no mark,
  // and may come back with its volume.
  const absl::StatusOr<std::vector<std::string>> names = target_.Files(directory, "");
  if (!names.ok()) return names.status();
  if (!std::binary_search(names->begin(), names->end(), name)) return false;
  damaged_.insert(name);
  KVD_LOG(kWarn, "a file of the archive is damaged", {"archive", target_.url()}, {"error", read});
  const absl::Status marked = PutBytes(target_, base::StrCat(directory, "/", kUnreadablePrefix, name),
                                       base::StrCat(read.message(), "\n"));
  if (!marked.ok()) KVD_LOG(kWarn, "cannot mark the damaged file in the archive", {"error", marked});
  return false;
}

}  // namespace kvd::server::archive
