// What a member answers on its peer port, besides the streams of raft messages (ETCD:
// server/etcdserver/api/etcdhttp/peer.go).
#pragma once

#include <string_view>

#include "server/membership/read_replicas.h"

namespace kvd::server::peer_path {

inline constexpr std::string_view kMembers = "/members";
inline constexpr std::string_view kPromote = "/members/promote/";     // and the decimal ID of a learner
inline constexpr std::string_view kJoin = "/members/join";            // join_requests.h
inline constexpr std::string_view kCopy = "/members/copy";            // repair.h
inline constexpr std::string_view kState = "/members/state";          // service_state.h
inline constexpr std::string_view kProblems = "/members/problems";    // problems.h
inline constexpr std::string_view kFiles = "/members/files";          // snapshot_transfer.h
inline constexpr std::string_view kSuccessor = "/members/successor";  // failover.h
inline constexpr std::string_view kFigures = "/members/figures";      // member/figure_relay.h
inline constexpr std::string_view kLimits = "/members/limits";        // member/limits_relay.h
inline constexpr std::string_view kLeave = "/members/leave";          // departure.h
inline constexpr std::string_view kStay = "/members/stay";            // likewise
inline constexpr std::string_view kHashKv = "/members/hashkv";
inline constexpr std::string_view kDigest = "/members/digest";           // state_digest.h
inline constexpr std::string_view kLeadership = "/members/leadership";   // leader_message.h
inline constexpr std::string_view kLeases = "/leases";                   // renews a lease
inline constexpr std::string_view kLeasesInternal = "/leases/internal";  // tells its remaining time
inline constexpr std::string_view kVersion = "/version";
inline constexpr std::string_view kDowngradeEnabled = "/downgrade/enabled";

inline constexpr std::string_view kAll[] = {kMembers,
                                            kPromote,
                                            kJoin,
                                            kHashKv,
                                            kDigest,
                                            kLeases,
                                            kLeasesInternal,
                                            kVersion,
                                            kDowngradeEnabled,
                                            kCopy,
                                            kState,
                                            kProblems,
                                            kLeadership,
                                            kJoinAsReplicaPath,
                                            kBecomeReplicaPath,
                                            kFiles,
                                            kLeave,
                                            kStay,
                                            kSuccessor};

}  // namespace kvd::server::peer_path
