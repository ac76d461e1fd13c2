// What a client learns about the preferred leader (server/features/preferred_leader/preferred_leader.h), in fields that etcd's messages do not
// have. A member sends them only if the request has kStatusEpochField (status_epoch.h).
#pragma once

#include <cstdint>

namespace kvd {

// In a StatusResponse: the member's --leader-priority, and the text that says why it is not fit to lead.
inline constexpr uint32_t kLeaderPriorityField = 1001;
inline constexpr uint32_t kLeaderProblemField = 1002;
// For how many more milliseconds the leader ignores priorities. A StatusResponse has it during a hold. A
// MoveLeaderResponse has it, also with 0, if priorities could move the leadership again.
inline constexpr uint32_t kLeaderHoldField = 1003;

}  // namespace kvd
