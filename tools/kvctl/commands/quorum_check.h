// Finds out whether one member has everything that its cluster has committed.
//
// Thread-safety: as Client. It blocks.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client.h"

namespace kvd::ctl {

// OK if the member at `endpoint` has applied all that was committed when the call began.
// It may be a learner, and it may run etcd. Tries again until `limit` has passed, since
// an election interrupts reads. Errors: kUnavailable with the last reason.
absl::Status ConfirmQuorum(Client& client, const GlobalOptions& options, const std::string& endpoint,
                           absl::Duration limit);

}  // namespace kvd::ctl
