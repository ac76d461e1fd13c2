// Lets calls wait before they reach their handler:
//
//   - while the member catches up after its start. Without a quorum, most calls fail instead (out_of_service.h);
//   - during an election, if the call asks for a leader;
//   - until this member has applied the login of the call's token, which the client may have got from another member.
//
// Threads: see server/api/services.h.
#pragma once

#include <atomic>

namespace kvd::net {
class MethodTable;
}

namespace kvd::server {

class Gate;

// Adds the methods of `inner` to `methods`, with handlers that wait where it is necessary. The first two arguments
// must outlive `methods`.
void AddWithWait(Gate& gate, const net::MethodTable& inner, net::MethodTable& methods);

}  // namespace kvd::server
