// The two records of recoveries, and the rule by which a member stops for another one (decision 48). A Succession is in
// the database of each member. A FailoverRecord is the file member/failover, with the part of this member.
//
// Thread-safety: functions of their arguments. Those with a file system or a store block.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "kvdpb/peers.pb.h"
#include "server/membership/member.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

using kvdpb::FailoverRecord;
using kvdpb::Succession;

// Empty if the store has none, or has that of another cluster.
Succession SuccessionIn(const storage::Store& store, uint64_t cluster_id);
bool Supersedes(const Succession& succession, uint64_t history);
// Whether recoveries on both sides have superseded one history.
bool SharePredecessor(const Succession& a, const Succession& b);

// Adds the former members of the failovers in this record.
void AddFormerMembers(const FailoverRecord& record, Succession& succession);

// Whether the member with `own` must stop for the one with `other`. It is never true in both directions.
bool Yields(const kvdpb::Standing& own, const kvdpb::Standing& other);

// Returns an empty record if the file does not exist. Errors: kDataLoss if it cannot be parsed; file system errors.
absl::StatusOr<FailoverRecord> TryReadFailover(base::FileSystem& fs, const std::string& member_dir);
// Fails only with an error that can pass, and returns an empty record after the others. A start without
// --force-new-cluster reports those.
absl::StatusOr<FailoverRecord> ReadFailover(base::FileSystem& fs, const std::string& member_dir);
absl::Status WriteFailover(base::FileSystem& fs, const std::string& member_dir, const FailoverRecord& record);
// Why a member with this record exits.
std::string FailoverMessage(const FailoverRecord& record);

// The record with which the next start of the member `own_id` takes over from the other `members` of `history`.
// `survivors`: the members that have no write which this member lacks.
FailoverRecord PendingFailover(FailoverRecord record, const std::vector<Member>& members, uint64_t own_id,
                               uint64_t history, const std::set<uint64_t>& survivors);

}  // namespace kvd::server
