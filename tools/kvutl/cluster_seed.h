// --seed-cluster: a restore that runs before every start of every member, as an init container does. The members
// start with --initial-cluster-state=auto. Only the first one is restored, as the recovered member (decision 48), and the others
// join it. So no two members can be restored differently, and none gets an ID under which it has run before.
//
// Thread-safety: functions of their arguments. They block on the disk and the network.
#pragma once

#include "absl/status/statusor.h"
#include "server/config/config.h"

namespace kvd::utl {

// Whether this member is to be restored now: its name is the first of --initial-cluster in alphabetical order,
// and no listed member has data. Waits without a limit until that is known, and logs the reason. Uses the name,
// the directories, the initial cluster and the peer TLS of `config`.
// Errors: those of these settings and of the file system; kCancelled after a signal.
absl::StatusOr<bool> AwaitSeeding(const server::Config& config);

}  // namespace kvd::utl
