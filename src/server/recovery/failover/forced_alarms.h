// What --force-new-cluster does with CORRUPT alarms and with the fence of this member (replica/fence.h). An
// alarm of a removed member would block all writes of the new cluster, and a fence would end its only member.
//
// Thread-safety: a function of its arguments, called before the member runs.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "raft/memory_log.h"
#include "server/config/config.h"
#include "storage/store.h"

namespace kvd::server {

// The data of the log entries that disarm all CORRUPT alarms, and that end this member's fence. Counts
// the entries of `log` that `store` has not applied. Errors: kFailedPrecondition if the cluster has found the
// data of this member corrupt, unless --skip-start-checks names that check.
absl::StatusOr<std::vector<std::string>> PlanEndOfAlarms(const Config& config, uint64_t member_id,
                                                         const storage::Store& store,
                                                         const raft::MemoryLog& log);

}  // namespace kvd::server
