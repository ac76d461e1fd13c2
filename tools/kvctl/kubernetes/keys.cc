#include "kubernetes/keys.h"

#include "absl/strings/ascii.h"
#include "base/strings.h"

namespace kvd::k8s {

std::string RootOf(std::string_view etcd_prefix) {
  std::string root = base::StrCat(etcd_prefix.starts_with('/') ? "" : "/", etcd_prefix);
  if (!root.ends_with('/')) root += '/';
  return root;
}

std::optional<KeyParts> SplitKey(std::string_view root, std::string_view key) {
  constexpr size_t kNone = std::string_view::npos;
  if (!key.starts_with(root)) return std::nullopt;
  key.remove_prefix(root.size());
  size_t end = key.find('/');
  if (end == kNone) return std::nullopt;
  // Every group of custom resources has a dot, and no resource has one.
  const std::string_view first = key.substr(0, end);
  if (first == "services" || first.find('.') != kNone) end = key.find('/', end + 1);
  if (end == kNone) return std::nullopt;
  const std::string_view rest = key.substr(end + 1);
  const size_t slash = rest.find('/');
  if (slash == kNone) return KeyParts{key.substr(0, end), {}, rest};
  return KeyParts{key.substr(0, end), rest.substr(0, slash), rest.substr(slash + 1)};
}

std::vector<std::string> ResourcesOfKind(std::string_view kind) {
  const std::string name = absl::AsciiStrToLower(std::string(kind));
  std::vector<std::string> names = {name + "s", name + "es", name.substr(0, name.size() - 1) + "ies", name};
  for (const auto& [odd, resource] :
       {std::pair("service", "services/specs"), std::pair("endpoints", "services/endpoints"),
        std::pair("node", "minions"), std::pair("replicationcontroller", "controllers")}) {
    if (name == odd || name == std::string(odd) + "s") names.emplace_back(resource);
  }
  return names;
}

}  // namespace kvd::k8s
