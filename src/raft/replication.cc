// Replication: appends and heartbeats, their answers, and the commit index.
//
// The leader sends appends only when the driver asks for a Ready (Flush). All proposals, acknowledgements and
// commit indexes since the last Ready then need one append for each follower.
#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "raft/impl.h"

namespace kvd::raft {

using Impl = RaftCore::Impl;

namespace {
// A probe is repeated at each heartbeat until it is answered. On a slow link, copies of a large one would delay
// that answer further and further.
constexpr uint64_t kMaxProbeBytes = 4096;
// Compacted entries take memory of their own while they are on their way.
constexpr uint64_t kMaxCompactedInflightBytes = 8 << 20;
}  // namespace

Progress* Impl::Find(NodeId id) {
  for (Progress& p : peers_) {
    if (p.id == id) return &p;
  }
  return nullptr;
}

void Impl::TraceAppended(Index first) const {
  if (trace_ == nullptr) return;
  trace::EntriesAppended event{term_, first, log_.LastIndex()};
  log_.Entries(first, log_.LastIndex() + 1, kNoLimit, &event.entries);
  Trace(event);
}

void Impl::ChangeProgress(Progress& p, ProgressState to, Index snapshot_index) {
  const ProgressState from = p.state;
  switch (to) {
    case ProgressState::kProbe:
      p.BecomeProbe();
      break;
    case ProgressState::kReplicate:
      p.BecomeReplicate();
      break;
    case ProgressState::kSnapshot:
      p.BecomeSnapshot(snapshot_index);
      break;
  }
  if (from != to) Trace(trace::ProgressChanged{p.id, from, to, p.match, p.next});
}

void Impl::Flush() {
  if (role_ != Role::kLeader) return;
  StartReadRound();
  for (Progress& p : peers_) {
    if (p.id != id_) SendAppends(p);
  }
}

void Impl::SendAppends(Progress& p) {
  while (!p.Paused()) {
    const bool entries = p.next <= log_.LastIndex();
    const bool commit = p.CommitToSend(log_.commit()) > p.sent_commit;
    if (!entries && !commit && !p.append_due) return;
    if (!SendAppend(p)) return;
  }
}

bool Impl::SendAppend(Progress& p) {
  std::optional<Term> term = log_.TermAt(p.next - 1);
  if (!term.has_value()) return SendSnapshot(p);
  const bool chooses = p.returns && p.recent_active;
  if (chooses && p.state == ProgressState::kReplicate) p.returns = false;
  if (p.next <= log_.LastIndex() &&
      ((chooses && log_.view().SnapshotIsSmaller(p.next - 1)) || KVD_BUGGIFY("raft/snapshot early"))) {
    std::optional<SnapshotMeta> meta = log_.view().SnapshotToSend();
    if (meta.has_value() && meta->index >= p.next && SendSnapshot(p)) return true;
  }
  Message m{
      .type = MessageType::kApp, .to = p.id, .log_term = *term, .index = p.next - 1, .commit = log_.commit()};
  // If the window is full, an append that is due is sent without entries. The answer shows whether earlier
  // appends were lost.
  uint64_t bytes = 0;
  const bool probe = p.state != ProgressState::kReplicate;
  const bool compacted = p.next < log_.FirstIndex();
  if ((probe || !p.inflights.Full()) && p.next <= log_.LastIndex()) {
    const uint64_t most = KVD_BUGGIFY("raft/append one entry") ? 1 : config_.max_message_bytes;
    if (!compacted) {
      log_.Entries(p.next, log_.LastIndex() + 1, probe ? std::min(most, kMaxProbeBytes) : most, &m.entries);
    } else if (!probe) {
      if (p.inflights.bytes() < kMaxCompactedInflightBytes)
        log_.view().CompactedEntries(p.id, p.next, most, &m.entries);
      if (m.entries.empty() && !p.append_due) return false;
    }
    for (const Entry& e : m.entries) bytes += EntryBytes(e);
  }
  if (probe &&
      (compacted || bytes > kMaxProbeBytes || (bytes > 0 && KVD_BUGGIFY("raft/probe without entries")))) {
    m.entries.clear();
    m.commit = 0;  // a follower may not answer an append that has only a new commit index
    p.SentEmptyProbe();
  } else {
    p.SentAppend(m.entries.size(), bytes, log_.commit());
  }
  Send(std::move(m));
  return true;
}

void Impl::BroadcastHeartbeat(const std::string& context) {
  // A member of etcd would fail the writes that it has passed on.
  const bool consents = config_.patience_ticks > 0 && std::ranges::none_of(peers_, &Progress::needs_timeout);
  for (const Progress& p : peers_) {
    if (p.id == id_) continue;
    // The follower may commit only entries that it has acknowledged, because later ones may differ from ours.
    Send({.type = MessageType::kHeartbeat,
          .to = p.id,
          .commit = std::min(p.match, log_.commit()),
          .reject_hint = Index(consents ? 1 : 0),
          .context = context});
  }
}

StepResult Impl::HandleAppend(Message& m) {
  Message answer{.type = MessageType::kAppResp, .to = m.from};
  if (m.index < log_.commit()) {
    answer.index = log_.commit();
    Send(std::move(answer));
    return StepResult::kOk;
  }
  if (!log_.Matches(m.index, m.log_term)) {
    // Entries of this log with a term higher than m.log_term cannot match, so the hint skips them.
    const auto hint = log_.FindConflictByTerm(std::min(m.index, log_.LastIndex()), m.log_term);
    KVD_PROBE("raft/append rejected");
    Trace(trace::AppendRejected{m.from, m.index, m.log_term, hint.index, hint.term});
    answer.reject = true;
    answer.index = m.index;
    answer.reject_hint = hint.index;
    answer.log_term = hint.term;
    Send(std::move(answer));
    return m.index <= relied_on_ ? Refuse(m, StepResult::kLostEntries) : StepResult::kOk;
  }
  const Index last = m.index + m.entries.size();
  const Index before = log_.LastIndex();
  const Index dropped = log_.AppendFrom(std::move(m.entries));
  if (dropped != 0) {
    KVD_PROBE("raft/log truncated");
    Trace(trace::LogTruncated{dropped});
  }
  if (dropped != 0 || log_.LastIndex() > before) TraceAppended(dropped != 0 ? dropped : before + 1);
  const Index commit = std::min(m.commit, last);
  if (commit > log_.commit()) {
    log_.CommitTo(commit);
    Trace(trace::CommitAdvanced{commit, term_});
    // The leader has only announced its commit index, and an answer would repeat the last one. If that one
    // was lost, the leader sends the append again. The commit index then stays, so this member answers.
    if (last == m.index && last == acknowledged_) return StepResult::kOk;
  }
  answer.index = acknowledged_ = last;
  Send(std::move(answer));
  return StepResult::kOk;
}

StepResult Impl::HandleHeartbeat(const Message& m) {
  // A heartbeat has a commit index that this member has acknowledged. If the log is shorter, this member has
  // lost entries, and must not commit anything.
  const bool lost = m.commit > log_.LastIndex();
  // A log that was rolled back can also be long enough, with entries that a later leader has replaced. So the
  // entries must be known to be this leader's. If they are not, an append brings the commit index.
  const bool same_entries = log_.LastTerm() == term_ || m.commit <= acknowledged_;
  relied_on_ = m.commit;
  if (m.commit > log_.commit() && !lost && same_entries) {
    log_.CommitTo(m.commit);
    Trace(trace::CommitAdvanced{m.commit, term_});
  }
  Send({.type = MessageType::kHeartbeatResp,
        .to = m.from,
        .reject_hint = Index(config_.patience_ticks > 0 ? 1 : 0),
        .context = m.context});
  return lost ? Refuse(m, StepResult::kLostEntries) : StepResult::kOk;
}

StepResult Impl::HandleAppendAnswer(const Message& m) {
  if (!m.reject && m.index > log_.LastIndex()) return Refuse(m, StepResult::kMalformed);
  Progress& p = *Find(m.from);
  p.recent_active = true;
  p.acked_since_beat = true;
  if (m.reject) {
    // The follower's hint names the last entry that the logs can have in common, with its term. Entries of
    // this log with a higher term cannot match, so skip them too. Both steps skip whole terms, not single
    // entries.
    Index probe = m.reject_hint;
    if (m.log_term > 0) probe = log_.FindConflictByTerm(m.reject_hint, m.log_term).index;
    if (p.Rejected(m.index, probe)) {
      if (p.state == ProgressState::kReplicate) ChangeProgress(p, ProgressState::kProbe);
      p.append_due = true;
    }
    return StepResult::kOk;
  }
  const bool was_paused = p.Paused();
  const bool advanced = p.AckedUpTo(m.index);
  // The answer to a message of an earlier term has the index 0, and says nothing about the probe.
  if (!advanced && !(p.state == ProgressState::kProbe && m.index == p.match && m.index + 1 == p.next))
    return StepResult::kOk;
  switch (p.state) {
    case ProgressState::kProbe:
      ChangeProgress(p, ProgressState::kReplicate);
      break;
    case ProgressState::kSnapshot:
      // If the follower has reached the start of this log, by this snapshot or another way, entries can
      // follow.
      KVD_PROBE("raft/acknowledgement while a snapshot is on its way");
      if (p.match + 1 >= log_.FirstIndex()) ChangeProgress(p, ProgressState::kReplicate);
      break;
    case ProgressState::kReplicate:
      p.inflights.FreeUpTo(m.index);
      p.flow_paused = p.inflights.Full();
      break;
  }
  if (was_paused && !p.Paused()) p.append_due = p.next <= log_.LastIndex();
  if (advanced) MaybeCommit();
  if (m.from == transferee_ && p.match == log_.LastIndex()) SendTimeoutNow(m.from);
  return StepResult::kOk;
}

void Impl::HandleHeartbeatAnswer(const Message& m) {
  Progress& p = *Find(m.from);
  p.recent_active = true;
  p.needs_timeout = m.reject_hint == 0;
  if (p.state == ProgressState::kReplicate && KVD_BUGGIFY("raft/probe again")) {
    ChangeProgress(p, ProgressState::kProbe);
  }
  // Repeat a probe, which may be lost. Also send an append if entries are unacknowledged and the follower has
  // answered no append since the last heartbeat.
  const bool probing = p.state == ProgressState::kProbe;
  const bool silent =
      p.state == ProgressState::kReplicate && p.match < log_.LastIndex() && !p.acked_since_beat;
  if (probing || silent) {
    p.flow_paused = false;
    p.append_due = true;
  }
  if (!m.context.empty()) ConfirmReads(m.from, m.context);
  if (KVD_MUTANT("heartbeat_loop")) SendHeartbeats();
}

void Impl::MaybeCommit() {
  auto acked = [this](NodeId id) -> Index {
    const Progress* p = Find(id);
    return p == nullptr ? Index() : p->match;
  };
  const Index index = JointCommittedOf(conf_, acked);
  if (index == kNoLimit || index <= log_.commit()) return;
  // Only an entry of the current term is committed by counting members. It commits all earlier ones (Raft,
  // 5.4.2).
  if (!log_.Matches(index, term_)) KVD_PROBE("raft/a quorum has an entry of an older term");
  if (!log_.Matches(index, term_) && !KVD_MUTANT("commits_old_term_by_counting")) return;
  log_.CommitTo(index);
  Trace(trace::CommitAdvanced{index, term_});
  MaybeStepDown();
}

void Impl::Unreachable(NodeId id) {
  if (role_ != Role::kLeader) return;
  Progress* p = Find(id);
  // Appends were probably lost, so continue from the last acknowledged entry.
  if (p != nullptr && p->state == ProgressState::kReplicate) ChangeProgress(*p, ProgressState::kProbe);
}

}  // namespace kvd::raft
