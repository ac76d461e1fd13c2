// Finds changes of authentication, users and roles that are in a member's log, but not applied. Other members may have
// committed them. The member itself may have enforced them before a crash, without having saved its commit index.
//
// Thread-safety: for the consensus executor, inside RaftDriver::WithLog.
#pragma once

namespace kvd::raft {
class MemoryLog;
}

namespace kvd::server {

class AuthStore;
class Replica;

// Also true if some entries that are not applied are only on disk.
bool HasUnappliedAuthChange(const Replica& replica, const AuthStore& auth, const raft::MemoryLog& log);

}  // namespace kvd::server
