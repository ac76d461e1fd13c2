// The checks of a snapshot from another member, before anything depends on it.
//
// Thread-safety: functions of their arguments. Errors: kDataLoss; those of the file system.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "base/file_system.h"
#include "raft/types.h"
#include "storage/store.h"

namespace kvd::server {

// The context of a MsgSnap whose database has this CRC-32C. Members of etcd do not read it.
std::string ChecksumContext(uint32_t crc);
// Compares the file with the checksum in the message, if it has one.
absl::Status CheckSnapshotFile(base::FileSystem& fs, const raft::Message& message, const std::string& path);
// Whether a member can load the leases, members, alarms and users. `max_learners`: as for Cluster.
absl::Status CheckTables(const storage::Store& store, int64_t max_learners);

}  // namespace kvd::server
