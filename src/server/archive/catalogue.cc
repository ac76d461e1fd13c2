#include "server/archive/catalogue.h"

#include <algorithm>

#include "base/strings.h"

namespace kvd::server::archive {
namespace {

constexpr size_t kMaxNewestBytes = 64 << 10;

void AddNames(const std::vector<std::string>& names, Timeline& timeline) {
  for (const std::string& name : names) {
    if (std::optional<BaseName> base = BaseName::Parse(name)) timeline.bases.push_back(*base);
    if (std::optional<SegmentName> segment = SegmentName::Parse(name)) timeline.segments.push_back(*segment);
    if (std::optional<HashName> hash = HashName::Parse(name)) timeline.hashes.push_back(*hash);
    if (name.starts_with(kUnreadablePrefix))
      timeline.unreadable.insert(name.substr(kUnreadablePrefix.size()));
    if (name.starts_with(kRivalPrefix)) timeline.rivals.insert(name.substr(kRivalPrefix.size()));
    if (const std::optional<uint64_t> id = NumberInName(kEpochPrefix, name)) timeline.epoch = *id;
    if (const std::optional<uint64_t> revision = NumberInName(kRevisionPrefix, name)) {
      timeline.revision_elsewhere = std::max(timeline.revision_elsewhere, static_cast<int64_t>(*revision));
    }
  }
  if (timeline.epoch == 0) timeline.epoch = timeline.writer.epoch;
  timeline.next.reset();
  for (const std::string& name : names) {
    if (!name.starts_with(kNextPrefix) || timeline.rivals.contains(name.substr(kNextPrefix.size()))) continue;
    const std::optional<TimelineName> next = TimelineName::Parse(name.substr(kNextPrefix.size()));
    if (next && next->begun > timeline.name.begun) timeline.next = next;
  }
}

// Reads `newest`, and lists the names after `after`.
absl::StatusOr<std::vector<std::string>> ReadNewestAndNames(Target& target, Timeline& timeline,
                                                            const std::string& after) {
  const absl::Status newest = ReadNewest(target, timeline);
  if (!newest.ok() && !absl::IsPermissionDenied(newest)) return newest;
  absl::StatusOr<std::vector<std::string>> names = target.Files(timeline.directory(), after);
  if (!names.ok() || newest.ok()) return names;
  // S3 hides that a key is missing from a user who may list only some prefixes.
  if (std::binary_search(names->begin(), names->end(), kNewestName)) return newest;
  timeline.newest.reset();
  return names;
}

}  // namespace

WallTime Timeline::end() const {
  WallTime end = newest && newest->index >= last_known() ? newest->time : 0;
  for (const BaseName& base : bases) end = std::max(end, base.mark.time);
  for (const SegmentName& segment : segments) end = std::max(end, segment.latest);
  return end;
}

raft::Index Timeline::last_known() const {
  raft::Index last = last_missing;
  if (newest) last = std::max(last, newest->index);
  for (const SegmentName& segment : segments) last = std::max(last, segment.last);
  for (const BaseName& base : bases) last = std::max(last, base.mark.index);
  return last;
}

int64_t Timeline::highest_revision() const {
  int64_t highest = std::max(revision_elsewhere, newest ? newest->revision : 0);
  for (const SegmentName& segment : segments) highest = std::max(highest, segment.revision);
  for (const BaseName& base : bases) highest = std::max(highest, base.mark.revision);
  return highest;
}

void Timeline::Exclude(const std::set<std::string>& files) {
  for (const std::string& file : files) {
    if (const std::optional<BaseName> base = BaseName::Parse(file)) {
      last_missing = std::max(last_missing, base->mark.index);
      std::erase(bases, *base);
    } else if (const std::optional<SegmentName> segment = SegmentName::Parse(file)) {
      last_missing = std::max(last_missing, segment->last);
      std::erase(segments, *segment);
    } else if (const std::optional<HashName> hash = HashName::Parse(file)) {
      std::erase(hashes, *hash);
    }
  }
}

absl::StatusOr<std::vector<TimelineName>> ListTimelines(Target& target) {
  const absl::StatusOr<std::vector<std::string>> directories = target.Directories();
  if (!directories.ok()) return directories.status();
  std::vector<TimelineName> timelines;
  for (const std::string& directory : *directories) {
    if (std::optional<TimelineName> name = TimelineName::Parse(directory)) timelines.push_back(*name);
  }
  return timelines;
}

absl::StatusOr<std::vector<TimelineName>> ListTimelines(Target& target, uint64_t cluster_id) {
  absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(target);
  if (names.ok())
    std::erase_if(*names, [&](const TimelineName& name) { return name.cluster_id != cluster_id; });
  return names;
}

// To be called before the names are listed: the writer replaces this file after the segment that it refers
// to. It is read whether or not a list has it, because it is what reveals a list that ends early.
absl::Status ReadNewest(Target& target, Timeline& timeline) {
  const std::string path = base::StrCat(timeline.directory(), "/", kNewestName);
  const absl::StatusOr<std::string> bytes = GetBytes(target, path, kMaxNewestBytes);
  if (!bytes.ok() && !IsUnreadable(bytes.status())) return bytes.status();
  timeline.newest.reset();
  timeline.writer = {};
  timeline.newest_error = absl::IsNotFound(bytes.status()) ? absl::OkStatus() : bytes.status();
  if (!bytes.ok()) return absl::OkStatus();
  const absl::StatusOr<Segment> content = ParseSegment(*bytes);
  if (content.ok() && !content->marks.empty()) {
    timeline.newest = content->marks.back();
    timeline.writer = content->writer;
  } else {
    timeline.newest_error = absl::DataLossError(base::StrCat(
        target.url(), "/", path, " ", content.ok() ? "has no mark" : content.status().message()));
  }
  return absl::OkStatus();
}

absl::StatusOr<Timeline> ReadTimeline(Target& target, const TimelineName& name) {
  Timeline timeline;
  timeline.name = name;
  const absl::StatusOr<std::vector<std::string>> names = ReadNewestAndNames(target, timeline, "");
  if (!names.ok()) return names.status();
  AddNames(*names, timeline);
  return timeline;
}

absl::StatusOr<bool> ReadNews(Target& target, Timeline& timeline) {
  if (timeline.segments.empty()) return false;
  const std::string last = timeline.segments.back().ToString();
  // Without its last character the name sorts just before itself.
  const absl::StatusOr<std::vector<std::string>> names =
      ReadNewestAndNames(target, timeline, last.substr(0, last.size() - 1));
  if (!names.ok()) return names.status();
  if (names->empty() || names->front() != last) return false;
  timeline.segments.pop_back();
  AddNames(*names, timeline);
  return true;
}

std::vector<SegmentName> SegmentsAfter(const Timeline& timeline, raft::Index after) {
  std::vector<SegmentName> chain;
  raft::Index reached = after;
  size_t at = 0;
  while (true) {
    // The one that reaches furthest among those that continue the log.
    const SegmentName* best = nullptr;
    for (; at < timeline.segments.size() && timeline.segments[at].first <= reached + 1; ++at) {
      const SegmentName& segment = timeline.segments[at];
      if (segment.last > reached && (best == nullptr || segment.last > best->last)) best = &segment;
    }
    if (best == nullptr) return chain;
    chain.push_back(*best);
    reached = best->last;
  }
}

std::vector<Range> RestorableRanges(const Timeline& timeline) {
  std::vector<Range> ranges;
  for (const BaseName& base : timeline.bases) {
    if (!ranges.empty() && base.mark.index <= ranges.back().last.index) {
      Mark& last = ranges.back().last;
      last.revision = std::max(last.revision, base.mark.revision);
      if (base.mark.index == last.index && !(timeline.newest && timeline.newest->index == last.index))
        last.time = base.mark.time;
      continue;
    }
    Range range{base.mark, base.mark};
    for (const SegmentName& segment : SegmentsAfter(timeline, base.mark.index)) {
      range.last.index = segment.last;
      range.last.revision = std::max(range.last.revision, segment.revision);
      range.last.time = segment.latest;
    }
    if (timeline.newest && timeline.newest->index == range.last.index) {
      range.last.revision = std::max(range.last.revision, timeline.newest->revision);
      range.last.time = timeline.newest->time;
    }
    ranges.push_back(range);
  }
  return ranges;
}

absl::Status CheckReachesEnd(const Timeline& timeline, const std::vector<Range>& ranges) {
  if (ranges.empty()) {
    return absl::NotFoundError(
        base::StrCat("the timeline ", timeline.directory(), " has no complete base backup"));
  }
  if (ranges.back().last.index >= timeline.last_known()) return absl::OkStatus();
  return absl::DataLossError(base::StrCat("the archive lacks the segment with the log entry ",
                                          ranges.back().last.index + 1, " in ", timeline.directory()));
}

}  // namespace kvd::server::archive
