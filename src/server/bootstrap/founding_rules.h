// When a member without data must not found a cluster, because one runs on its machines (decision 48).
//
// Thread-safety: functions of their arguments. CheckNotCalled blocks on the network.
// Errors: kFailedPrecondition, with the way to join that cluster; kCancelled.
#pragma once

#include <set>
#include <string>

#include "absl/status/status.h"
#include "base/cause.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/config.h"

namespace kvd::server {

// Causes of an error of BootstrapEnvironment::fetch_cluster. Without either, something has responded with an
// error.
inline constexpr base::Cause kNoMember{"no member"};  // nothing can be reached, or only a member without data
inline constexpr base::Cause kSilentMember{"silent"};  // the time has run out

// The peer URLs that the settings name, the own ones included.
std::set<std::string> UrlsInSettings(const Config& member);

// `remote`: what a member of --initial-cluster reports if `is_listed`, and otherwise one that has called.
absl::Status CheckMayFound(const Config& config, const BootstrapResult& founding, const RemoteCluster& remote,
                           bool is_listed);

// Whether the member founds a cluster alone, at an address that another cluster may still have for a voter.
// Such a initial member has no member to ask.
bool FoundsAloneInReach(const Config& config, const BootstrapResult& founding);
// Listens on the peer port for half a second, and checks each cluster that calls. REQUIRES: the port is free.
absl::Status CheckNotCalled(const Config& config, const BootstrapResult& founding,
                            const BootstrapEnvironment& environment);

}  // namespace kvd::server
