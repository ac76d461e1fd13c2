// Recognises the keys that the programs of a control plane rewrite every few seconds, to show that they are alive.
//
// Thread-safety: pure functions. Any bytes are accepted.
#pragma once

#include <string_view>

namespace kvd::k8s {

enum class LeaseKey {
  kNone,
  kLeaseObject,  // ROOT leases/NAMESPACE/NAME
  // ROOT masterleases/ADDRESS, which an API server creates at each start. Without it the Service `kubernetes` has no
  // endpoint, and the controllers that remove finalizers cannot work.
  kAddressOfApiServer,
};

// `root` is the prefix of the control plane, with its last slash. If it is empty, any root counts, so a custom resource with
// the name `leases` counts too.
LeaseKey LeaseKeyOf(std::string_view key, std::string_view root = {});

inline bool IsLeaseKey(std::string_view key, std::string_view root = {}) {
  return LeaseKeyOf(key, root) != LeaseKey::kNone;
}

}  // namespace kvd::k8s
