// The record of a cluster's recoveries, which is in the database of each member: whom they have superseded, and where the
// data come from (decision 48).
//
// Thread-safety: functions of their arguments. SuccessionIn blocks.
#pragma once

#include <cstdint>
#include <vector>

#include "kvdpb/peers.pb.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

using kvdpb::FailoverRecord;
using kvdpb::Succession;

// Each notice carries the histories of a record, and a program may restore its store at every start.
inline constexpr int kMostHistories = 100;

// Empty if the store has none, or has that of another cluster.
Succession SuccessionIn(const storage::Store& store, uint64_t cluster_id);
bool Supersedes(const Succession& succession, uint64_t history);

// Adds the former members of the failovers in this record.
void AddFormerMembers(const FailoverRecord& record, Succession& succession);

// The histories in which the data of this member were written, the oldest first. The last one is its own.
std::vector<kvdpb::Stretch> LineageOf(const kvdpb::Standing& member);

// The revisions that each of two members has written since their data were equal. The jump of a recovery does not count.
struct Divergence {
  int64_t own = 0;
  int64_t other = 0;
  // `own` is an upper bound. Otherwise the numbers are all that each lineage shows, and only serve to compare the sides.
  bool is_known = false;
};
Divergence DivergenceOf(const kvdpb::Standing& own, const kvdpb::Standing& other);

}  // namespace kvd::server
