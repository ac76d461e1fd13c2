#include "server/recovery/replay/recovery_plan.h"

#include <algorithm>
#include <utility>

#include "base/strings.h"
#include "server/archive/epochs.h"
#include "server/archive/files.h"

namespace kvd::server::archive {
namespace {

// Marks are a second apart, and a busy member takes them late. A restore to a time fails if it could lack
// writes that are older than this.
constexpr WallTime kMarkToleranceMs = 3000;
// A restore may read the archive minutes after it has read its clock.
constexpr WallTime kFutureToleranceMs = 300'000;

// Nothing: the timeline has no answer, and an earlier one is asked.
using PlanIfAny = std::optional<absl::StatusOr<RecoveryPlan>>;

// `before`: the wanted point lies before the range. Its end may then have the very mistake that is to be
// undone.
std::string Nearest(const Timeline& timeline, const Range& range, bool before = false) {
  return base::StrCat("; the nearest part of the archive reaches from ", ShownTime(range.first.time),
                      " (revision ", range.first.revision, ") to ", ShownTime(range.last.time), " (revision ",
                      range.last.revision, "), and its ", before ? "oldest" : "newest",
                      " revision is restored with --to-revision ",
                      (before ? range.first : range.last).revision, " --timeline ", timeline.directory());
}

absl::Status NoBase(const Target& target) {
  return absl::NotFoundError(
      base::StrCat("the archive in ", target.url(), " has no complete base backup yet"));
}

// The wanted point lies after the range.
absl::Status BeyondRange(std::string_view what, const Timeline& timeline, const Range& range) {
  const absl::Status gap = CheckReachesEnd(timeline, {range});
  if (gap.ok()) return absl::NotFoundError(base::StrCat(what, Nearest(timeline, range)));
  return absl::DataLossError(base::StrCat(what, ": ", gap.message(), Nearest(timeline, range)));
}

// The files that lead from a base backup to the entry `last`. REQUIRES: both are in one range.
RecoveryPlan PlanFrom(const Timeline& timeline, const BaseName& base, raft::Index last) {
  RecoveryPlan plan;
  plan.directory = timeline.directory();
  plan.epoch = timeline.epoch;
  plan.max_learners = timeline.writer.max_learners;
  plan.base = base;
  plan.last = last;
  raft::Index reached = base.mark.index;
  for (const SegmentName& segment : SegmentsAfter(timeline, reached)) {
    if (reached >= last) break;
    plan.segments.push_back(segment);
    reached = segment.last;
  }
  for (const HashName& hash : timeline.hashes) {
    if (hash.mark.index >= base.mark.index && hash.mark.index <= last) plan.hashes.push_back(hash);
  }
  return plan;
}

// From the last base backup that is beyond neither the entry nor the revision. REQUIRES: a range has both.
RecoveryPlan PlanTo(const Timeline& timeline, raft::Index last, int64_t revision = INT64_MAX) {
  const auto base = std::find_if(timeline.bases.rbegin(), timeline.bases.rend(), [&](const BaseName& b) {
    return b.mark.index <= last && b.mark.revision <= revision;
  });
  return PlanFrom(timeline, *base, last);
}

absl::StatusOr<Segment> ReadForPlan(RecoveryPlanner& planner, const Timeline& timeline,
                                    const SegmentName& name) {
  absl::StatusOr<Segment> content = ReadSegment(planner.target(), timeline.directory(), name);
  planner.NoteRead(timeline.directory(), name.ToString(), content.status());
  return content;
}

// The last mark of the range with a time of at most `time`, in the order of the log; nothing if there is
// none.
absl::StatusOr<std::optional<Mark>> LastMark(RecoveryPlanner& planner, const Timeline& timeline,
                                             const Range& range, WallTime time) {
  std::optional<Mark> found;
  const auto consider = [&](const Mark& mark) {
    if (mark.time > time || mark.index < range.first.index || mark.index > range.last.index) return;
    if (!found || mark.index > found->index || (mark.index == found->index && mark.time > found->time)) {
      found = mark;
    }
  };
  for (const BaseName& base : timeline.bases) consider(base.mark);
  // Segments of two writers overlap, so the last one by name need not have the last mark.
  for (auto segment = timeline.segments.rbegin(); segment != timeline.segments.rend(); ++segment) {
    if (segment->earliest > time || segment->first > range.last.index || segment->last < range.first.index ||
        (found && segment->last <= found->index)) {
      continue;
    }
    const absl::StatusOr<Segment> content = ReadForPlan(planner, timeline, *segment);
    if (!content.ok()) return content.status();
    for (const Mark& mark : content->marks) consider(mark);
  }
  return found;
}

// kvd 0.2.0 does not record `since`. Its marks are late only for writes that an earlier leader has committed.
WallTime SinceOf(const Mark& mark, const Segment& segment, raft::Index previous) {
  if (mark.since != 0) return mark.since;
  bool has_write = false;
  raft::Term term_of_write = 0;
  for (const raft::Entry& entry : segment.entries) {
    if (entry.index <= previous || entry.index > mark.index) continue;
    if (has_write && entry.term != term_of_write) return 0;
    if (entry.data.empty()) continue;
    has_write = true;
    term_of_write = entry.term;
  }
  return mark.time;
}

// The lowest time that is recorded after `mark`. If that is before the mark's own, a clock was wrong.
WallTime LowestAfter(const Mark& mark, const Segment& own, const Timeline& timeline) {
  WallTime lowest =
      timeline.newest && timeline.newest->index >= mark.index ? timeline.newest->time : INT64_MAX;
  for (const Mark& later : own.marks) {
    if (later.index > mark.index) lowest = std::min(lowest, later.time);
  }
  for (const SegmentName& later : timeline.segments) {
    if (later.first > mark.index) lowest = std::min(lowest, later.earliest);
  }
  return lowest;
}

// OK unless writes after the mark `last` may have taken effect well before `time`. That is so if no member
// that saw them take effect has archived them.
absl::Status CheckNothingHappened(RecoveryPlanner& planner, const Timeline& timeline, const Mark& last,
                                  WallTime time) {
  if (time - last.time <= kMarkToleranceMs) return absl::OkStatus();
  for (const SegmentName& name : SegmentsAfter(timeline, last.index)) {
    const absl::StatusOr<Segment> content = ReadForPlan(planner, timeline, name);
    if (!content.ok()) return content.status();
    for (const Mark& next : content->marks) {
      if (next.index <= last.index) continue;
      WallTime since = std::max(last.time, SinceOf(next, *content, last.index));
      if (LowestAfter(next, *content, timeline) < next.time - kMarkToleranceMs ||
          since > next.time + kMarkToleranceMs) {
        if (next.revision == last.revision) continue;
        since = last.time;
      }
      if (next.revision == last.revision || time - since <= kMarkToleranceMs) return absl::OkStatus();
      return absl::NotFoundError(base::StrCat(
          "the archive does not record whether the revisions ", last.revision + 1, " to ", next.revision,
          " were written before ", ShownTime(time), ", only that it was between ", ShownTime(since), " and ",
          ShownTime(next.time), "; the newest revision before them is restored with --to-revision ",
          last.revision, " --timeline ", timeline.directory()));
    }
  }
  return absl::OkStatus();
}

PlanIfAny PlanForTime(RecoveryPlanner& planner, const Timeline& timeline, const Range& range,
                      const Wanted& wanted) {
  const WallTime time = *wanted.time;
  const absl::StatusOr<std::optional<Mark>> mark = LastMark(planner, timeline, range, time);
  if (!mark.ok()) return mark.status();
  if (!*mark) return std::nullopt;
  if (time > range.last.time) {
    return BeyondRange(base::StrCat("the archive has nothing at ", ShownTime(time)), timeline, range);
  }
  if (wanted.now && range.last.time > *wanted.now + kFutureToleranceMs &&
      time - (*mark)->time > kMarkToleranceMs) {
    return absl::FailedPreconditionError(base::StrCat(
        "the archive ends in the future, at ", ShownTime(range.last.time),
        ", so the clock of its writer or of this machine is wrong; the last revision that it dates before ",
        ShownTime(time), " is restored with --to-revision ", (*mark)->revision, " --timeline ",
        timeline.directory()));
  }
  if (absl::Status quiet = CheckNothingHappened(planner, timeline, **mark, time); !quiet.ok()) return quiet;
  RecoveryPlan plan = PlanTo(timeline, (*mark)->index);
  plan.time = (*mark)->time;
  return plan;
}

PlanIfAny PlanForRevision(RecoveryPlanner& planner, const Timeline& timeline, const Range& range,
                          int64_t revision) {
  if (range.first.revision > revision) return std::nullopt;
  const raft::Index end = range.last.index;
  // The entries behind the last mark may have the revision. Each of them raises it by one at most.
  int64_t most = range.last.revision;
  const auto last = std::find_if(timeline.segments.rbegin(), timeline.segments.rend(),
                                 [&](const SegmentName& segment) { return segment.last == end; });
  if (most < revision && last != timeline.segments.rend()) {
    const absl::StatusOr<Segment> content = ReadForPlan(planner, timeline, *last);
    if (!content.ok()) return content.status();
    most +=
        static_cast<int64_t>(end - (content->marks.empty() ? last->first - 1 : content->marks.back().index));
  }
  if (most < revision) {
    return BeyondRange(base::StrCat("the archive does not have revision ", revision), timeline, range);
  }
  // The end is found while the entries are applied.
  RecoveryPlan plan = PlanTo(timeline, end, revision);
  plan.revision = revision;
  return plan;
}

// Whether the timeline had reached a revision of at most this one. Restores can repeat revisions, so an
// earlier timeline may have the same number with other data.
bool BeginsAtOrBefore(const Timeline& timeline, int64_t revision) {
  return (!timeline.bases.empty() && timeline.bases.front().mark.revision <= revision) ||
         (!timeline.segments.empty() && timeline.segments.front().revision <= revision);
}

// `later`: why a later timeline cannot be restored; OK if there is none.
absl::StatusOr<RecoveryPlan> PlanForNewest(const Timeline& timeline, const Range& range,
                                           const absl::Status& later) {
  const absl::Status problem = later.ok() ? CheckReachesEnd(timeline, {range}) : later;
  if (!problem.ok()) {
    return absl::DataLossError(
        base::StrCat("the newest state cannot be restored: ", problem.message(), Nearest(timeline, range)));
  }
  RecoveryPlan plan = PlanTo(timeline, range.last.index);
  plan.time = range.last.time;
  return plan;
}

}  // namespace

absl::StatusOr<const Timeline*> RecoveryPlanner::Listed(const TimelineName& name) {
  auto known = listed_.find(name.ToString());
  if (known == listed_.end()) {
    absl::StatusOr<Timeline> timeline = ReadTimeline(target_, name);
    if (!timeline.ok()) return timeline.status();
    known = listed_.emplace(name.ToString(), *std::move(timeline)).first;
  }
  return &known->second;
}

absl::StatusOr<std::vector<TimelineName>> RecoveryPlanner::AllTimelines() {
  if (names_) return *names_;
  absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(target_);
  if (!names.ok()) return names;
  std::map<uint64_t, TimelineName> last_of_cluster;
  for (const TimelineName& name : *names) last_of_cluster[name.cluster_id] = name;
  for (const auto& [cluster, last] : last_of_cluster) {
    for (std::optional<TimelineName> name = last; name;) {
      const absl::StatusOr<const Timeline*> timeline = Listed(*name);
      if (!timeline.ok()) return timeline.status();
      name = (*timeline)->next;
      if (name) names->push_back(*name);
    }
  }
  names_ = *names;
  return names;
}

absl::StatusOr<std::vector<const Timeline*>> RecoveryPlanner::AllListed() {
  const absl::StatusOr<std::vector<TimelineName>> names = AllTimelines();
  if (!names.ok()) return names.status();
  std::vector<const Timeline*> all;
  for (const TimelineName& name : *names) {
    const absl::StatusOr<const Timeline*> timeline = Listed(name);
    if (!timeline.ok()) return timeline.status();
    all.push_back(*timeline);
  }
  return all;
}

absl::Status RecoveryPlanner::CheckNoRival(const Timeline& timeline, const Wanted& wanted) {
  if (!wanted.timeline.empty()) return absl::OkStatus();
  absl::StatusOr<std::vector<const Timeline*>> all = AllListed();
  if (!all.ok()) return all.status();
  std::erase_if(*all, [&](const Timeline* other) {
    return (passed_over_ != 0 && other->epoch == passed_over_) ||
           (wanted.time && other->name.begun > *wanted.time && other != &timeline);
  });
  const std::vector<const Timeline*> choices = ChoicesBeside(timeline, *all);
  if (choices.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      base::StrCat("several clusters with one cluster ID have written to ", target_.url(),
                   " at the same time, such as the real one and a trial restore; choose one with ",
                   DescribeChoices(choices)));
}

// If several clusters write to the target, the operator has to say which.
absl::StatusOr<std::vector<TimelineName>> RecoveryPlanner::Timelines(const std::string& wanted) {
  absl::StatusOr<std::vector<TimelineName>> names = AllTimelines();
  if (!names.ok()) return names;
  if (names->empty()) return absl::NotFoundError(base::StrCat("there is no archive in ", target_.url()));
  if (!wanted.empty()) {
    std::erase_if(*names, [&](const TimelineName& name) { return name.ToString() != wanted; });
    if (names->empty()) {
      return absl::NotFoundError(base::StrCat("there is no timeline ", wanted, " in ", target_.url()));
    }
    return names;
  }
  const absl::StatusOr<std::vector<const Timeline*>> all = AllListed();
  if (!all.ok()) return all.status();
  std::vector<const Timeline*> usable;
  std::set<uint64_t> clusters;
  for (const Timeline* timeline : *all) {
    if ((passed_over_ != 0 && timeline->epoch == passed_over_) || BeganAfterItsSuccessor(*timeline, *all)) {
      std::erase(*names, timeline->name);
      continue;
    }
    usable.push_back(timeline);
    clusters.insert(timeline->name.cluster_id);
  }
  if (AreOfOneCluster(usable)) return names;
  return absl::InvalidArgumentError(base::StrCat(target_.url(), " has archives of ", clusters.size(),
                                                 " clusters: name one of the timelines with --timeline"));
}

void RecoveryPlanner::NoteRead(const std::string& directory, const std::string& file,
                               const absl::Status& read) {
  if (IsUnreadable(read) && damaged_[directory].insert(file).second) damage_.push_back(read);
}

absl::StatusOr<RecoveryPlan> RecoveryPlanner::Plan(const Wanted& wanted) {
  while (true) {
    const size_t damaged = damage_.size();
    absl::StatusOr<RecoveryPlan> plan = PlanOnce(wanted, /*trust_writer=*/true);
    if (plan.ok()) return plan;
    if (damage_.size() > damaged) continue;
    if (!absl::IsNotFound(plan.status()) && !absl::IsDataLoss(plan.status())) return plan;
    // The operator may have repaired a marked file, or the writer may have had the wrong key.
    absl::StatusOr<RecoveryPlan> with_marked = PlanOnce(wanted, /*trust_writer=*/false);
    if (with_marked.ok()) return with_marked;
    if (damage_.size() > damaged) continue;
    if (damage_.empty()) return plan;
    if (plan.status() == NoBase(target_)) return damage_.back();
    return absl::Status(damage_.back().code(), base::StrCat(damage_.back().message(), "; without that file, ",
                                                            plan.status().message()));
  }
}

absl::StatusOr<RecoveryPlan> RecoveryPlanner::PlanOnce(const Wanted& wanted, bool trust_writer) {
  const absl::StatusOr<std::vector<TimelineName>> names = Timelines(wanted.timeline);
  if (!names.ok()) return names.status();
  absl::Status later;    // the problem of the last timeline, if that has no base backup
  std::string earliest;  // the description of the first range
  std::string lost_in;   // a later timeline that had the wanted revision
  for (auto name = names->rbegin(); name != names->rend(); ++name) {
    const absl::StatusOr<const Timeline*> listed = Listed(*name);
    if (!listed.ok()) return listed.status();
    Timeline timeline = **listed;
    timeline.Exclude(damaged_[timeline.directory()]);
    if (trust_writer) timeline.Exclude(timeline.unreadable);
    const std::vector<Range> ranges = RestorableRanges(timeline);
    if (ranges.empty()) later.Update(CheckReachesEnd(timeline, ranges));
    for (auto range = ranges.rbegin(); range != ranges.rend(); ++range) {
      PlanIfAny plan = wanted.time       ? PlanForTime(*this, timeline, *range, wanted)
                       : wanted.revision ? PlanForRevision(*this, timeline, *range, *wanted.revision)
                                         : PlanIfAny(PlanForNewest(timeline, *range, later));
      if (plan) {
        if (absl::Status clear = CheckNoRival(**listed, wanted); !clear.ok()) return clear;
      }
      if (plan && plan->ok() && !lost_in.empty()) {
        return absl::DataLossError(
            base::StrCat("revision ", *wanted.revision, " cannot be restored from the timeline ", lost_in,
                         "; an earlier timeline, whose data may differ, has it with --to-revision ",
                         *wanted.revision, " --timeline ", timeline.directory()));
      }
      if (plan) return *std::move(plan);
      earliest = Nearest(timeline, *range, /*before=*/true);
    }
    if (!wanted.time && wanted.revision && BeginsAtOrBefore(**listed, *wanted.revision))
      lost_in = timeline.directory();
  }
  if (earliest.empty()) return NoBase(target_);
  const std::string point =
      wanted.time ? ShownTime(*wanted.time) : base::StrCat("revision ", *wanted.revision);
  return absl::NotFoundError(base::StrCat(point, " is before the archive begins", earliest));
}

std::vector<RecoveryPlan> PlanEveryBase(const Timeline& timeline) {
  std::vector<RecoveryPlan> plans;
  for (const Range& range : RestorableRanges(timeline)) {
    for (auto base = timeline.bases.begin(); base != timeline.bases.end(); ++base) {
      if (base->mark.index < range.first.index || base->mark.index > range.last.index) continue;
      Mark end = range.last;
      if (const auto next = base + 1; next != timeline.bases.end()) {
        const auto hash = std::find_if(timeline.hashes.begin(), timeline.hashes.end(),
                                       [&](const HashName& h) { return h.mark.index >= next->mark.index; });
        const Mark& joint = hash == timeline.hashes.end() ? next->mark : hash->mark;
        if (joint.index <= end.index) end = joint;
      }
      plans.push_back(PlanFrom(timeline, *base, end.index));
      plans.back().time = end.time;
    }
  }
  return plans;
}

}  // namespace kvd::server::archive
