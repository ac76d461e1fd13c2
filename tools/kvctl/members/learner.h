// Why a learner does not vote yet.
#pragma once

#include <cstdint>
#include <string>

#include "client.h"

namespace kvd::ctl {

// The text of a failed MemberPromote. If the learner is not in sync with the leader, the text also has the
// learner's progress. This needs a call to the learner, of at most --dial-timeout.
std::string PromotionError(Client& client, uint64_t id, const Status& status);

}  // namespace kvd::ctl
