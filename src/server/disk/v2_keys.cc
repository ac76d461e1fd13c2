#include "server/disk/v2_keys.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "base/json.h"
#include "common/formats/parse_request.h"
#include "etcdserverpb/etcdserver.pb.h"
#include "raft/conf_change.h"
#include "server/requests/log_entry.h"

namespace kvd::server {
namespace {

// "/0" has the members, "/1" the keys of clients, and "/2" users and roles.
bool IsClientPath(std::string_view path) {
  return path.starts_with("/1/") || path == "/2" || path.starts_with("/2/");
}

// These stay when the last user and the last role are deleted.
bool IsAuthSkeleton(std::string_view path) {
  return path == "/2" || path == "/2/enabled" || path == "/2/users" || path == "/2/roles";
}

// etcd's HTTP handler has resolved dots and double slashes before it proposes a request.
std::string WithoutLastSlash(std::string path) {
  if (path.ends_with('/')) path.pop_back();
  return path;
}

bool HasCondition(const etcdserverpb::Request& request) {
  return request.previndex() != 0 || !request.prevvalue().empty();
}

bool MeetsCondition(const etcdserverpb::Request& request, const std::string& value, uint64_t modified) {
  return (request.previndex() == 0 || request.previndex() == modified) &&
         (request.prevvalue().empty() || request.prevvalue() == value);
}

std::string TextMember(const base::Json& object, const char* name) {
  const auto member = object.find(name);
  return member != object.end() && member->is_string() ? member->get<std::string>() : "";
}

uint64_t IndexMember(const base::Json& object, const char* name) {
  const auto member = object.find(name);
  return member != object.end() && member->is_number_unsigned() ? member->get<uint64_t>() : 0;
}

// Go's zero time, in the year 1, stands for "never".
int64_t ExpiryOfNode(const base::Json& node) {
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, TextMember(node, "ExpireTime"), &time, nullptr)) return 0;
  return std::max<int64_t>(absl::ToUnixNanos(time), 0);
}

}  // namespace

V2Keys V2Keys::FromSnapshot(std::string_view json) {
  V2Keys keys;
  const absl::StatusOr<base::Json> store = base::ParseJson(json);
  if (!store.ok() || !store->contains("Root")) return keys;
  keys.index_ = IndexMember(*store, "CurrentIndex");
  // Without recursion: clients choose the depth of directories.
  std::vector<const base::Json*> open = {&(*store)["Root"]};
  while (!open.empty()) {
    const base::Json& node = *open.back();
    open.pop_back();
    const auto children = node.find("Children");
    const bool is_directory = children != node.end() && children->is_object();
    if (is_directory) {
      for (const base::Json& child : *children) open.push_back(&child);
    }
    const std::string path = TextMember(node, "Path");
    if (!IsClientPath(path)) continue;
    keys.nodes_[path] = {is_directory, TextMember(node, "Value"), IndexMember(node, "ModifiedIndex"),
                         ExpiryOfNode(node)};
  }
  return keys;
}

V2Keys V2Keys::FromPaths(const std::vector<std::string>& paths) {
  V2Keys keys;
  for (const std::string& path : paths) {
    etcdserverpb::Request request;
    request.set_dir(path.ends_with('/'));
    keys.Create(WithoutLastSlash(path), request, /*replaces=*/true);
  }
  return keys;
}

bool V2Keys::Apply(const raft::Entry& entry) {
  if (entry.type == raft::EntryType::kConfChange) {
    const std::optional<raft::ConfChange> change = raft::DecodeConfChange(entry.data.view());
    // A removal deletes the member's directory, and adds a key to the removed members.
    if (change) index_ += change->type == raft::ConfChangeType::kRemoveNode ? 2u : 1u;
    return false;
  }
  LogRequest logged;
  if (entry.type != raft::EntryType::kNormal || !DecodeLogEntry(entry.data.view(), &logged)) return false;
  if (logged.field == RequestField::kClusterVersionSet ||
      logged.field == RequestField::kClusterMemberAttrSet) {
    ++index_;
  }
  if (logged.field != RequestField::kV2Request) return false;
  etcdserverpb::Request request;
  return ParseRequest(logged.request, &request) && ApplyRequest(request);
}

bool V2Keys::ApplyRequest(const etcdserverpb::Request& request) {
  const std::string path = WithoutLastSlash(request.path());
  if (request.method() == "SYNC") Expire(request.time());
  if (request.method() == "DELETE") Delete(path, request);
  if (request.method() == "POST") {
    return Create(absl::StrFormat("%s/%020d", path, index_ + 1), request, /*replaces=*/false);
  }
  if (request.method() != "PUT") return false;
  if (path.starts_with("/0/")) {
    ++index_;
    return false;
  }
  if (request.has_prevexist() && !request.prevexist()) return Create(path, request, /*replaces=*/false);
  if (request.prevexist() || HasCondition(request)) return Update(path, request);
  return Create(path, request, /*replaces=*/true);
}

bool V2Keys::Create(const std::string& path, const etcdserverpb::Request& request, bool replaces) {
  if (!IsClientPath(path)) return false;
  const auto old = nodes_.find(path);
  const bool exists = old != nodes_.end();
  const bool refreshes = replaces && request.refresh();
  if (exists ? !replaces || old->second.is_directory : refreshes) return false;
  for (size_t slash = path.find('/', 1); slash != std::string::npos; slash = path.find('/', slash + 1)) {
    const std::string parent = path.substr(0, slash);
    if (!IsClientPath(parent)) continue;
    const auto directory =
        nodes_.try_emplace(parent, Node{.is_directory = true, .modified = index_ + 1}).first;
    if (!directory->second.is_directory) return false;
  }
  Node node{request.dir(), refreshes ? old->second.value : request.val(), ++index_, request.expiration()};
  if (node.expires > 0) next_expiry_ = std::min(next_expiry_, node.expires);
  nodes_[path] = std::move(node);
  return !IsAuthSkeleton(path);
}

bool V2Keys::Update(const std::string& path, const etcdserverpb::Request& request) {
  const auto found = nodes_.find(path);
  if (found == nodes_.end()) return false;
  Node& node = found->second;
  if (node.is_directory ? !updates_directories_ || HasCondition(request) || !request.val().empty()
                        : !MeetsCondition(request, node.value, node.modified)) {
    return false;
  }
  if (!request.refresh()) node.value = request.val();
  node.modified = ++index_;
  node.expires = request.expiration();
  if (node.expires > 0) next_expiry_ = std::min(next_expiry_, node.expires);
  return !IsAuthSkeleton(path);
}

void V2Keys::Delete(const std::string& path, const etcdserverpb::Request& request) {
  const auto found = nodes_.find(path);
  if (found == nodes_.end()) return;
  const Node& node = found->second;
  if (node.is_directory) {
    if (HasCondition(request) || !(request.recursive() || (request.dir() && !HasChildren(path)))) return;
  } else if (!MeetsCondition(request, node.value, node.modified)) {
    return;
  }
  RemoveTree(path);
  ++index_;
}

void V2Keys::Expire(int64_t now) {
  if (now < next_expiry_) return;
  next_expiry_ = INT64_MAX;
  std::vector<std::pair<int64_t, std::string>> expired;
  for (const auto& [path, node] : nodes_) {
    if (node.expires > now) {
      next_expiry_ = std::min(next_expiry_, node.expires);
    } else if (node.expires > 0) {
      expired.emplace_back(node.expires, path);
    }
  }
  std::sort(expired.begin(), expired.end());
  for (const auto& [time, path] : expired) {
    if (!nodes_.contains(path)) continue;  // its directory has expired before it
    RemoveTree(path);
    ++index_;
  }
}

void V2Keys::RemoveTree(const std::string& path) {
  // '0' follows '/'.
  nodes_.erase(nodes_.lower_bound(path + "/"), nodes_.lower_bound(path + "0"));
  nodes_.erase(path);
}

bool V2Keys::HasChildren(const std::string& path) const {
  return nodes_.lower_bound(path + "/") != nodes_.lower_bound(path + "0");
}

std::vector<std::string> V2Keys::Paths(base::Nanos now) const {
  V2Keys left = *this;
  left.Expire(now.count());
  std::vector<std::string> paths;
  for (const auto& [path, node] : left.nodes_) {
    if (IsAuthSkeleton(path) || left.HasChildren(path)) continue;
    paths.push_back(node.is_directory ? path + "/" : path);
  }
  return paths;
}

}  // namespace kvd::server
