// The names in a data directory. The header beside a small file describes it. src/wal names the files of the log.
//
// Thread-safety: constants and pure functions.
#pragma once

#include <string>
#include <string_view>

#include "base/file_system.h"

namespace kvd::server {
namespace file_name {

inline constexpr std::string_view kMember = "member";
inline constexpr std::string_view kStagedMember = "member.unfinished";  // while a restore builds it
// membership/renamed_data/old_data.h. Also in a --wal-dir.
inline constexpr std::string_view kBeforeRestore = "before-restore-";  // and a number
inline constexpr std::string_view kBeforeUnfinishedRestore = "before-restore-unfinished";
// In kMember.
inline constexpr std::string_view kLog = "wal";
inline constexpr std::string_view kSnapshots = "snap";
inline constexpr std::string_view kDatabases = "rocksdb";
inline constexpr std::string_view kEtcdBefore = "etcd-before";    // etcd's files after a takeover
inline constexpr std::string_view kVersion = "version";           // disk/data_version.h
inline constexpr std::string_view kFounding = "founding";         // bootstrap/founding_record.h
inline constexpr std::string_view kPeers = "peers";               // membership/peers_file.h
inline constexpr std::string_view kRepair = "repair";             // disk/repair_record.h
inline constexpr std::string_view kLeaseEnds = "lease-ends";      // member/lease_ends.h
inline constexpr std::string_view kFailover = "failover";         // recovery/failover_record.h
inline constexpr std::string_view kRemoved = "removed";           // recovery/failover/rejoin.h
inline constexpr std::string_view kForced = "forced";             // start/plan.h
inline constexpr std::string_view kLostLog = "lost-log";          // disk/lost_log_marker.h
inline constexpr std::string_view kScrub = "scrub";               // node/integrity/scrub_progress.h
inline constexpr std::string_view kScrubDamage = "scrub-damage";  // likewise
inline constexpr std::string_view kAwaited = "awaited-voters";    // recovery/awaited_voters.h
inline constexpr std::string_view kV2Keys = "v2-keys";            // node/v2_guard.h
inline constexpr std::string_view kActive = "ACTIVE";    // in kDatabases: the number of the database in use
inline constexpr std::string_view kEtcdDatabase = "db";  // in kSnapshots

}  // namespace file_name

inline std::string MemberPath(const std::string& data_dir, std::string_view name = "") {
  const std::string member = base::JoinPath(data_dir, file_name::kMember);
  return name.empty() ? member : base::JoinPath(member, name);
}

inline std::string EtcdDatabasePath(const std::string& data_dir) {
  return base::JoinPath(MemberPath(data_dir, file_name::kSnapshots), file_name::kEtcdDatabase);
}

}  // namespace kvd::server
