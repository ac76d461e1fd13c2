#include "server/recovery/replay/restored_revision.h"

#include <algorithm>
#include <chrono>
#include <vector>

#include "base/strings.h"
#include "server/archive/catalogue.h"

namespace kvd::server::archive {
namespace {

constexpr int64_t kUnarchivedRevisions = kRaiseStep / 2;
// What a busy cluster writes while its members are restored.
constexpr int64_t kCloseRevisions = kRaiseStep / 100;

constexpr WallTime kLookEveryMs = 500;
constexpr WallTime kWriterLateMs = 10'000;
constexpr WallTime kLongestLookMs = 120'000;

bool Awaits(const Timeline& timeline, uint64_t member_id) {
  const WriterState& writer = timeline.writer;
  return timeline.epoch != 0 && writer.restored_to > 0 &&
         std::find(writer.absent.begin(), writer.absent.end(), member_id) != writer.absent.end();
}

}  // namespace

absl::StatusOr<int64_t> RaiseBeyond(int64_t revision, int64_t highest) {
  highest = std::max(highest, revision);
  if (revision < 0 || highest > INT64_MAX - 3 * kRaiseStep) {
    return absl::OutOfRangeError(base::StrCat("no revision is left beyond revision ", highest));
  }
  return ((highest - revision + kUnarchivedRevisions) / kRaiseStep + 1) * kRaiseStep;
}

int64_t RevisionByClock(int64_t highest, WallTime now) {
  constexpr WallTime kYear2026 = 1'767'225'600'000, kYear2086 = 3'660'681'600'000;
  if (highest >= kFifteenDigits) return now * 1000;
  return now > kYear2026 && now < kYear2086 ? (now - kYear2026) * (kRevisionsPerSecond / 1000) : 0;
}

absl::StatusOr<int64_t> RaiseByClock(int64_t revision, int64_t highest, WallTime now) {
  absl::StatusOr<int64_t> beyond = RaiseBeyond(revision, highest);
  if (!beyond.ok()) return beyond;
  return std::max(*beyond + kRaiseStep, RevisionByClock(std::max(revision, highest), now) - revision);
}

absl::StatusOr<std::optional<AwaitingCluster>> FindAwaitingCluster(
    RecoveryPlanner& planner, uint64_t cluster_id, uint64_t member_id,
    absl::FunctionRef<absl::Status(base::Nanos)> pause) {
  const absl::StatusOr<std::vector<const Timeline*>> all = planner.AllListed();
  if (!all.ok()) return all.status();
  const auto last = std::find_if(all->rbegin(), all->rend(), [&](const Timeline* timeline) {
    return timeline->name.cluster_id == cluster_id;
  });
  if (last == all->rend() || !Awaits(**last, member_id)) return std::nullopt;
  const Timeline& listed = **last;
  AwaitingCluster cluster{listed.epoch, listed.writer.restored_to};
  // The time in `newest` is of another clock, and cannot show that its writer has stopped a moment ago.
  const WallTime limit =
      std::min(listed.writer.sync_interval, kLongestLookMs - kWriterLateMs) + kWriterLateMs;
  Timeline current;
  current.name = listed.name;
  current.epoch = listed.epoch;
  for (WallTime waited = 0; waited < limit && !cluster.runs; waited += kLookEveryMs) {
    if (absl::Status paused = pause(std::chrono::milliseconds(kLookEveryMs)); !paused.ok()) return paused;
    if (absl::Status read = ReadNewest(planner.target(), current); !read.ok()) return read;
    cluster.runs = current.newest && current.newest != listed.newest;
  }
  if (cluster.runs && !Awaits(current, member_id)) return std::nullopt;
  return cluster;
}

absl::StatusOr<RaiseChoice> ChooseRaise(RecoveryPlanner& planner, int64_t revision,
                                        const std::optional<AwaitingCluster>& awaiting,
                                        std::optional<int64_t> given) {
  const absl::StatusOr<std::vector<const Timeline*>> all = planner.AllListed();
  if (!all.ok()) return all.status();
  RaiseChoice choice;
  // A restore with another token has another cluster ID, and the same clients.
  for (const Timeline* timeline : *all)
    choice.highest = std::max(choice.highest, timeline->highest_revision());
  if (awaiting && awaiting->runs) {
    choice.raise = awaiting->RaiseFrom(revision);
    choice.joins = given ? *given == choice.raise : choice.raise > 0 && choice.raise % kRaiseStep == 0;
    if (choice.joins) return choice;
  }
  if (given) {
    choice.raise = *given;
    choice.repeats = *given < choice.highest - revision;
    return choice;
  }
  const absl::StatusOr<int64_t> raise = RaiseBeyond(revision, choice.highest);
  if (!raise.ok()) return raise.status();
  choice.raise = *raise;
  choice.is_close = revision + choice.raise - choice.highest < kUnarchivedRevisions + kCloseRevisions;
  return choice;
}

}  // namespace kvd::server::archive
