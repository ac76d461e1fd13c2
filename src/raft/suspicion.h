// When a follower takes its leader for failed before the election timeout, and its part in the early election that
// follows (docs/decisions/0020-early-election.md). No rule for terms, votes or commits depends on it.
//
// The patience is the silence of the leader that a follower accepts. It rises when the leader turns out to be only
// slow, up to the election timeout, and falls again in calm times. All times are ticks.
//
// Thread-safety: thread-compatible.
#pragma once

#include <cstdint>

namespace kvd::raft {

class Suspicion {
 public:
  enum class Part : uint8_t {
    kNone,
    kAsks,      // for pre-votes, at each tick
    kSupports,  // has granted a pre-vote, and does not compete with its receiver
    kCampaigns,
  };
  // The patience falls by one tick after so many without a reason to keep it.
  static constexpr int kCalmTicks = 600;

  // With a `least_patience` of 0, silence alone never causes an early election.
  Suspicion(int least_patience, int election_timeout);

  void Tick();
  // The leader's heartbeat has said whether it may be replaced for a silence below the election timeout.
  void OnConsent(bool consents) { leader_consents_ = consents; }
  // A message of the leader has ended a `silence`; 0 for its first one.
  void OnLeaderHeard(int silence);
  // The term or the role has changed.
  void Reset();
  void Take(Part part) { part_ = part; }
  // This member, or another one, has raised the term in an early election.
  void OnEarlyElection() { ticks_to_regret_ = timeout_; }
  // A leader of an earlier term still sends messages.
  void OnFormerLeaderHeard();
  // This member led, and the others have gone on to a later term without being asked to.
  void OnDeposed() { RaiseTo(timeout_); }

  // Whether a follower begins to ask after this silence.
  bool Begins(int silence) const { return part_ == Part::kNone && IsEarly() && silence >= patience_; }
  // Whether a follower answers candidates after this silence. The ticks of members are not in step, so it agrees
  // one tick before it would ask.
  bool Agrees(int silence) const { return silence >= (IsEarly() ? patience_ - 1 : timeout_); }
  Part part() const { return part_; }
  int patience() const { return patience_; }

 private:
  bool IsEarly() const { return leader_consents_ && patience_ < timeout_; }
  void RaiseTo(int patience);

  const int timeout_;
  const int least_;
  int patience_;
  int calm_ticks_ = 0;
  int ticks_to_regret_ = 0;  // while a former leader that shows up was replaced for a short stall
  bool leader_consents_ = false;
  Part part_ = Part::kNone;
};

}  // namespace kvd::raft
