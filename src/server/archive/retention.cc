#include "server/archive/retention.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/strings.h"

namespace kvd::server::archive {
namespace {

// Whether a file only serves states before the base `kept`.
bool Precedes(std::string_view file, const BaseName& kept) {
  if (file.starts_with(kUnreadablePrefix)) file.remove_prefix(kUnreadablePrefix.size());
  if (BaseName::Parse(file)) return file < kept.ToString();
  if (const std::optional<HashName> hash = HashName::Parse(file)) return hash->mark.index < kept.mark.index;
  const std::optional<SegmentName> segment = SegmentName::Parse(file);
  return segment && segment->last <= kept.mark.index;
}

}  // namespace

absl::Status Retention::RemoveBefore(WallTime oldest, Meanwhile meanwhile) {
  const absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(target_, own_.cluster_id);
  if (!names.ok()) return names.status();
  absl::StatusOr<Timeline> own = ReadTimeline(target_, own_);
  if (!own.ok()) return own.status();
  own->Exclude(own->unreadable);
  own->Exclude(scrubber_.damaged());
  if (!CheckReachesEnd(*own, RestorableRanges(*own)).ok()) return absl::OkStatus();
  BaseName kept = own->bases.front();
  for (const BaseName& base : own->bases) {
    if (base.mark.time <= oldest) kept = base;
  }

  bool is_read = std::exchange(read_for_refused_, std::nullopt) == kept;
  absl::Status refused;
  for (const TimelineName& name : *names) {
    const absl::StatusOr<std::vector<std::string>> files = Expired(name, oldest, kept);
    if (!files.ok()) return files.status();
    if (files->empty()) continue;
    if (!std::exchange(is_read, true)) {
      const absl::StatusOr<bool> intact = scrubber_.CheckBase(own->directory(), kept, meanwhile);
      if (!intact.ok()) return intact.status();
      if (!*intact) return absl::DataLossError(base::StrCat(own->PathOf(kept), " cannot be read"));
    }
    absl::Status removed = Remove(name, *files, meanwhile);
    if (!removed.ok() && !absl::IsPermissionDenied(removed)) return removed;
    refused.Update(removed);
  }
  if (!refused.ok()) read_for_refused_ = kept;
  return refused;
}

absl::StatusOr<std::vector<std::string>> Retention::Expired(const TimelineName& name, WallTime oldest,
                                                            const BaseName& kept) {
  if (name == own_) {
    if (kept.mark.time > oldest) return std::vector<std::string>();
    absl::StatusOr<std::vector<std::string>> files = target_.Files(name.ToString(), "");
    if (files.ok()) std::erase_if(*files, [&](const std::string& file) { return !Precedes(file, kept); });
    return files;
  }
  const absl::StatusOr<Timeline> timeline = ReadTimeline(target_, name);
  if (!timeline.ok()) return timeline.status();
  if (timeline->end() >= oldest) return std::vector<std::string>();
  return target_.Files(name.ToString(), "");
}

// Bases come first by name: without them nobody takes the rest for complete.
absl::Status Retention::Remove(const TimelineName& timeline, const std::vector<std::string>& files,
                               Meanwhile meanwhile) {
  const std::string directory = timeline.ToString();
  KVD_LOG(kInfo, "removing what is older than the retention from the archive", {"archive", target_.url()},
          {"timeline", directory}, {"files", files.size()});
  for (const std::string& file : files) {
    if (absl::Status done = target_.Remove(base::StrCat(directory, "/", file)); !done.ok()) return done;
    if (absl::Status go_on = meanwhile(); !go_on.ok()) return go_on;
  }
  return timeline == own_ ? absl::OkStatus() : target_.Tidy(directory);
}

}  // namespace kvd::server::archive
