// Which calls a member serves at the moment (decisions 30 and 41), and the metadata with which a client asks
// for an exception.
#pragma once

namespace kvd {

enum class ServicePhase {
  kStarting,       // it has yet to catch up with a leader: calls wait
  kWithoutQuorum,  // it has found no leader since its start, and serves only calls such as Status
  kOutOfService,   // the same, because it is stalled, damaged, under repair, or differs from the majority
  kServing,
};

// The client can try another endpoint by itself, so a member that does not serve responds with the cause.
inline constexpr char kFailsOverKey[] = "kvd-fails-over";
// The client accepts a serializable read from data that may be wrong.
inline constexpr char kAsStoredKey[] = "kvd-as-stored";
// The client that logs in accepts a recovery token from a member without a leader (server/gate/gate.h).
inline constexpr char kRecoveryLoginKey[] = "kvd-recovery-login";

}  // namespace kvd
