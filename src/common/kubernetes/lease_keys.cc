#include "common/kubernetes/lease_keys.h"

namespace kvd::k8s {
namespace {

// Leaves the slash before that part out of both. Without a slash, both become empty.
std::string_view TakeLastPart(std::string_view& key) {
  const size_t slash = key.rfind('/');
  if (slash == std::string_view::npos) return key = {};
  const std::string_view part = key.substr(slash + 1);
  key = key.substr(0, slash);
  return part;
}

}  // namespace

LeaseKey LeaseKeyOf(std::string_view key, std::string_view root) {
  std::string_view rest = key;
  const auto is_at_root = [&] { return root.empty() || key.substr(0, rest.size() + 1) == root; };
  const std::string_view name = TakeLastPart(rest);
  if (TakeLastPart(rest) == "masterleases" && is_at_root() &&
      name.find_first_not_of("0123456789abcdef.:") == std::string_view::npos)
    return LeaseKey::kAddressOfApiServer;
  return TakeLastPart(rest) == "leases" && is_at_root() ? LeaseKey::kLeaseObject : LeaseKey::kNone;
}

}  // namespace kvd::k8s
