// Snapshots for followers that need entries which the leader has compacted.
#include <algorithm>

#include "base/check.h"
#include "base/sites.h"
#include "raft/impl.h"

namespace kvd::raft {

using Impl = RaftCore::Impl;

bool Impl::SendSnapshot(Progress& p) {
  // A snapshot is expensive, so send none to a member that does not answer.
  if (!p.recent_active) {
    KVD_PROBE("raft/no snapshot for a silent member");
    return false;
  }
  std::optional<SnapshotMeta> meta = log_.view().SnapshotToSend();
  if (!meta.has_value()) return false;
  KVD_CHECK(meta->index + 1 >= log_.FirstIndex(), "the log must continue the snapshot");
  Trace(trace::SnapshotSent{p.id, meta->index, meta->term});
  ChangeProgress(p, ProgressState::kSnapshot, meta->index);
  p.append_due = false;
  auto snapshot = std::make_shared<Snapshot>();
  snapshot->meta = std::move(*meta);
  Send({.type = MessageType::kSnap, .to = p.id, .snapshot = std::move(snapshot)});
  return true;
}

void Impl::HandleSnapshot(const Message& m) {
  if (m.snapshot == nullptr) return;
  const bool restored = Restore(m.snapshot);
  Send({.type = MessageType::kAppResp, .to = m.from, .index = restored ? log_.LastIndex() : log_.commit()});
}

bool Impl::Restore(std::shared_ptr<const Snapshot> snapshot) {
  using trace::SnapshotVerdict;
  const SnapshotMeta& meta = snapshot->meta;
  auto verdict = [&](SnapshotVerdict v) { Trace(trace::SnapshotReceived{meta.index, meta.term, v}); };
  if (meta.index <= log_.commit()) {
    KVD_PROBE("raft/stale snapshot");
    verdict(SnapshotVerdict::kStale);
    return false;
  }
  ConfState conf = meta.conf_state;
  Normalize(&conf);
  if (!IsMember(conf, id_)) {
    verdict(SnapshotVerdict::kNotMember);
    return false;
  }
  if (log_.Matches(meta.index, meta.term)) {
    // The log contains the snapshot's last entry, so only the commit index is new.
    KVD_PROBE("raft/snapshot that the log contains");
    verdict(SnapshotVerdict::kFastForwarded);
    log_.CommitTo(meta.index);
    Trace(trace::CommitAdvanced{meta.index, term_});
    return false;
  }
  KVD_PROBE("raft/snapshot restored");
  verdict(SnapshotVerdict::kRestored);
  restored_index_ = meta.index;
  log_.Restore(std::move(snapshot));
  SwitchTo(std::move(conf));
  return true;
}

void Impl::ReportSnapshot(NodeId id, bool ok) {
  if (role_ != Role::kLeader) return;
  Progress* p = Find(id);
  if (p == nullptr || p->state != ProgressState::kSnapshot) return;
  if (!ok) {
    KVD_PROBE("raft/snapshot did not arrive");
    p->pending_snapshot = 0;
  }
  ChangeProgress(*p, ProgressState::kProbe);
  // If the snapshot has arrived, the follower acknowledges it. If not, the answer to the next heartbeat
  // starts another attempt.
  p->flow_paused = true;
}

}  // namespace kvd::raft
