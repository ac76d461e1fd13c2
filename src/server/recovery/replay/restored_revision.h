// Chooses how much a restore raises the revision. No revision that a client has seen may come again, and each
// member must get the same one from the same command, although the commands run at different times.
//
// A restore raises by whole steps, and takes as many as lead well beyond every revision in the archive. So
// the result stays the same while clusters write on. The exception is a member that is restored after the
// others have started: the archive then has their revisions too. It shows that they run without this member,
// and at which revision they began.
//
// Thread-safety: functions of their arguments. Errors: those of the target.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "server/archive/format.h"
#include "server/recovery/replay/recovery_plan.h"

namespace kvd::server::archive {

// Of RevisionByClock.
inline constexpr int64_t kRevisionsPerSecond = 50'000;
inline constexpr int64_t kFifteenDigits = 100'000'000'000'000;

// The raise of `revision` that leads at least half a step beyond `highest`, for the writes that were not
// archived. Errors: kOutOfRange if there is no such revision.
absl::StatusOr<int64_t> RaiseBeyond(int64_t revision, int64_t highest);

// 50,000 for each second since 2026, which no cluster keeps up with. That stays below 10^14, because Lua
// clients print 14 digits; 0 for a clock that says otherwise. kvd 0.4.0 took the microseconds since 1970, and
// a cluster whose `highest` revision is beyond 10^14 goes on with those.
int64_t RevisionByClock(int64_t highest, WallTime now);

// A raise of `revision` for a restore on each machine, if nothing shows which revisions earlier ones have
// used. It leads to RevisionByClock or beyond, so each one is higher than those before. It also leads beyond
// `highest`, and beyond a restore with one step; where that takes more than the clock gives, two calls return
// the same raise.
// Errors: as RaiseBeyond.
absl::StatusOr<int64_t> RaiseByClock(int64_t revision, int64_t highest, WallTime now);

// A restored cluster in which one of its members has never started.
struct AwaitingCluster {
  // The raise that leads from `revision` to the first one. A store without a write has revision 1, and is
  // raised from 0.
  int64_t RaiseFrom(int64_t revision) const { return first_revision - (revision == 1 ? 0 : revision); }

  uint64_t epoch = 0;
  int64_t first_revision = 0;
  bool runs = false;  // it was seen to write the archive
};
// The last epoch with this cluster ID, if it awaits this member. To see whether it runs, the function calls
// `pause` for up to its --backup-sync-interval and a few seconds, and at most two minutes. Errors: also those
// of `pause`.
absl::StatusOr<std::optional<AwaitingCluster>> FindAwaitingCluster(
    RecoveryPlanner& planner, uint64_t cluster_id, uint64_t member_id,
    absl::FunctionRef<absl::Status(base::Nanos)> pause);

struct RaiseChoice {
  int64_t raise = 0;
  int64_t highest = 0;   // of all timelines of all clusters
  bool joins = false;    // the member gets the first revision of the awaiting cluster
  bool repeats = false;  // the archive has revisions that the restored cluster will use again
  // The archive is close to the revision from which a restore takes one more step.
  bool is_close = false;
};
// `revision`: of the restored state. `given`: the operator's raise, which is kept. Errors: also kOutOfRange.
absl::StatusOr<RaiseChoice> ChooseRaise(RecoveryPlanner& planner, int64_t revision,
                                        const std::optional<AwaitingCluster>& awaiting,
                                        std::optional<int64_t> given = std::nullopt);

}  // namespace kvd::server::archive
