// Progress: what a leader knows about the log of one member, and how much it may send to that member.
//
//   kProbe      The leader looks for the last common entry. It sends one small append, then waits for an
//               answer to it or to a heartbeat.
//   kReplicate  The leader sends entries without waiting for each answer, until `inflights` is full.
//   kSnapshot   The leader sends nothing until the transfer of the snapshot has ended.
//
// Invariants: match < next; inflights is empty unless kReplicate; pending_snapshot is 0 unless kSnapshot.
//
// Thread-safety: thread-compatible.
#pragma once

#include "raft/inflights.h"
#include "raft/raft_core.h"
#include "raft/types.h"

namespace kvd::raft {

struct Progress {
  Progress(NodeId node, Index next_index, size_t max_messages, uint64_t max_bytes)
      : id(node), next(next_index), inflights(max_messages, max_bytes) {}

  NodeId id;
  Index match = 0;  // the last entry that the member has acknowledged
  Index next;       // the next entry to send
  // The highest commit index that the member can know from the messages sent to it.
  Index sent_commit = 0;
  Index pending_snapshot = 0;
  ProgressState state = ProgressState::kProbe;
  bool learner = false;
  // The member has answered since the last check of the quorum.
  bool recent_active = false;
  // The member was silent for a check of the quorum, or is new to this leader. The leader has yet to choose between its
  // log and a snapshot. Later a snapshot would cost the member the outcomes of its own proposals.
  bool returns = true;
  // Nothing may be sent before the next answer: a probe is unanswered, or `inflights` is full.
  bool flow_paused = false;
  // An append must be sent even if it has no entries.
  bool append_due = false;
  // The member has answered an append since the last heartbeat. If it has not, the leader sends an empty
  // append to find out whether earlier ones were lost.
  bool acked_since_beat = false;
  // The member's last answer to a heartbeat has shown that it has no Config::patience_ticks.
  bool needs_timeout = false;
  Inflights inflights;

  bool Paused() const { return state == ProgressState::kSnapshot || flow_paused; }
  // The commit index that the member can take from an append without entries.
  Index CommitToSend(Index commit) const { return commit < next - 1 ? commit : next - 1; }

  void BecomeProbe();
  void BecomeReplicate();
  void BecomeSnapshot(Index snapshot_index);

  // Records that an append was sent, with `n` entries of `bytes` bytes and the leader's commit index.
  void SentAppend(size_t n, uint64_t bytes, Index commit);
  // Records that a probe was sent without the entries that follow it.
  void SentEmptyProbe();
  // Records that the member has all entries up to `index`. False if that was known.
  bool AckedUpTo(Index index);
  // Records that the member has rejected the append after entry `rejected`, and that the logs can agree up to
  // entry `hint`. False if the answer is outdated.
  bool Rejected(Index rejected, Index hint);

 private:
  void ResetState(ProgressState s);
};

}  // namespace kvd::raft
