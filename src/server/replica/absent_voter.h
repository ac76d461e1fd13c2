// Lets the first of two voters work alone while the second has not started (decision 30).
//
// The log and all other members count two voters. Only this member's consensus core is told that the absent one is
// a learner. That is safe while every other quorum contains this member, so:
//
//   - the caller names only a voter that was added while this member was the sole voter (membership/second_voter.h);
//   - the log has no later change of the membership, and gets none, except a removal or an update of that voter;
//   - the core counts the voter again before it sees a message from it.
//
// Thread-safety: Expect may be called from any thread, the rest on the consensus executor. Ownership: borrows the
// core and the log.
#pragma once

#include <atomic>
#include <optional>

#include "base/clock.h"
#include "raft/log_view.h"
#include "raft/raft_core.h"

namespace kvd::server {

class AbsentVoter {
 public:
  // A voter that has sent a message is absent again after `silence`.
  AbsentVoter(raft::RaftCore& core, const raft::LogView& log, base::Nanos silence)
      : core_(core), log_(log), silence_(silence) {}

  // Names the second voter while it has not started, else raft::kNoNode. Returns whether that is a change.
  bool Expect(raft::NodeId voter) { return expected_.exchange(voter) != voter; }
  // Returns true if the core has just stopped counting the voter. REQUIRES: the core has no Ready.
  bool Update(const base::Clock& clock);

  // The core has been given the membership of the entry at `index`.
  void OnMembership(raft::Index index);
  // To be called before the core gets the message. False: it must not get it.
  bool OnMessage(const raft::Message& message, const base::Clock& clock);
  // Whether the change may be proposed now.
  bool Allows(const raft::ConfChange& change) const;

 private:
  bool LogChangesOthersThan(raft::NodeId voter) const;
  void CountAgain();

  raft::RaftCore& core_;
  const raft::LogView& log_;
  const base::Nanos silence_;
  std::atomic<raft::NodeId> expected_{raft::kNoNode};
  raft::NodeId uncounted_ = raft::kNoNode;
  raft::ConfState membership_;  // the true one, while uncounted_ is set
  raft::Index membership_index_ = 0;
  std::optional<base::Nanos> heard_at_;  // from the expected voter
};

}  // namespace kvd::server
