// How kvctl and libkvd reach a member that is out of service. It accepts only gRPC connections with this mark. They
// send the mark only after their ordinary connections have failed (client/dialer.h).
#pragma once

#include <cstdint>

namespace kvd::net {

// The client's SETTINGS_MAX_HEADER_LIST_SIZE; the bytes spell "kvd". gRPC sends nothing else of the application's
// choice before it counts a connection as ready. Every other server takes it as a generous limit. It grants no
// permission.
inline constexpr uint32_t kFailsOverMark = 0x6b7664;
// In the same place: the client repeats each call that fails, and does not read between calls. A server that stops does
// not wait for its answer to a ping.
inline constexpr uint32_t kRepeatsCallsMark = kFailsOverMark + 2;

}  // namespace kvd::net
