// Lets calls wait before they reach their handler:
//
//   - while the member catches up after its start. Without a quorum, most calls fail instead (without_quorum.h);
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

// Adds the methods of `inner` to `methods`, with handlers that wait where it is necessary. For `auth_in_doubt` see
// Services::SetAuthInDoubt. The first three arguments must outlive `methods`.
void AddWithWait(Gate& gate, const std::atomic<bool>& auth_in_doubt, const net::MethodTable& inner,
                 net::MethodTable& methods);

}  // namespace kvd::server
