// The request with which a member asks the leader for permission to replace its database, and for a snapshot:
// POST /members/repair on the peer port (decision 29). The response never has data. The leader sends the snapshot
// to the peer URLs that the cluster knows for the member.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace kvd::server {

struct RepairRequest {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  uint64_t history = 0;     // as HistoryState::id
  uint64_t origin = 0;      // as HistoryState::origin
  uint64_t last_index = 0;  // of the member's log
  bool wants_snapshot = false;
};

// The HTTP status of the response. The body of a refusal is its reason.
namespace repair_status {
inline constexpr int kGranted = 200;
inline constexpr int kSending = 202;       // granted, and a snapshot is on its way
inline constexpr int kUnknownPath = 404;   // from etcd, and from kvd without self-repair
inline constexpr int kOtherRepairs = 409;  // another member has the permission
inline constexpr int kNever = 410;         // the member needs `kvctl member recover`
inline constexpr int kNotLeader = 421;     // the body lists the members, as for GET /members
inline constexpr int kNotNow = 503;
}  // namespace repair_status

std::string EncodeRepairRequest(const RepairRequest& request);
// Errors: kInvalidArgument.
absl::StatusOr<RepairRequest> DecodeRepairRequest(std::string_view body);

}  // namespace kvd::server
