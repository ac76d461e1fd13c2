// Reads what members say about the preferred leader (common/formats/leader_fields.h). Members of etcd say nothing.
//
// Thread-safety: pure functions.
#pragma once

#include <optional>
#include <string>

#include "absl/time/time.h"
#include "etcdserverpb/rpc.pb.h"
#include "status/cluster_report.h"

namespace kvd::ctl {

etcdserverpb::MoveLeaderRequest MoveLeaderRequestWithHold();
// Removes the time from the response, which then has only etcd's fields. Nothing: no priority is in use.
std::optional<absl::Duration> TakeHold(etcdserverpb::MoveLeaderResponse* response);

// Nothing if the member tells none.
std::optional<uint64_t> LeaderPriorityOf(const MemberFacts& member);

// A paragraph for `kvctl status`, after an empty line. Empty if no member has a priority.
std::string DescribePriorities(const ClusterFacts& facts);

}  // namespace kvd::ctl
