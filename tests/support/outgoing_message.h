// Converts a decoded message of Raft, so that a test can encode it again.
#pragma once

#include <utility>

#include "base/check.h"
#include "net/peer/peer_transport.h"
#include "raftpb/raft.pb.h"

namespace kvd::net {

inline OutgoingMessage ToOutgoing(raftpb::Message&& m) {
  KVD_CHECK(m.type() != raftpb::MsgSnap, "snapshots are sent with SendSnapshot");
  OutgoingMessage out;
  out.type = m.type();
  out.to = m.to();
  out.from = m.from();
  out.term = m.term();
  out.log_term = m.logterm();
  out.index = m.index();
  out.commit = m.commit();
  out.vote = m.vote();
  out.reject_hint = m.rejecthint();
  out.reject = m.reject();
  out.context = std::move(*m.mutable_context());
  out.entries.reserve(static_cast<size_t>(m.entries_size()));
  for (raftpb::Entry& e : *m.mutable_entries()) {
    out.entries.push_back({e.term(), e.index(), e.type(), base::SharedBytes(std::move(*e.mutable_data()))});
  }
  return out;
}

}  // namespace kvd::net
