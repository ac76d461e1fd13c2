// How a client learns the ID of a member's epoch (epoch_id.h). The client sets this field to 1 in a
// StatusRequest. The StatusResponse then has the ID in the field of the same number, if the member knows it.
// etcd's messages have no such field, so members of etcd skip it, and etcd's clients never get it.
#pragma once

#include <cstdint>

namespace kvd {

inline constexpr uint32_t kStatusEpochField = 1000;

}  // namespace kvd
