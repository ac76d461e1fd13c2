// Which version a cluster gets. The version changes nothing in kvd, but an etcd that is older exits when it reads it.
// So a cluster keeps the version that it has from etcd or from a downgrade, until `downgrade cancel` releases it.
//
// Thread-safety: pure functions.
#pragma once

#include <optional>
#include <string>

#include "server/membership/cluster.h"
#include "server/membership/version.h"

namespace kvd::server {

// Whether this is the version of an older etcd that can join kvd and read its data.
inline bool IsOfOlderEtcd(const Version& version) {
  return version >= StorageVersion(kMinClusterVersion) && version < ServerVersion().Cluster();
}

// What `downgrade cancel` stores. The leader clears it when it has decided the version anew. Members of etcd drop the
// target of a downgrade that is not enabled.
inline DowngradeInfo ReleasedVersion() {
  return {false, std::string(kEtcdClusterVersion)};
}

// `oldest_member`: the lowest version of the members' programs; nothing unless all have told theirs.
inline Version WantedVersion(const ClusterView& view, const std::optional<Version>& oldest_member) {
  if (!oldest_member) return view.version.value_or(kMinClusterVersion);
  const Version highest = oldest_member->Cluster();
  if (!view.version) return highest;
  const Version current = *view.version;
  if (view.downgrade.enabled) {
    const Version target = ParseVersion(view.downgrade.target_version).value_or(current);
    return IsOfOlderEtcd(target) && target <= highest ? target : current;
  }
  // An upgrade of etcd from 3.5 to 3.6 beside kvd does raise the version.
  const bool is_kept =
      IsOfOlderEtcd(current) && !IsOfOlderEtcd(highest) && view.downgrade != ReleasedVersion();
  return is_kept || highest < current ? current : highest;
}

}  // namespace kvd::server
