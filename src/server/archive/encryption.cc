#include "server/archive/encryption.h"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/strings.h"
#include "server/archive/catalogue.h"

namespace kvd::server::archive {
namespace {

// The list of a long timeline takes many requests, and a readable `newest` makes it needless.
absl::StatusOr<Timeline> ReadEnough(Target& target, const TimelineName& name) {
  Timeline timeline;
  timeline.name = name;
  if (!ReadNewest(target, timeline).ok() || !timeline.newest) return ReadTimeline(target, name);
  timeline.epoch = timeline.writer.epoch;
  return timeline;
}

absl::StatusOr<Encryption> EncryptionOf(Target& target, const Timeline& timeline) {
  if (timeline.newest) return Encryption::kAsOwn;
  std::set<std::string> paths = {base::StrCat(timeline.directory(), "/", kNewestName)};
  if (!timeline.bases.empty()) paths.insert(timeline.PathOf(timeline.bases.back()));
  if (!timeline.segments.empty())
    paths.insert({timeline.PathOf(timeline.segments.front()), timeline.PathOf(timeline.segments.back())});
  int opened = 0, undecrypted = 0, of_other_kind = 0;
  for (const std::string& path : paths) {
    const absl::Status read =
        target.Get(path, [](std::string_view) { return absl::AlreadyExistsError("one piece is enough"); });
    if (absl::IsAlreadyExists(read)) {
      ++opened;
    } else if (absl::IsFailedPrecondition(read)) {
      ++of_other_kind;
    } else if (absl::IsDataLoss(read)) {
      ++undecrypted;
    } else if (!read.ok() && !absl::IsNotFound(read) && !absl::IsPermissionDenied(read)) {
      return read;
    }
  }
  // An encrypted file with a damaged beginning looks like a plain one.
  const bool has_key = !target.key_id().empty();
  if (!has_key && of_other_kind > 0) return Encryption::kOtherKey;
  if (opened > 0) return Encryption::kAsOwn;
  if (has_key && undecrypted > 1) return Encryption::kOtherKey;
  return of_other_kind > 0 ? Encryption::kNone : Encryption::kUndecided;
}

}  // namespace

absl::StatusOr<Encryption> FindEncryption(Target& target, uint64_t cluster_id, uint64_t epoch) {
  absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(target);
  if (!names.ok()) return names.status();
  std::ranges::reverse(*names);
  std::stable_partition(names->begin(), names->end(),
                        [&](const TimelineName& name) { return name.cluster_id == cluster_id; });
  Encryption of_others = Encryption::kUndecided;
  for (const TimelineName& name : *names) {
    const bool is_foreign = name.cluster_id != cluster_id;
    if (is_foreign && (of_others != Encryption::kUndecided || !target.key_id().empty())) break;
    const absl::StatusOr<Timeline> timeline = ReadEnough(target, name);
    if (!timeline.ok()) return timeline.status();
    const bool is_own = !is_foreign && !timeline->IsOfOtherEpochThan(epoch);
    if (!is_own && of_others != Encryption::kUndecided) continue;
    absl::StatusOr<Encryption> found = EncryptionOf(target, *timeline);
    if (!found.ok() || (is_own && *found != Encryption::kUndecided)) return found;
    if (!is_own) of_others = *found;
  }
  return of_others;
}

}  // namespace kvd::server::archive
