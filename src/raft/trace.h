// Events that report what the core does. Tests check them (golden scenarios, invariants), and the driver logs
// and counts them. There is one struct for each kind of transition.
//
// Thread-safety: events are values. A sink is called on the core's thread, while the core handles the call
// that caused the event, and must not call the core.
#pragma once

#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "raft/raft_core.h"
#include "raft/types.h"

namespace kvd::raft {

std::string_view ProgressStateName(ProgressState state);  // "Probe", "Replicate", "Snapshot"
std::string ToString(const ConfState& conf);              // "voters=(1 2)&&(1 2 3) learners=(4)"

namespace trace {

struct RoleChanged {
  Role from;
  Role to;
  Term term;
  NodeId leader;
};
struct LeaderChanged {
  NodeId from;
  NodeId to;
  Term term;
};
enum class CampaignKind : uint8_t { kPreElection, kElection, kTransfer, kEarlyPreElection, kEarlyElection };
struct Campaigned {
  CampaignKind kind;
  Term term;
  Term last_term;
  Index last_index;
};
// Why a member did not start an election.
enum class CampaignRefusal : uint8_t { kLeader, kNotPromotable, kUnappliedConfChange };
struct CampaignRefused {
  CampaignRefusal why;
  Term term;
};
enum class VoteVerdict : uint8_t { kGranted, kRejected, kIgnoredInLease };
struct VoteCast {
  bool pre;
  NodeId candidate;
  Term term;  // the candidate's
  VoteVerdict verdict;
};
struct VoteCounted {
  bool pre;
  NodeId from;
  bool granted;
};
// Why a leader stepped down.
enum class StepDownReason : uint8_t { kNoQuorum, kRemoved, kHigherTerm };
struct SteppedDown {
  StepDownReason reason;
  Term term;
};
struct EntriesAppended {
  Term term;
  Index first;
  Index last;
  std::vector<Entry> entries = {};  // first..last
};
struct LogTruncated {
  Index from;  // entries from here on were removed
};
struct CommitAdvanced {
  Index commit;
  Term term;
};
struct AppendRejected {  // at the follower
  NodeId leader;
  Index index;
  Term log_term;
  Index hint;
  Term hint_term;
};
struct ProgressChanged {
  NodeId peer;
  ProgressState from;
  ProgressState to;
  Index match;
  Index next;
};
struct SnapshotSent {
  NodeId peer;
  Index index;
  Term term;
};
enum class SnapshotVerdict : uint8_t { kRestored, kFastForwarded, kStale, kNotMember };
struct SnapshotReceived {
  Index index;
  Term term;
  SnapshotVerdict verdict;
};
struct ConfChangeRefused {
  Index index;  // of the empty entry that was appended instead; 0 if nothing was appended
};
struct ConfChanged {
  ConfState conf_state;
};
enum class TransferStep : uint8_t { kStarted, kSentTimeoutNow, kAborted };
struct Transfer {
  TransferStep step;
  NodeId to;
};
struct ReadRound {
  uint64_t round;
  size_t reads;
  Index index;
};
// The leader and the sender of a request are a quorum, so the read needs no round.
struct ReadRequestCounted {
  NodeId from;
  Term term;  // that the request names
};
struct ReadReleased {
  Index index;
  size_t reads;
};
struct ProposalDropped {
  ProposeResult why;
};
struct LeaderForgotten {
  NodeId leader;
};
using raft::LeaderSuspected;
// A message that no correct member sends (StepResult::kMalformed and those after it).
struct MessageRefused {
  NodeId from;
  MessageType type;
  Term term;
  StepResult why;
};

using Event =
    std::variant<RoleChanged, LeaderChanged, Campaigned, CampaignRefused, VoteCast, VoteCounted, SteppedDown,
                 EntriesAppended, LogTruncated, CommitAdvanced, AppendRejected, ProgressChanged, SnapshotSent,
                 SnapshotReceived, ConfChangeRefused, ConfChanged, Transfer, ReadRound, ReadRequestCounted,
                 ReadReleased, ProposalDropped, LeaderForgotten, LeaderSuspected, MessageRefused>;

// A line of text without the member's ID: "became Candidate at term 2".
std::string ToString(const Event& event);

}  // namespace trace

class TraceSink {
 public:
  virtual ~TraceSink() = default;
  virtual void OnEvent(NodeId node, const trace::Event& event) = 0;
};

}  // namespace kvd::raft
