// Opens the client ports of a member that has restarted and finds no quorum, so that its operator can see its state
// and save a backup (decision 30).
//
// Threads: the checks run on the node's background executor, until the member is ready or the node has stopped.
// Ownership: borrows everything, until that executor has stopped.
#pragma once

namespace kvd::server {

class ClientPorts;
class Gate;
class Node;
class V2Guard;

// To be called after Node::Start.
void WatchForQuorum(Node& node, const Gate& gate, V2Guard& v2_guard, ClientPorts& clients);

}  // namespace kvd::server
