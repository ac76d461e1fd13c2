#include "server/membership/v2_store.h"

#include <map>
#include <utility>

#include "absl/strings/escaping.h"
#include "base/json.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/membership/json.h"

namespace kvd::server {
namespace {

using json_internal::AppendString;

// A directory of the store, or a key with its value.
struct V2Node {
  static V2Node Key(std::string text) { return {std::move(text), false, {}}; }

  std::string value = {};
  bool is_directory = true;
  std::map<std::string, V2Node> children = {};
};

// {"peerURLs":[…],"isLearner":true}
std::string RaftAttributesToJson(const Member& member) {
  std::string out = "{\"peerURLs\":";
  json_internal::AppendStrings(&out, member.peer_urls);
  if (member.is_learner) out += ",\"isLearner\":true";
  return out + "}";
}

V2Node MemberNode(const Member& member) {
  V2Node node;
  node.children["raftAttributes"] = V2Node::Key(RaftAttributesToJson(member));
  if (member.IsStarted() || !member.client_urls.empty()) {
    node.children["attributes"] = V2Node::Key(MemberAttributesToJson({member.name, member.client_urls}));
  }
  return node;
}

// Recursion is at most as deep as "/0/members/ID/attributes".
void Append(std::string* out, const std::string& path, const V2Node& node) {
  *out += "{\"Path\":";
  AppendString(out, path);
  // The zero time of Go: the node does not expire.
  *out += ",\"CreatedIndex\":0,\"ModifiedIndex\":0,\"ExpireTime\":\"0001-01-01T00:00:00Z\",\"Value\":";
  AppendString(out, node.value);
  *out += ",\"Children\":";
  if (!node.is_directory) {
    *out += "null}";
    return;
  }
  *out += '{';
  const char* separator = "";
  for (const auto& [name, child] : node.children) {
    *out += separator;
    AppendString(out, name);
    *out += ':';
    Append(out, base::StrCat(path == "/" ? "" : path, "/", name), child);
    separator = ",";
  }
  *out += "}}";
}

// The node `name` below `node`; null if there is none.
const base::Json* Child(const base::Json* node, std::string_view name) {
  if (node == nullptr || !node->is_object()) return nullptr;
  const auto children = node->find("Children");
  if (children == node->end() || !children->is_object()) return nullptr;
  const auto child = children->find(name);
  return child == children->end() || !child->is_object() ? nullptr : &*child;
}

// The JSON object that is the value of the key `name` below `node`; an empty one if there is none.
base::Json ValueOf(const base::Json& node, std::string_view name) {
  const base::Json* key = Child(&node, name);
  if (key == nullptr) return base::Json::object();
  absl::StatusOr<base::Json> value = base::ParseJson(base::GetString(*key, "Value"));
  return value.ok() && value->is_object() ? *std::move(value) : base::Json::object();
}

// The nodes in the directory /0/`name` of a store, by the member IDs that are their names.
std::map<uint64_t, base::Json> NodesByMember(std::string_view json, std::string_view name) {
  std::map<uint64_t, base::Json> found;
  const absl::StatusOr<base::Json> store = base::ParseJson(json);
  if (!store.ok() || !store->is_object() || !store->contains("Root")) return found;
  const base::Json* nodes = Child(Child(&(*store)["Root"], "0"), name);
  if (nodes == nullptr || !nodes->contains("Children") || !(*nodes)["Children"].is_object()) return found;
  for (const auto& [key, node] : (*nodes)["Children"].items()) {
    if (const absl::StatusOr<uint64_t> id = ParseHexId(key); id.ok()) found[*id] = node;
  }
  return found;
}

}  // namespace

std::set<uint64_t> RemovedOfV2Store(std::string_view json) {
  std::set<uint64_t> removed;
  for (const auto& [id, node] : NodesByMember(json, "removed_members")) removed.insert(id);
  return removed;
}

std::vector<Member> MembersOfV2Store(std::string_view json) {
  std::vector<Member> members;
  for (const auto& [id, node] : NodesByMember(json, "members")) {
    const base::Json raft = ValueOf(node, "raftAttributes");
    const base::Json published = ValueOf(node, "attributes");
    Member member;
    member.id = id;
    member.peer_urls = base::GetStrings(raft, "peerURLs");
    member.is_learner = base::GetBool(raft, "isLearner");
    member.name = base::GetString(published, "name");
    member.client_urls = base::GetStrings(published, "clientURLs");
    members.push_back(std::move(member));
  }
  return members;
}

std::string EncodeV2Store(const ClusterView& cluster) {
  V2Node root;
  root.children["1"] = {};  // for the keys of v2 clients: etcd requires it, and requires that it is empty
  V2Node& about = root.children["0"];
  V2Node& members = about.children["members"];
  for (const auto& [id, member] : cluster.members) members.children[base::HexId(id)] = MemberNode(member);
  if (!cluster.removed.empty()) {
    V2Node& removed = about.children["removed_members"];
    for (uint64_t id : cluster.removed) removed.children[base::HexId(id)] = V2Node::Key({});
  }
  if (cluster.version) about.children["version"] = V2Node::Key(cluster.version->ToString());
  std::string out = "{\"Root\":";
  Append(&out, "/", root);
  return out + ",\"CurrentIndex\":0,\"CurrentVersion\":2}";
}

bool DropsV2Data(std::string_view deprecation) {
  return deprecation == "write-only-drop-data" || deprecation == "write-only-skip-check" ||
         deprecation == "gone";
}

std::string DescribeV2Data(const std::vector<std::string>& paths) {
  constexpr size_t kMostNames = 20;
  constexpr size_t kLongestName = 200;
  constexpr std::pair<std::string_view, std::string_view> kKinds[] = {
      {"/1/", "/"}, {"/2/users/", "user "}, {"/2/roles/", "role "}};
  std::string text;
  for (size_t i = 0; i < paths.size() && i < kMostNames; ++i) {
    std::string name = paths[i];
    for (const auto& [prefix, shown] : kKinds) {
      if (paths[i].starts_with(prefix)) name.replace(0, prefix.size(), shown);
    }
    if (name.size() > kLongestName) name = name.substr(0, kLongestName) + "...";
    base::StrAppend(&text, i == 0 ? "" : ", ", absl::Utf8SafeCHexEscape(name));
  }
  if (paths.size() > kMostNames) base::StrAppend(&text, ", and ", paths.size() - kMostNames, " more");
  return text;
}

std::string V2Refusal(const std::vector<std::string>& paths) {
  return base::StrCat("data of etcd's v2 API, which kvd would lose: ", DescribeV2Data(paths),
                      ". Copy them to the v3 API and delete them with etcd, or accept the loss with ",
                      kDropV2DataFlag);
}

}  // namespace kvd::server
