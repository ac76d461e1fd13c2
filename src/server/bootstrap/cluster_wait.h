// How a member without data starts with --initial-cluster-state=auto: it joins the running cluster under a new ID,
// or founds the cluster together with all members of --initial-cluster. Decision 27 has the protocol and its
// reasons. Only this folder includes it.
//
// Thread-safety: a function of its arguments. It blocks.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/config.h"

namespace kvd::server::bootstrap_internal {

// The cluster that the members of --initial-cluster found.
struct Founding {
  UrlsMap initial_members = {};
  uint64_t cluster_id = 0;
  uint64_t local_id = 0;  // 0: this member is not among them
  Urls join_at = {};      // in place of all that: the member only joins, and asks here
};

// A running cluster that has just added this member.
struct Admission {
  RemoteCluster cluster;
  uint64_t local_id = 0;
};

// Waits without a limit, and logs what it waits for. Returns no value if this member is to found the cluster.
// Errors: kCancelled; kFailedPrecondition if the cluster does not admit this member with its present settings;
// those of BootstrapEnvironment::announce, of `dir` and of the file system.
absl::StatusOr<std::optional<Admission>> AwaitCluster(const Config& config, const Founding& founding,
                                                      DataDir& dir, const BootstrapEnvironment& environment);

}  // namespace kvd::server::bootstrap_internal
