// What a member serves now (decisions 30 and 41).
#pragma once

namespace kvd {

enum class ServicePhase {
  kStarting,       // it has yet to catch up with a leader: calls wait
  kWithoutQuorum,  // it has found no leader since its start: it serves what is about itself, and refuses the rest
  kOutOfService,  // the same, because it is stalled, damaged, under repair, or differs from the majority
  kServing,
};

// Metadata of a call. With the first, a member that does not serve responds with the cause, and the client tries
// another endpoint by itself. With the second, it serves a serializable read from data that may be wrong.
inline constexpr char kFailsOverKey[] = "kvd-fails-over";
inline constexpr char kAsStoredKey[] = "kvd-as-stored";
// Metadata of a login: a member that has lost its leader may give a recovery token (gate/gate.h).
inline constexpr char kRecoveryLoginKey[] = "kvd-recovery-login";

}  // namespace kvd
