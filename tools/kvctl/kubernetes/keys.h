// Where kube-apiserver stores its objects: ROOT RESOURCE/NAME, or ROOT RESOURCE/NAMESPACE/NAME. The root is
// its --etcd-prefix with a slash at both ends. A resource has two parts if the first one is an API group, and in
// services/specs and services/endpoints.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kvd::ctl {
class Client;
}

namespace kvd::k8s {

inline constexpr std::string_view kDefaultRoot = "/registry/";
inline constexpr std::string_view kNoRoot = "\xff/";  // no API server has it
inline constexpr std::string_view kEtcdPrefixHelp =
    "the --etcd-prefix of kube-apiserver; needed if the cluster has several control planes";

std::string RootOf(std::string_view etcd_prefix);

// Views into the key.
struct KeyParts {
  std::string_view resource;
  std::string_view name_space;  // empty for an object of the whole cluster
  std::string_view name;        // empty if the key ends with the slash before it
};
// Nothing if the key is not below the root, or ends within the resource.
std::optional<KeyParts> SplitKey(std::string_view root, std::string_view key);

// The names that the resource of a kind may have in a key, without a group.
std::vector<std::string> ResourcesOfKind(std::string_view kind);

// For sums by namespace: the root of `etcd_prefix`; without one, the cluster's only root (kubernetes/roots.h), or
// kDefaultRoot if it has none. kNoRoot if it has several, because the sums of one would pass for those of all.
std::string ChooseRoot(ctl::Client& client, std::string_view etcd_prefix);

}  // namespace kvd::k8s
