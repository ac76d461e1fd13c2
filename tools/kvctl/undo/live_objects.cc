#include "undo/live_objects.h"

#include "base/key_interval.h"
#include "base/strings.h"
#include "client.h"
#include "common/kubernetes/encodings.h"
#include "kubernetes/keys.h"

namespace kvd::ctl::undo {
namespace {

constexpr char kDefinitions[] = "apiextensions.k8s.io/customresourcedefinitions/";

// What no two Services may share: "the cluster IP 10.96.0.7", "the node port 30080".
std::optional<std::set<std::string>> AddressesOf(std::string_view value) {
  if (k8s::IsUnreadable(value)) return std::nullopt;
  const Node service = k8s::DecodeObject(value, k8s::Extent::kWhole).value_or(Node());
  std::set<std::string> addresses;
  const auto add = [&](const char* what, const Node& field) {
    if (!field.text.empty() && field.text != "0" && field.text != "None") addresses.insert(what + field.text);
  };
  const Node& spec = service["spec"];
  add("the cluster IP ", spec["clusterIP"]);
  for (const Node& address : spec["clusterIPs"].children) add("the cluster IP ", address);
  add("the node port ", spec["healthCheckNodePort"]);
  for (const Node& port : spec["ports"].children) add("the node port ", port["nodePort"]);
  return addresses;
}

// What the API server must support to read a value. Kubernetes removes only alpha and beta versions of its kinds.
std::string FormOf(std::string_view value) {
  if (k8s::IsCompressed(value)) return "compression";
  if (k8s::IsEncrypted(value)) {
    const Node shown = k8s::ShownValue(value, false);
    return base::StrCat("the encryption key ", shown["keyName"].text, " of ", shown["provider"].text);
  }
  if (value.starts_with(k8s::kProtobufMagic)) {
    const std::string api = k8s::DecodeObject(value, k8s::Extent::kHead).value_or(Node())["apiVersion"].text;
    if (api.find("alpha") != std::string::npos || api.find("beta") != std::string::npos)
      return "the version " + Printable(api);
  }
  return k8s::IsUnreadable(value) ? "an unknown encoding" : "an unencrypted stable version";
}

}  // namespace

absl::Status StatusOfSearch(const k8s::Roots& roots) {
  if (roots.status().ok()) return absl::OkStatus();
  return absl::UnavailableError("cannot find out which keys belong to Kubernetes: " +
                                ErrorText(roots.status()));
}

std::string Place::Definition() const {
  const size_t slash = resource.find('/');
  return base::StrCat(root, kDefinitions, resource.substr(slash + 1), ".", resource.substr(0, slash));
}

LiveObjects::LiveObjects(const LiveCluster& cluster, const Selection& selection,
                         const std::string& etcd_prefix)
    : cluster_(cluster), roots_(k8s::Roots::Find(cluster.client(), etcd_prefix, selection.key())) {
  status_ = StatusOfSearch(roots_);
}

bool LiveObjects::IsObject(std::string_view key, std::string_view value) const {
  return k8s::IsEncrypted(value) || k8s::IsCompressed(value) || value.starts_with(k8s::kProtobufMagic) ||
         !k8s::IsUnreadable(value) || !roots_.Of(key).empty();
}

Place LiveObjects::PlaceOf(std::string_view key) const {
  std::string root(roots_.Of(key));
  if (root.empty()) root = key.substr(0, key.find('/', 1) + 1);
  const k8s::KeyParts parts = k8s::SplitKey(root, key).value_or(k8s::KeyParts());
  return {root, std::string(parts.resource), std::string(parts.name_space), std::string(parts.name)};
}

void LiveObjects::Scan(const std::string& key, const std::string& end, bool keys_only,
                       absl::FunctionRef<bool(const mvccpb::KeyValue&)> visit) {
  etcdserverpb::RangeRequest request;
  request.set_key(key);
  request.set_range_end(end);
  request.set_keys_only(keys_only);
  for (request.set_limit(1); status_.ok(); request.set_limit(128)) {
    etcdserverpb::RangeResponse page;
    const absl::Status read = StatusOfCall(cluster_.client().Transfer(request, &page, Retry::kRead));
    was_denied_ |= absl::IsPermissionDenied(read);
    if (!absl::IsPermissionDenied(read)) status_ = read;
    if (!std::all_of(page.kvs().begin(), page.kvs().end(), visit) || !page.more() || page.kvs().empty())
      return;
    request.set_key(page.kvs().rbegin()->key() + '\0');
  }
}

std::optional<mvccpb::KeyValue> LiveObjects::Get(const std::string& key) {
  if (records_.try_emplace(key).second) {
    Scan(key, "", false, [&](const mvccpb::KeyValue& kv) {
      records_[key] = kv;
      return false;
    });
  }
  return records_[key];
}

std::vector<std::string> LiveObjects::OwnerKeys(const Place& dependent, const Node& reference) {
  const std::string prefix = dependent.root + kDefinitions;
  if (definitions_.try_emplace(prefix).second) {
    Scan(prefix, base::PrefixRangeEnd(prefix), true,
         [&](const mvccpb::KeyValue& kv) { return definitions_[prefix].insert(kv.key()).second; });
  }
  const std::string& api = reference["apiVersion"].text;
  const std::string group = api.substr(0, api.find('/'));
  const bool has_dot = group.find('.') != std::string::npos;
  std::vector<std::string> resources;
  for (const std::string& name : k8s::ResourcesOfKind(reference["kind"].text)) {
    if (has_dot) resources.push_back(base::StrCat(group, "/", name));
    if (!has_dot || group.ends_with(".k8s.io")) resources.push_back(name);
  }
  // A definition can choose any plural.
  const std::set<std::string>& definitions = definitions_[prefix];
  if (has_dot && std::ranges::none_of(resources, [&](const std::string& resource) {
        return definitions.contains(Place{dependent.root, resource, "", ""}.Definition());
      })) {
    for (const std::string& key : definitions) {
      const size_t dot = key.find('.', prefix.size());
      if (key.substr(dot + 1) == group)
        resources.push_back(base::StrCat(group, "/", key.substr(prefix.size(), dot - prefix.size())));
    }
  }
  std::vector<std::string> keys;
  for (const std::string& resource : resources) {
    if (!dependent.name_space.empty())
      keys.push_back(
          base::StrCat(dependent.root, resource, "/", dependent.name_space, "/", reference["name"].text));
    keys.push_back(base::StrCat(dependent.root, resource, "/", reference["name"].text));
  }
  return keys;
}

std::optional<bool> LiveObjects::Uses(const std::string& prefix, const std::string& form,
                                      bool only_unreadable) {
  const auto entry = uses_.try_emplace({prefix, form});
  std::optional<bool>& uses = entry.first->second;
  if (!entry.second) return uses;
  Scan(prefix, base::PrefixRangeEnd(prefix), false, [&](const mvccpb::KeyValue& kv) {
    // Unlike encryption, compression and unknown encodings say nothing against another form.
    if (k8s::IsUnreadable(kv.value()) && !k8s::IsEncrypted(kv.value()) && FormOf(kv.value()) != form)
      return true;
    if (!only_unreadable || k8s::IsUnreadable(kv.value())) uses = FormOf(kv.value()) == form;
    return uses != true;
  });
  return uses;
}

std::string LiveObjects::WhyUndecodable(const Place& place, std::string_view value) {
  const std::string form = FormOf(value);
  // Plain values say nothing about the keys of an API server that has not run on this store.
  if (k8s::IsUnreadable(value) && !HasApiServer(place) && !Uses(place.root, form, true).has_value())
    return "";
  const std::optional<bool> is_used = Uses(base::StrCat(place.root, place.resource, "/"), form, false);
  if (is_used == false) return base::StrCat("none of the live ", Printable(place.resource), " has ", form);
  if (is_used || !k8s::IsUnreadable(value)) return "";
  // The last object of the resource has gone. Resources usually share their keys.
  return Uses(place.root, form, true) == true ? "" : "no live object has " + form;
}

std::string LiveObjects::WhyAddressTaken(const std::string& key, std::string_view value, int64_t revision) {
  const std::string prefix = PlaceOf(key).root + "services/specs/";
  if (services_.try_emplace(prefix).second) {
    const absl::Status read = cluster_.Read(Selection::Prefix(prefix), 0, [&](const Change& now) {
      services_[prefix].push_back({std::string(now.key), now.revision, AddressesOf(now.value)});
    });
    status_.Update({read.code(), base::StrCat("cannot read ", prefix,
                                              " to check the addresses of Services: ", read.message())});
  }
  const std::optional<std::set<std::string>> own = AddressesOf(value);
  for (const Service& other : services_[prefix]) {
    if (other.key == key) continue;
    if (own && other.addresses) {
      for (const std::string& address : *own) {
        if (other.addresses->contains(address))
          return base::StrCat(Printable(other.key), " has ", Printable(address));
      }
    } else if (other.revision > revision) {
      return Printable(other.key) +
             " has changed since, and encrypted or unreadable addresses cannot be compared";
    }
  }
  return "";
}

}  // namespace kvd::ctl::undo
