#include "raft/suspicion.h"

#include <algorithm>

namespace kvd::raft {

Suspicion::Suspicion(int least_patience, int election_timeout)
    : timeout_(election_timeout),
      least_(least_patience == 0 ? election_timeout : std::min(least_patience, election_timeout)),
      patience_(least_) {}

void Suspicion::Tick() {
  if (ticks_to_regret_ > 0) --ticks_to_regret_;
  if (patience_ == least_ || ++calm_ticks_ < kCalmTicks) return;
  --patience_;
  calm_ticks_ = 0;
}

void Suspicion::OnLeaderHeard(int silence) {
  part_ = Part::kNone;
  if (2 * silence >= patience_) RaiseTo(2 * silence);
}

void Suspicion::Reset() {
  part_ = Part::kNone;
  leader_consents_ = false;
}

void Suspicion::OnFormerLeaderHeard() {
  if (ticks_to_regret_ > 0) RaiseTo(timeout_);
}

void Suspicion::RaiseTo(int patience) {
  patience_ = std::min(patience, timeout_);
  calm_ticks_ = 0;
}

}  // namespace kvd::raft
