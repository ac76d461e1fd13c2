// The versions that this program serves and has, and the versions of members and clusters: "3.7.1".
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace kvd::server {

// The version of etcd's API that is served: in /version, Status.version and the first line of --version.
inline constexpr std::string_view kEtcdVersion = "3.7.4";
// The version of a cluster of such members.
inline constexpr std::string_view kEtcdClusterVersion = "3.7.0";
// The version of kvd itself.
std::string_view KvdVersion();

struct Version {
  int64_t major = 0;
  int64_t minor = 0;
  int64_t patch = 0;

  std::string ToString() const;
  // The version of a cluster of such members, which has no patch level ("3.7.0").
  constexpr Version Cluster() const { return {major, minor, 0}; }
  // NOLINTNEXTLINE(modernize-use-nullptr): the generated body compares an ordering with 0
  friend auto operator<=>(const Version&, const Version&) = default;
};

// Ignores a suffix after '-' or '+', as in "3.6.0-rc.1". Errors: kInvalidArgument.
absl::StatusOr<Version> ParseVersion(std::string_view text);

// kEtcdVersion as numbers.
Version ServerVersion();
// The version of a cluster whose leader has not decided one yet.
inline constexpr Version kMinClusterVersion{3, 0, 0};

// The version of the data format that members of such a cluster report. etcd has reported one since 3.5.
constexpr Version StorageVersion(const Version& cluster) {
  constexpr Version kFirst{3, 5, 0};
  return cluster < kFirst ? kFirst : cluster.Cluster();
}

}  // namespace kvd::server
