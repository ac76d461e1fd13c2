// The cluster as one of its members sees it, in the form that health/verdict.h judges.
//
// Thread-safety: any thread. It sends nothing, and does not wait.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "common/health/verdict.h"
#include "kvdpb/care.pb.h"
#include "server/node/node_core.h"

namespace kvd::server {

class EpochKeeper;

// By the ID of each member that has responded, this one included. Nothing stands for etcd.
using Responses = std::map<uint64_t, std::optional<kvdpb::Report>>;

// A member without a response still counts as running while it is connected. If `has_asked_all`, its state is unknown.
health::ClusterFacts ViewOfCluster(const NodeCore& core, const EpochKeeper& epoch, const Responses& responses,
                                   bool has_asked_all);

}  // namespace kvd::server
