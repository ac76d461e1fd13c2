#include "kubernetes/keys.h"

#include "absl/strings/ascii.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "client.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd::k8s {
namespace {

// Reads single keys, a bounded number of times.
class RootSearch {
 public:
  RootSearch(ctl::Client& client, bool* has_failed) : client_(client), has_failed_(has_failed) {}

  bool IsRoot(std::string_view prefix) {
    return FirstKey(base::StrCat(prefix, "namespaces/kube-system"), "").has_value();
  }

  // The prefixes with one more part.
  std::vector<std::string> Below(const std::string& prefix) {
    constexpr int kMostParts = 16;
    std::vector<std::string> found;
    std::string from = prefix;
    for (int i = 0; i < kMostParts; ++i) {
      const std::optional<std::string> key = FirstKey(from, base::PrefixRangeEnd(prefix));
      if (!key) break;
      const size_t slash = key->find('/', prefix.size());
      if (slash != std::string::npos) found.push_back(key->substr(0, slash + 1));
      from = slash == std::string::npos ? *key + '\0' : base::PrefixRangeEnd(found.back());
    }
    return found;
  }

 private:
  std::optional<std::string> FirstKey(const std::string& from, const std::string& end) {
    if (reads_left_ == 0) return std::nullopt;
    --reads_left_;
    etcdserverpb::RangeRequest request;
    request.set_key(from);
    request.set_range_end(end);
    request.set_limit(1);
    request.set_keys_only(true);
    request.set_serializable(true);
    etcdserverpb::RangeResponse response;
    const Status status = client_.Call(request, &response, ctl::Retry::kRead);
    if (!status.ok() && status.code() != Code::kPermissionDenied) {
      reads_left_ = 0;
      if (has_failed_ != nullptr) *has_failed_ = true;
    }
    if (!status.ok() || response.kvs().empty()) return std::nullopt;
    return response.kvs(0).key();
  }

  ctl::Client& client_;
  bool* const has_failed_;
  int reads_left_ = 96;
};

}  // namespace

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

std::vector<std::string> FindRoots(ctl::Client& client, bool* has_failed) {
  RootSearch search(client, has_failed);
  if (search.IsRoot(kDefaultRoot)) return {std::string(kDefaultRoot)};
  if (search.IsRoot("/")) return {"/"};
  std::vector<std::string> roots, others;
  for (const std::string& prefix : search.Below("/"))
    (search.IsRoot(prefix) ? roots : others).push_back(prefix);
  for (const std::string& other : others) {
    for (const std::string& prefix : search.Below(other)) {
      if (search.IsRoot(prefix)) roots.push_back(prefix);
    }
  }
  return roots;
}

std::string ChooseRoot(ctl::Client& client, std::string_view etcd_prefix) {
  if (!etcd_prefix.empty()) return RootOf(etcd_prefix);
  const std::vector<std::string> roots = FindRoots(client);
  return roots.size() == 1 ? roots.front() : std::string(kDefaultRoot);
}

}  // namespace kvd::k8s
