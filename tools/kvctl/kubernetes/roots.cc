#include "kubernetes/roots.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_split.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "client.h"
#include "common/kubernetes/object.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/usage.pb.h"
#include "net/tls/tls_context.h"

namespace kvd::k8s {
namespace {

constexpr std::string_view kSignOfRoot = "namespaces/kube-system";
// So that one application with many keys does not use up the reads.
constexpr size_t kMostParts = 128;

// Empty if it is not known.
std::string OwnUser(const ctl::GlobalOptions& options) {
  if (!options.user.empty() || options.cert.empty()) return options.Login().first;
  net::TlsOptions files;
  files.cert_file = options.cert;
  files.key_file = options.key;
  const auto tls = net::TlsContext::Create(std::move(files));
  if (!tls.ok()) return "";
  for (const net::CertificateInUse& certificate : (*tls)->Certificates()) {
    for (const absl::string_view part : absl::StrSplit(certificate.subject, ',')) {
      if (base::FromAbsl(part).starts_with("CN=")) return std::string(part.substr(3));
    }
  }
  return "";
}

}  // namespace

class Roots::Search {
 public:
  explicit Search(ctl::Client& client) : client_(client) {}

  void From(const std::string& prefix) {
    if (Around(prefix)) return;
    const std::vector<std::string> readable = OwnPrefixes();
    bool is_whole = !readable.empty();
    for (const std::string& own : readable) {
      if (own.starts_with(prefix)) is_whole &= Around(own);
    }
    if (!is_whole) found_.gap_ = "the user may not read all keys";
  }

  // Each resource costs up to two reads, so this is left out where there are several roots anyway.
  void WithinOnlyRoot(std::string_view prefix) {
    if (found_.all_.size() != 1) return;
    const std::string root = *found_.all_.begin();
    if (!root.starts_with(prefix)) return;
    for (const std::string& below : Below(root).value_or(std::vector<std::string>())) Try(below);
  }

  void Deleted(const std::string& prefix) {
    const kvdpb::SpaceResponse space = SpaceOf(prefix);
    for (const kvdpb::PartSpace& part : space.parts()) {
      const std::string& name = part.name();
      if (part.space().old_versions() == 0 || !name.ends_with('/') || found_.all_.contains(name)) continue;
      if (part.space().keys() == 0 && SpaceOf(base::StrCat(name, kSignOfRoot)).total().old_versions() > 0) {
        found_.all_.insert(name);
      } else if (prefix == "/") {
        Deleted(name);
      }
    }
  }

  size_t count() const { return found_.all_.size(); }
  Roots Take() { return std::move(found_); }

 private:
  // False if the user may not read the keys with the prefix.
  bool Around(const std::string& prefix) {
    for (size_t slash = prefix.find('/'); slash != std::string::npos; slash = prefix.find('/', slash + 1))
      Try(prefix.substr(0, slash + 1));
    if (prefix == "/") Try(std::string(kDefaultRoot));
    if (!found_.Of(prefix).empty()) return true;
    const std::optional<std::vector<std::string>> parts = Below(prefix);
    if (!parts) return false;
    std::vector<std::string> others;
    for (const std::string& part : *parts) {
      if (!Try(part) && std::ranges::count(part, '/') == 2) others.push_back(part);
    }
    for (const std::string& other : others) {
      for (const std::string& part : Below(other).value_or(std::vector<std::string>())) Try(part);
    }
    return true;
  }

  bool Try(const std::string& root) {
    if (found_.all_.contains(root)) return true;
    etcdserverpb::RangeRequest request;
    request.set_key(base::StrCat(root, kSignOfRoot));
    request.set_serializable(true);
    etcdserverpb::RangeResponse response;
    if (Ask(request, &response) != Code::kOk || response.kvs().empty()) return false;
    // Another object can have this name, in a namespace with the name "namespaces".
    const std::optional<Node> object = DecodeObject(response.kvs(0).value(), Extent::kHead);
    if (object && (*object)["kind"].text != "Namespace") return false;
    found_.all_.insert(root);
    return true;
  }

  // The prefixes with one more part. Nothing if the user may not read them.
  std::optional<std::vector<std::string>> Below(const std::string& prefix) {
    constexpr int kPageKeys = 32;
    etcdserverpb::RangeRequest request;
    request.set_key(prefix);
    request.set_range_end(base::PrefixRangeEnd(prefix));
    request.set_limit(kPageKeys);
    request.set_keys_only(true);
    request.set_serializable(true);
    std::vector<std::string> parts;
    for (size_t pages = 0; pages < kMostParts && parts.size() < kMostParts; ++pages) {
      etcdserverpb::RangeResponse page;
      if (Ask(request, &page) == Code::kPermissionDenied) return std::nullopt;
      for (const mvccpb::KeyValue& kv : page.kvs()) {
        const std::string part = kv.key().substr(0, kv.key().find('/', prefix.size()) + 1);
        if (!part.empty() && (parts.empty() || parts.back() != part)) parts.push_back(part);
        request.set_key(part.empty() ? kv.key() + '\0' : base::PrefixRangeEnd(part));
      }
      if (!page.more()) return parts;
    }
    found_.gap_ = base::StrCat("there are too many keys below ", Printable(prefix));
    return parts;
  }

  // Empty if the user may not read the keys, or the member runs etcd.
  kvdpb::SpaceResponse SpaceOf(const std::string& prefix) {
    kvdpb::SpaceRequest request;
    request.set_prefix(prefix);
    request.set_most(kMostParts);
    kvdpb::SpaceResponse space;
    // In a huge store, the command must still work.
    if (Ask(request, &space) == Code::kDeadlineExceeded) {
      found_.status_ = Status();
      found_.gap_ = "the search for deleted keys takes too long";
    }
    return space;
  }

  // Where the permissions to read begin. A user may ask for its own roles.
  std::vector<std::string> OwnPrefixes() {
    etcdserverpb::AuthUserGetRequest who;
    who.set_name(OwnUser(client_.options()));
    etcdserverpb::AuthUserGetResponse user;
    if (who.name().empty() || Ask(who, &user) != Code::kOk) return {};
    std::vector<std::string> prefixes;
    for (const std::string& name : user.roles()) {
      etcdserverpb::AuthRoleGetRequest which;
      which.set_role(name);
      etcdserverpb::AuthRoleGetResponse role;
      if (Ask(which, &role) != Code::kOk) return {};
      for (const authpb::Permission& permission : role.perm()) {
        if (permission.permtype() != authpb::Permission::WRITE && !permission.range_end().empty())
          prefixes.push_back(permission.key());
      }
    }
    return prefixes;
  }

  Code Ask(const ctl::Client::Message& request, ctl::Client::Message* response) {
    if (!found_.status_.ok()) return Code::kCancelled;
    if (--reads_left_ < 0) {
      found_.gap_ = "there are too many prefixes";
      return Code::kCancelled;
    }
    const Status status = client_.Call(request, response, ctl::Retry::kRead);
    if (status.code() != Code::kPermissionDenied && status.code() != Code::kUnimplemented)
      found_.status_ = status;
    return status.code();
  }

  ctl::Client& client_;
  Roots found_;
  int reads_left_ = 1024;
};

Roots::Roots(std::string_view etcd_prefix) {
  if (!etcd_prefix.empty()) all_.insert(RootOf(etcd_prefix));
}

Roots Roots::Find(ctl::Client& client, std::string_view etcd_prefix, std::string_view prefix) {
  // A request names all keys by a zero byte.
  if (prefix.empty() || prefix == std::string_view("\0", 1)) prefix = "/";
  if (!etcd_prefix.empty() || !prefix.starts_with('/')) return Roots(etcd_prefix);
  Search search(client);
  search.From(std::string(prefix));
  search.WithinOnlyRoot(prefix);
  return search.Take();
}

Roots Roots::FindWithDeleted(ctl::Client& client) {
  Search search(client);
  search.From("/");
  search.WithinOnlyRoot("/");
  if (search.count() <= 1) search.Deleted("/");
  return search.Take();
}

void Roots::Note(std::string_view key) {
  const std::string_view root = RootShownBy(key);
  if (!root.empty() && Of(key).empty()) all_.emplace(root);
}

std::string_view RootShownBy(std::string_view key) {
  if (!key.ends_with(kSignOfRoot)) return {};
  key.remove_suffix(kSignOfRoot.size());
  return key.ends_with('/') ? key : std::string_view();
}

std::string_view Roots::Of(std::string_view key) const {
  std::string_view longest;
  for (const std::string& root : all_) {
    if (key.starts_with(root)) longest = root;
  }
  return longest;
}

std::string ChooseRoot(ctl::Client& client, std::string_view etcd_prefix) {
  if (!etcd_prefix.empty()) return RootOf(etcd_prefix);
  // Without the search within the root, whose reads `top` would show as load.
  Roots::Search search(client);
  search.From("/");
  const Roots roots = search.Take();
  if (roots.all().size() > 1) return std::string(kNoRoot);
  return roots.all().empty() ? std::string(kDefaultRoot) : *roots.all().begin();
}

}  // namespace kvd::k8s
