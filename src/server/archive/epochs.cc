#include "server/archive/epochs.h"

#include <algorithm>

#include "base/log.h"
#include "base/strings.h"
#include "server/archive/format.h"

namespace kvd::server::archive {
namespace {

// Writers that record no epoch begin a timeline by their own clock, which may be behind that of the last one.
constexpr WallTime kClockDifferenceMs = 3000;

bool HaveOneEpoch(const Timeline& a, const Timeline& b) {
  return &a == &b || (a.epoch != 0 && a.epoch == b.epoch);
}

WallTime EndOfEpoch(const Timeline& timeline, const std::vector<const Timeline*>& all) {
  WallTime end = 0;
  for (const Timeline* part : all) {
    if (HaveOneEpoch(*part, timeline)) end = std::max(end, part->end());
  }
  return end;
}

// Whether the epoch of `a` was written after that of `b` had begun.
bool Outlasts(const Timeline& a, const Timeline& b, const std::vector<const Timeline*>& all) {
  WallTime begun = b.name.begun;
  for (const Timeline* part : all) {
    if (HaveOneEpoch(*part, b)) begun = std::min(begun, part->name.begun);
  }
  return EndOfEpoch(a, all) > begun;
}

// By name, or as the later of two recoveries of one epoch.
bool Supersedes(const Timeline& successor, const Timeline& old) {
  const WriterState& ours = successor.writer;
  const WriterState& theirs = old.writer;
  if (std::ranges::count(ours.superseded, old.epoch) > 0) return true;
  return theirs.recovered_at > 0 && ours.recovered_at > 0 &&
         (ours.recovered_at > theirs.recovered_at || successor.epoch > old.epoch) &&
         std::ranges::count(theirs.superseded, successor.epoch) == 0 &&
         std::ranges::find_first_of(ours.superseded, theirs.superseded) != ours.superseded.end();
}

// A superseded epoch that has outlasted the recovered one may be the one that clients use.
bool Replaces(const Timeline& successor, const Timeline& old, const std::vector<const Timeline*>& all) {
  return Supersedes(successor, old) && EndOfEpoch(successor, all) >= EndOfEpoch(old, all);
}

bool EpochsAreRivals(const Timeline& a, const Timeline& b, const std::vector<const Timeline*>& all) {
  if (a.name.cluster_id != b.name.cluster_id || HaveOneEpoch(a, b)) return false;
  if (Replaces(a, b, all) || Replaces(b, a, all)) return false;
  if (a.IsOfOtherEpochThan(b.epoch) && Outlasts(a, b, all) && Outlasts(b, a, all)) return true;
  return std::any_of(all.begin(), all.end(),
                     [&](const Timeline* part) { return HaveOneEpoch(*part, a) && AreRivals(*part, b); });
}

}  // namespace

bool AreRivals(const Timeline& a, const Timeline& b) {
  if (a.name.cluster_id != b.name.cluster_id || HaveOneEpoch(a, b)) return false;
  if (a.end() == 0 || b.end() == 0) return false;
  if (a.rivals.contains(b.directory()) || b.rivals.contains(a.directory())) return true;
  const bool a_is_first = a.name.begun < b.name.begun;
  const WallTime overlap = a_is_first ? a.end() - b.name.begun : b.end() - a.name.begun;
  return overlap > (a.IsOfOtherEpochThan(b.epoch) ? 0 : kClockDifferenceMs);
}

std::vector<const Timeline*> ChoicesBeside(const Timeline& timeline,
                                           const std::vector<const Timeline*>& all) {
  std::vector<const Timeline*> choices;
  bool has_rival = false;
  for (const Timeline* other : all) {
    const bool is_rival = EpochsAreRivals(timeline, *other, all);
    has_rival = has_rival || is_rival;
    if (is_rival || HaveOneEpoch(timeline, *other)) choices.push_back(other);
  }
  if (!has_rival) choices.clear();
  return choices;
}

bool BeganAfterItsSuccessor(const Timeline& timeline, const std::vector<const Timeline*>& all) {
  return std::ranges::any_of(all, [&](const Timeline* other) {
    return other->name.begun < timeline.name.begun && Replaces(*other, timeline, all);
  });
}

std::vector<const Timeline*> WrittenAfterTheirSuccessor(uint64_t epoch,
                                                        const std::vector<const Timeline*>& all) {
  std::vector<const Timeline*> late;
  for (const Timeline* old : all) {
    const bool is_late = std::ranges::any_of(all, [old, epoch](const Timeline* own) {
      return own->epoch == epoch && Supersedes(*own, *old) && old->end() > own->name.begun;
    });
    if (is_late) late.push_back(old);
  }
  return late;
}

bool WasRestoredFrom(const Timeline& timeline, int64_t revision) {
  const WriterState& writer = timeline.writer;
  if (writer.restored_from != 0) return writer.restored_from == revision;
  // kvd 0.5 does not record it, but raises by whole steps.
  return writer.restored_to > revision && (writer.restored_to - revision) % kRaiseStep == 0;
}

bool AreOfOneCluster(const std::vector<const Timeline*>& all) {
  bool continues = true;
  WallTime end = 0;
  int64_t highest = 0;
  const Timeline* before = nullptr;
  for (const Timeline* timeline : all) {
    if (before != nullptr && before->name.cluster_id != timeline->name.cluster_id) {
      if (timeline->name.begun < end) return false;
      continues = timeline->writer.restored_to > highest;
    }
    end = std::max(end, timeline->end());
    highest = std::max(highest, timeline->highest_revision());
    before = timeline;
  }
  return continues;
}

const Timeline* PredecessorWithMore(const Timeline& timeline, const std::vector<const Timeline*>& all) {
  const auto last_revision = [](const Timeline& part) {
    const std::vector<Range> ranges = RestorableRanges(part);
    return ranges.empty() ? 0 : ranges.back().last.revision;
  };
  int64_t highest = 0;
  for (const Timeline* part : all) {
    if (HaveOneEpoch(*part, timeline)) highest = std::max(highest, last_revision(*part));
  }
  const Timeline* found = nullptr;
  for (const Timeline* earlier : all) {
    if (earlier == &timeline) break;
    if (earlier->name.cluster_id != timeline.name.cluster_id || last_revision(*earlier) <= highest) continue;
    highest = last_revision(*earlier);
    found = earlier;
  }
  return found;
}

std::string DescribeChoices(const std::vector<const Timeline*>& choices) {
  std::string text;
  for (const Timeline* timeline : choices) {
    base::StrAppend(&text, text.empty() ? "" : " or ", "--timeline ", timeline->directory(), " (history ",
                    ShownEpoch(timeline->epoch), ", ");
    const std::vector<Range> ranges = RestorableRanges(*timeline);
    if (ranges.empty()) {
      base::StrAppend(&text, "no complete base backup)");
      continue;
    }
    const Mark& first = ranges.front().first;
    const Mark& last = ranges.back().last;
    base::StrAppend(&text, "from ", ShownTime(first.time), " to ", ShownTime(last.time), ", revisions ",
                    first.revision, " to ", last.revision, ")");
  }
  return text;
}

std::string ShownEpoch(uint64_t epoch) {
  return epoch == 0 ? "unknown" : base::HexId(epoch);
}

}  // namespace kvd::server::archive
