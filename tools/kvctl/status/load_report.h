// What `kvctl top` shows: who makes the members work.
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "kubernetes/keys.h"
#include "kvdpb/usage.pb.h"
#include "output/tree.h"

namespace kvd::ctl {

std::string ClientName(const std::string& user, const std::string& address);

// `members`: the answer of each member. Shows at most `most` clients and `most` prefixes, the heaviest first.
// Longer prefixes are indented below shorter ones. A prefix that has nearly all the load of the one above it
// replaces that one.
// The keys of Kubernetes, below `root`, are also summed by namespace and by resource.
std::string DescribeLoad(const std::vector<kvdpb::TopResponse>& members, size_t most,
                         std::string_view root = k8s::kDefaultRoot);
// The same for -w json.
Node LoadTree(const std::vector<kvdpb::TopResponse>& members, size_t most, std::string_view root);

}  // namespace kvd::ctl
