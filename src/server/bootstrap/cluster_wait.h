// How a member without data starts with --initial-cluster-state=auto: it joins the cluster of --initial-cluster if that
// runs, and otherwise waits until all members of --initial-cluster are there to form it. Only this folder
// includes it.
//
// A member that has lost its data must not form the cluster again with others that have theirs: together they could
// be a majority that lacks committed writes. So a cluster is formed only when every member says that it has no
// data (BootstrapEnvironment::announce).
#pragma once

#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/config.h"

namespace kvd::server::bootstrap_internal {

// A running cluster that has this member as one that has not started.
struct Admission {
  RemoteCluster cluster;
  uint64_t local_id = 0;
};

// Waits without a limit, and logs what it waits for. Returns nothing if this member is to form the cluster, together with
// the others. `founders`: the members of --initial-cluster; `new_cluster_id`: the ID of the cluster that they form.
// Errors: kCancelled; those of BootstrapEnvironment::announce.
absl::StatusOr<std::optional<Admission>> AwaitCluster(const Config& config, const UrlsMap& founders,
                                                      uint64_t new_cluster_id,
                                                      const BootstrapEnvironment& environment);

}  // namespace kvd::server::bootstrap_internal
