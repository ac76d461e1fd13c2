#include "server/archive/retention.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "server/archive/epochs.h"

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

// A writer that is late by so many intervals has stopped.
constexpr WallTime kIntervalsUntilSilent = 3;
constexpr WallTime kUsualSyncIntervalMs = 10'000;

// Whether the epoch of `timeline` is another one that may still be used. That holds for a rival however long it is
// silent: it may be the real cluster, and the writer a trial. So it does for a superseded epoch that has run beside the
// writer, because a rehearsal supersedes the real cluster. A timeline without an epoch may be a part of any rival.
// `rivals`: as from ChoicesBeside.
bool MayBeInUse(const Timeline& timeline, const Timeline& own, const std::vector<Timeline>& others,
                const std::vector<const Timeline*>& rivals, WallTime now) {
  if (timeline.epoch != 0 && timeline.epoch == own.epoch) return false;
  if (timeline.epoch == 0 ? !rivals.empty() : std::ranges::count(rivals, &timeline) > 0) return true;
  return std::any_of(others.begin(), others.end(), [&](const Timeline& other) {
    const bool related = &other == &timeline || (timeline.epoch != 0 && other.epoch == timeline.epoch);
    const WallTime interval =
        other.writer.sync_interval > 0 ? other.writer.sync_interval : kUsualSyncIntervalMs;
    const WallTime silent = now - std::max(other.end(), other.newest ? other.newest->time : 0);
    return related &&
           (silent / kIntervalsUntilSilent < interval || !other.rivals.empty() || AreRivals(own, other));
  });
}

// When the next timeline began, or for a timeline of another epoch the next epoch. A restore may come long after the
// last write, and may have to be repeated. A timeline that nothing has followed counts with its end.
WallTime ReplacedAt(const Timeline& timeline, const Timeline& own, const std::vector<Timeline>& others) {
  const Timeline* last = &timeline;
  if (timeline.IsOfOtherEpochThan(own.epoch)) {
    for (const Timeline& other : others) {
      if (other.epoch == timeline.epoch) last = &other;
    }
  }
  std::optional<WallTime> next;
  if (own.name.begun > last->name.begun) next = own.name.begun;
  for (const Timeline& other : others) {
    // An attempt that has not got as far as a base has replaced nothing.
    if (other.name.begun > last->name.begun && !other.bases.empty())
      next = std::min(next.value_or(other.name.begun), other.name.begun);
  }
  return std::max(timeline.end(), next.value_or(0));
}

}  // namespace

absl::Status Retention::RemoveBefore(WallTime oldest, WallTime now, Meanwhile meanwhile) {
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

  std::vector<Timeline> others;
  for (const TimelineName& name : *names) {
    if (name == own_) continue;
    absl::StatusOr<Timeline> timeline = ReadTimeline(target_, name);
    if (!timeline.ok()) return timeline.status();
    others.push_back(*std::move(timeline));
  }
  std::vector<const Timeline*> all = {&*own};
  for (const Timeline& timeline : others) all.push_back(&timeline);
  const std::vector<const Timeline*> rivals = ChoicesBeside(*own, all);
  std::vector<TimelineName> expired;
  int64_t highest = 0;
  for (const Timeline& timeline : others) {
    if (ReplacedAt(timeline, *own, others) >= oldest || MayBeInUse(timeline, *own, others, rivals, now))
      continue;
    expired.push_back(timeline.name);
    highest = std::max(highest, timeline.highest_revision());
  }
  absl::Status recorded;
  if (highest > own->highest_revision()) {
    recorded =
        PutMarker(target_, own->directory(), NameWithNumber(kRevisionPrefix, static_cast<uint64_t>(highest)));
  }
  // The target may be full. The own timeline's old files then free the space for the next attempt.
  if (!recorded.ok()) expired.clear();
  expired.push_back(own_);

  bool is_read = std::exchange(read_for_refused_, std::nullopt) == kept;
  absl::Status refused;
  for (const TimelineName& name : expired) {
    const absl::StatusOr<std::vector<std::string>> files =
        name == own_ ? ExpiredOwn(oldest, kept) : target_.Files(name.ToString(), "");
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
  return refused.ok() ? recorded : refused;
}

absl::StatusOr<std::vector<std::string>> Retention::ExpiredOwn(WallTime oldest, const BaseName& kept) {
  if (kept.mark.time > oldest) return std::vector<std::string>();
  absl::StatusOr<std::vector<std::string>> files = target_.Files(own_.ToString(), "");
  if (files.ok()) std::erase_if(*files, [&](const std::string& file) { return !Precedes(file, kept); });
  return files;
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
