// How a client learns a member's history ID (server/membership/epoch.h). It sets this field to 1 in a
// StatusRequest, and the StatusResponse then has the ID in the field of the same number, unless the member knows
// none. etcd's messages have no such field: members of etcd skip it, and etcd's clients never get it.
#pragma once

#include <cstdint>

namespace kvd {

inline constexpr uint32_t kStatusEpochField = 1000;

}  // namespace kvd
