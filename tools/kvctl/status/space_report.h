// What `kvctl usage` shows: which keys take the most disk space.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <vector>

#include "kvdpb/usage.pb.h"
#include "output/tree.h"

namespace kvd::ctl {

// The largest first. Empty without Kubernetes.
struct KubernetesSpace {
  std::vector<kvdpb::PartSpace> namespaces;
  std::vector<kvdpb::PartSpace> resources;
};

// The largest parts below the prefix, and the sum of the others.
std::string DescribeSpace(const std::string& prefix, const kvdpb::SpaceResponse& space,
                          const KubernetesSpace& kubernetes = {});
// The same for -w json.
Node SpaceTree(const std::string& prefix, const kvdpb::SpaceResponse& space,
               const KubernetesSpace& kubernetes);

// The only part below the prefix, if there is one and it has further parts; else "".
std::string OnlyPartOf(const kvdpb::SpaceResponse& space);

// Adds `part` to `sum`, so many times.
void AddSpace(const kvdpb::KeySpace& part, int times, kvdpb::KeySpace* sum);

}  // namespace kvd::ctl
