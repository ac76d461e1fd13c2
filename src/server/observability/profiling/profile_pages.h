// GET /debug/pprof/profile?seconds=N: where the process spends its processor time during the next N seconds, for
// `go tool pprof`.
//
// Threads: profiles begin and end on an executor where others can wait for some tens of milliseconds.
#pragma once

namespace kvd::base {
class Executor;
}

namespace kvd::net {
class FrontDoor;
}

namespace kvd::server {

// Before the front door starts. The executor outlives it.
void RegisterProfilePages(net::FrontDoor& door, base::Executor& executor);

}  // namespace kvd::server
