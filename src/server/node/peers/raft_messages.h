// Converts messages between the consensus core and the peer protocol. Payload bytes are shared or moved, not
// copied.
//
// Thread-safety: pure functions.
#pragma once

#include "net/peer/peer_transport.h"
#include "raft/types.h"

namespace raftpb {
class Message;
}

namespace kvd::server {

raft::Message FromWire(raftpb::Message&& message);
// REQUIRES: the message is not a MsgSnap. ToWireSnapshot is for those.
net::OutgoingMessage ToWire(raft::Message&& message);
// Writes the index, the term and the members of the snapshot, but no data.
void ToWireSnapshot(const raft::Message& message, raftpb::Message* out);

}  // namespace kvd::server
