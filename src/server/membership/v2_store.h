// The members and the cluster version as a store of etcd's v2 API. The raft message of a snapshot carries it,
// and members of etcd 3.5 and 3.6 read their peers and the cluster version from it. The *.snap files of etcd
// hold the same. Also the messages about the data that clients of this API have in such a store.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/membership/cluster.h"

namespace kvd::server {

// JSON, as etcd's v2store.Store.Recovery reads it.
std::string EncodeV2Store(const ClusterView& cluster);

// The members in such a store. Leaves out what is not in etcd's form.
std::vector<Member> MembersOfV2Store(std::string_view json);
// The IDs of its former members.
std::set<uint64_t> RemovedOfV2Store(std::string_view json);

// Members of this version and later ones have no data of v2 clients.
inline constexpr Version kFirstVersionWithoutV2{3, 6, 0};
inline constexpr std::string_view kDropV2DataFlag = "--v2-deprecation=write-only-drop-data";

// Whether this value of --v2-deprecation allows the loss of v2 data. With these values etcd does not check for
// such data either, or is documented to delete them.
bool DropsV2Data(std::string_view deprecation);

// Names the first of these paths of the store, and counts the others: "/a, /directory/, user ann, and 12 more".
std::string DescribeV2Data(const std::vector<std::string>& paths);
// The end of an error message: the data, and what an operator can do. It continues "the cluster has ".
std::string V2Refusal(const std::vector<std::string>& paths);

}  // namespace kvd::server
