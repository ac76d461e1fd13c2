#include "raft/progress.h"

#include <algorithm>

namespace kvd::raft {

void Progress::ResetState(ProgressState s) {
  state = s;
  flow_paused = false;
  pending_snapshot = 0;
  inflights.Clear();
}

void Progress::BecomeProbe() {
  // After a snapshot, probing starts at its end.
  Index from = match + 1;
  if (state == ProgressState::kSnapshot) from = std::max(from, pending_snapshot + 1);
  ResetState(ProgressState::kProbe);
  next = from;
  sent_commit = std::min(sent_commit, next - 1);
}

void Progress::BecomeReplicate() {
  ResetState(ProgressState::kReplicate);
  next = match + 1;
}

void Progress::BecomeSnapshot(Index snapshot_index) {
  ResetState(ProgressState::kSnapshot);
  pending_snapshot = snapshot_index;
  returns = false;
  next = snapshot_index + 1;
  sent_commit = snapshot_index;
}

void Progress::SentAppend(size_t n, uint64_t bytes, Index commit) {
  append_due = false;
  if (state == ProgressState::kReplicate) {
    if (n > 0) {
      next += n;
      inflights.Add(next - 1, bytes);
    }
    flow_paused = inflights.Full();
    sent_commit = std::max(sent_commit, CommitToSend(commit));
  } else {
    // A follower does not answer an append that has only a new commit index for acknowledged entries.
    flow_paused = n > 0 || next - 1 > match;
    sent_commit = std::max(sent_commit, std::min(commit, next - 1 + n));
  }
}

void Progress::SentEmptyProbe() {
  append_due = false;
  flow_paused = true;
}

bool Progress::AckedUpTo(Index index) {
  if (index <= match) return false;
  match = index;
  next = std::max(next, index + 1);
  flow_paused = false;
  return true;
}

bool Progress::Rejected(Index rejected, Index hint) {
  if (state == ProgressState::kReplicate) {
    if (rejected <= match) return false;
    next = match + 1;
  } else {
    // Only the answer to the current probe counts. A follower that rejects entries which it has acknowledged
    // has lost them. Probing then continues with its next answer to a heartbeat, because an immediate probe
    // would be rejected again, without end.
    if (next - 1 != rejected || rejected <= match) return false;
    next = std::max(std::min(rejected, hint + 1), match + 1);
  }
  sent_commit = std::min(sent_commit, next - 1);
  flow_paused = false;
  return true;
}

}  // namespace kvd::raft
