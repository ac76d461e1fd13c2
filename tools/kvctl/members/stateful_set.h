// The pod of a StatefulSet that this process runs in, as the API server of Kubernetes describes it.
//
// Thread-safety: a function of its arguments, which reads the pod's files and asks the API server.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "options.h"

namespace kvd::ctl {

struct StatefulSetPod {
  std::string name;      // of the pod
  std::string set;       // the name of the StatefulSet
  int64_t number = 0;    // of this pod, from its name
  int64_t first = 0;     // the number of the set's first pod
  int64_t replicas = 1;  // how many pods the set is to have

  // Whether the set is to go on without this pod. With 0 replicas it is switched off, and goes on with all of them
  // later.
  bool IsSurplus() const { return replicas > 0 && number >= first + replicas; }
  // Whether the member with this name is that of a surplus pod of the same set.
  bool IsSurplusMember(std::string_view member_name) const;
  // Whether a member with this name and these peer URLs is the one of this pod: it has the pod's name, or a URL with
  // the pod's host name.
  bool Runs(std::string_view member_name, const std::vector<std::string>& peer_urls) const;
};

// Needs a service account that may get the StatefulSet. Errors: kFailedPrecondition outside of such a pod;
// kUnavailable, kPermissionDenied and kNotFound from the API server.
absl::StatusOr<StatefulSetPod> ReadStatefulSetPod(const GlobalOptions& options, const Environment& env);

}  // namespace kvd::ctl
