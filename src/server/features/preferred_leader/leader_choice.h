// The leader's view of the voters with a priority: since when each has been stable, and which one is to lead. It is
// made anew for each term. A voter is stable while its reports arrive, it calls itself fit, and it applies what the
// leader has committed.
//
// Thread-safety: thread-compatible. Times are monotonic.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/clock.h"
#include "server/features/preferred_leader/leader_message.h"
#include "server/node/handover/next_leader.h"

namespace kvd::server {

class LeaderChoice {
 public:
  // Whether the leader's own conditions allow the sender of this report.
  using Allows = absl::FunctionRef<bool(const LeaderMessage& report)>;

  // `silence`: how long a report may take, and how far a member may be behind.
  explicit LeaderChoice(base::Nanos silence) : silence_(silence) {}

  // `commit` is the leader's commit index.
  void OnReport(const LeaderMessage& report, uint64_t commit, base::Nanos now);
  // An offer or a transfer to this member has failed. Its time starts again, and other members go first.
  void OnFailure(uint64_t member, base::Nanos now);
  void Clear() { candidates_.clear(); }

  // The members that have been stable for `wait`.
  std::vector<NextLeader> Stable(base::Nanos wait, base::Nanos now, Allows allows) const;
  // The best of these; 0 if there is none.
  uint64_t Best(base::Nanos wait, base::Nanos now, Allows allows) const {
    return ChooseNextLeader(Stable(wait, now, allows));
  }
  // The same, but 0 while a member with a higher priority is about to qualify. That saves a second transfer.
  uint64_t Choose(base::Nanos wait, base::Nanos now, Allows allows) const;

 private:
  struct Candidate {
    LeaderMessage report = {};  // the latest
    base::Nanos heard{0};
    bool fit = false;
    base::Nanos since{0};  // while `fit`
    uint64_t goal = 0;     // the commit index at `goal_set`, which it has to apply next
    base::Nanos goal_set{0};
    bool failed = false;
  };

  bool IsStable(const Candidate& candidate, base::Nanos now) const {
    return candidate.fit && now - candidate.heard <= silence_;
  }

  const base::Nanos silence_;
  std::map<uint64_t, Candidate> candidates_;
};

}  // namespace kvd::server
