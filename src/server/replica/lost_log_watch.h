// Decides whether a follower has lost log entries that it had acknowledged, as after a rollback of its disk.
//
// One message does not prove a loss, because it can be forged or damaged. A real loss shows with every
// heartbeat for as long as the same member leads. So the signs must last for an election timeout within one
// term, and any heartbeat that agrees with the log cancels them.
//
// Thread-safety: thread-compatible.
#pragma once

#include "base/clock.h"
#include "raft/types.h"

namespace kvd::server {

class LostLogWatch {
 public:
  explicit LostLogWatch(base::Nanos election_timeout) : election_timeout_(election_timeout) {}

  // Reports a message for which the core has returned StepResult::kLostEntries. Returns true once, when the
  // loss is certain. `now` is monotonic time.
  bool OnSign(raft::Term term, base::Nanos now) {
    if (signs_ == 0 || term != term_) {
      term_ = term;
      since_ = now;
      signs_ = 0;
    }
    if (signs_ < kSigns) ++signs_;
    if (certain_ || signs_ < kSigns || now - since_ < election_timeout_) return false;
    certain_ = true;
    return true;
  }
  // Reports a heartbeat of the leader whose commit index the log contains.
  void OnAgreement() { signs_ = 0; }

 private:
  static constexpr int kSigns = 10;

  const base::Nanos election_timeout_;
  raft::Term term_ = 0;
  base::Nanos since_{0};
  int signs_ = 0;
  bool certain_ = false;
};

}  // namespace kvd::server
