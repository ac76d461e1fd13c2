// The record of a cluster's recoveries, which is in the database of each member: whom they have superseded,
// and where the data come from (decision 48).
//
// Thread-safety: functions of their arguments. SuccessionIn blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "kvdpb/peers.pb.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

using kvdpb::FailoverRecord;
using kvdpb::Succession;

// Each notice carries the epochs of a record, and a program may restore its store at every start.
inline constexpr int kMostEpochs = 100;

// Empty if the store has none, or has that of another cluster.
Succession SuccessionIn(const storage::Store& store, uint64_t cluster_id);
std::set<uint64_t> SupersededIn(const Succession& succession);
bool Supersedes(const Succession& succession, uint64_t epoch);

// Adds the former members of the failovers in this record.
void AddFormerMembers(const FailoverRecord& record, Succession& succession);

// The epochs in which the data of this member were written, the oldest first. The last one is its own.
std::vector<kvdpb::Stretch> LineageOf(const kvdpb::Standing& member);

// An upper bound for the revisions that `own` has written since the data of both were equal. The jump of a
// recovery does not count. Nothing if the lineages do not show it.
std::optional<int64_t> OwnRevisions(const kvdpb::Standing& own, const kvdpb::Standing& other);

}  // namespace kvd::server
