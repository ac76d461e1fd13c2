#include "kubernetes/object.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "base/json.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "kubernetes/exact_json.h"

namespace kvd::ctl::k8s {
namespace {

using base::BytesOf;
using base::FieldReader;
using base::WireType;

// It is followed by a message with the fields 1 {1 apiVersion, 2 kind} and 2, the object.
constexpr std::string_view kProtobufMagic("k8s\0", 4);
constexpr int kMaxDepth = 64;

// A protobuf value has only the numbers of its fields. Each line has a kind or another message, and then
// NUMBER:NAME or NUMBER:NAME:TYPE for the fields that are shown by name. The types are string (the default), int,
// bool, time, map, omit, any (guessed), and the messages of this table; * makes a list. Field 1 of every kind
// is its ObjectMeta.
constexpr const char* kMessages[] = {
    "ObjectMeta 1:name 2:generateName 3:namespace 4:selfLink 5:uid 6:resourceVersion 7:generation:int",
    "ObjectMeta 8:creationTimestamp:time 9:deletionTimestamp:time 10:deletionGracePeriodSeconds:int",
    "ObjectMeta 11:labels:map 12:annotations:map 13:ownerReferences:*Owner 14:finalizers:*string",
    "ObjectMeta 17:managedFields:omit",
    "Owner 1:kind 3:name 4:uid 5:apiVersion 6:controller:bool 7:blockOwnerDeletion:bool",
    "Secret 2:data:map 3:type 4:stringData:map 5:immutable:bool",
    "ConfigMap 2:data:map 3:binaryData:map 4:immutable:bool",
    "Namespace 2:spec:NamespaceSpec 3:status:Phase",
    "NamespaceSpec 1:finalizers:*string",
    "Phase 1:phase",
    "Service 2:spec:ServiceSpec 3:status:any",
    "ServiceSpec 1:ports:*ServicePort 2:selector:map 3:clusterIP 4:type 12:healthCheckNodePort:int",
    "ServiceSpec 18:clusterIPs:*string",
    "ServicePort 1:name 2:protocol 3:port:int 5:nodePort:int",
    "Deployment 2:spec:Replicas 3:status:DeploymentStatus",
    "DeploymentStatus 1:observedGeneration:int 2:replicas:int 3:updatedReplicas:int 4:availableReplicas:int",
    "DeploymentStatus 5:unavailableReplicas:int 6:conditions:*Condition 7:readyReplicas:int",
    "Condition 1:type 2:status 4:reason 5:message 6:lastUpdateTime:time 7:lastTransitionTime:time",
    "ReplicaSet 2:spec:Replicas 3:status:ReplicaSetStatus",
    "ReplicaSetStatus 1:replicas:int 3:observedGeneration:int 4:readyReplicas:int 5:availableReplicas:int",
    "StatefulSet 2:spec:Replicas 3:status:any",
    "Replicas 1:replicas:int 2:selector:Selector 3:template:Template",
    "DaemonSet 2:spec:DaemonSetSpec 3:status:any",
    "DaemonSetSpec 1:selector:Selector 2:template:Template",
    "Selector 1:matchLabels:map",
    "Template 1:metadata:ObjectMeta 2:spec:PodSpec",
    "Pod 2:spec:PodSpec 3:status:Phase",
    "PodSpec 2:containers:*Container 3:restartPolicy 8:serviceAccountName 10:nodeName",
    "PodSpec 20:initContainers:*Container",
    "Container 1:name 2:image 3:command:*string 4:args:*string 7:env:*Variable 14:imagePullPolicy",
    "Variable 1:name 2:value",
};

struct Field {
  std::string name;
  std::string type = "any";
  bool is_list = false;
};
using Fields = std::map<uint32_t, Field>;

// Empty for a message that the table does not have.
const Fields& FieldsOf(std::string_view message) {
  static const auto kAll = [] {
    std::map<std::string, Fields, std::less<>> all = {{"", {}}};
    for (const char* line : kMessages) {
      const std::vector<std::string> words = absl::StrSplit(line, ' ');
      for (size_t i = 1; i < words.size(); ++i) {
        const std::vector<std::string> parts = absl::StrSplit(words[i], ':');
        const std::string type = parts.size() > 2 ? parts[2] : "string";
        const bool is_list = type.starts_with('*');
        all[words[0]][static_cast<uint32_t>(std::stoul(parts[0]))] = {parts[1], type.substr(is_list),
                                                                      is_list};
      }
    }
    return all;
  }();
  const auto found = kAll.find(message);
  return found == kAll.end() ? kAll.at("") : found->second;
}

bool IsMessage(std::string_view bytes) {
  FieldReader reader(bytes);
  while (reader.Next()) {
  }
  return reader.ok();
}

// A message nearly always has a control character in a tag or a length, and a text seldom parses as a message.
bool LooksLikeMessage(std::string_view bytes) {
  return std::any_of(bytes.begin(), bytes.end(), [](unsigned char byte) { return byte < 0x20; }) &&
         IsMessage(bytes);
}

Node DecodeTime(std::string_view message) {
  FieldReader reader(message);
  const int64_t seconds = reader.Next() && reader.field() == 1 ? static_cast<int64_t>(reader.varint()) : 0;
  return Node::Text(
      "", absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(seconds), absl::UTCTimeZone()));
}

void DecodeFields(std::string_view message, const Fields& fields, int depth, Node& into);

Node DecodeField(const FieldReader& reader, std::string_view type, int depth) {
  if (reader.type() != WireType::kLength) {
    if (type == "bool") return Node::Literal("", reader.varint() != 0 ? "true" : "false");
    return Node::Number("", static_cast<int64_t>(reader.varint()));
  }
  const std::string_view bytes = reader.bytes();
  if (type == "string" || depth >= kMaxDepth ||
      !(type == "any" ? LooksLikeMessage(bytes) : IsMessage(bytes))) {
    return Node::Text("", bytes);
  }
  if (type == "time") return DecodeTime(bytes);
  if (type == "map") return Node::Text(BytesOf(bytes, 1), BytesOf(bytes, 2));
  Node node;
  DecodeFields(bytes, FieldsOf(type), depth + 1, node);
  return node;
}

// A field that the table does not name is "field" and its number. It becomes a list if it occurs again.
void DecodeFields(std::string_view message, const Fields& fields, int depth, Node& into) {
  std::map<uint32_t, size_t> places;  // in into.children
  for (FieldReader reader(message); reader.Next();) {
    const auto known = fields.find(reader.field());
    const Field field = known != fields.end() ? known->second : Field{base::StrCat("field", reader.field())};
    // The API server also writes the strings and times that are not set.
    const bool is_unset = known != fields.end() && !field.is_list && reader.type() == WireType::kLength &&
                          reader.bytes().empty();
    if (field.type == "omit" || is_unset) continue;
    Node value = DecodeField(reader, field.type, depth);
    const auto [place, is_first] = places.emplace(reader.field(), into.children.size());
    const bool is_map = field.type == "map";
    if (is_first && !field.is_list && !is_map) {
      into.Add(std::move(value)).name = field.name;
      continue;
    }
    if (is_first) into.Add(is_map ? Node::Map(field.name) : Node::List(field.name));
    Node& several = into.children[place->second];
    if (!is_map && several.type != Node::Type::kList) {
      Node first = std::exchange(several, Node::List(field.name));
      several.Add(std::move(first)).name.clear();
    }
    several.Add(std::move(value));
  }
}

std::optional<Node> DecodeProtobuf(std::string_view envelope, Extent extent) {
  const std::string_view type = BytesOf(envelope, 1);
  const std::string_view kind = BytesOf(type, 2);
  const std::string_view message = BytesOf(envelope, 2);
  if (!IsMessage(envelope) || kind.empty() || !IsMessage(message)) return std::nullopt;
  Node object = Node::Map("object", {Node::Text("apiVersion", BytesOf(type, 1)), Node::Text("kind", kind)});
  if (extent == Extent::kHead) {
    DecodeFields(BytesOf(message, 1), FieldsOf("ObjectMeta"), 1, object.Add(Node::Map("metadata")));
    return object;
  }
  Fields fields = FieldsOf(kind);
  fields[1] = {"metadata", "ObjectMeta"};
  DecodeFields(message, fields, 0, object);
  return object;
}

// False if the value is nested too deeply.
bool CopyJson(const base::Json& json, int depth, Node& into) {
  if (!json.is_structured()) {
    into.type = json.is_string() ? Node::Type::kText : Node::Type::kLiteral;
    into.text = json.is_string() ? json.get<std::string>() : TextOfLiteral(json);
    return true;
  }
  into.type = json.is_object() ? Node::Type::kMap : Node::Type::kList;
  for (auto child = json.begin(); child != json.end(); ++child) {
    const std::string name = json.is_object() ? child.key() : "";
    if (name == "managedFields" && into.name == "metadata") continue;
    if (depth >= kMaxDepth || !CopyJson(*child, depth + 1, into.Add(Node::Map(name)))) return false;
  }
  return true;
}

bool MayBeJsonObject(std::string_view value) {
  const size_t first = value.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos && value[first] == '{';
}

std::optional<Node> DecodeJson(std::string_view value, Extent extent) {
  if (!MayBeJsonObject(value) || value.find("\"apiVersion\"") == std::string_view::npos) return std::nullopt;
  std::optional<base::Json> json = ParseExactJson(value);
  if (!json) return std::nullopt;
  Node object = Node::Map("object");
  for (const char* name : {"apiVersion", "kind", "metadata"}) {
    const auto found = json->find(name);
    if (found == json->end() || !CopyJson(*found, 1, object.Add(Node::Map(name)))) return std::nullopt;
    json->erase(found);
  }
  if (extent == Extent::kWhole && !CopyJson(*json, 0, object)) return std::nullopt;
  return object;
}

// `hidden` gets the values.
void HideAll(Node& node, std::vector<std::string>& hidden) {
  for (Node& child : node.children) HideAll(child, hidden);
  if (node.type == Node::Type::kMap || node.type == Node::Type::kList) return;
  node.type = Node::Type::kHidden;
  hidden.push_back(node.text);
}

// kubectl and other tools keep a copy of the whole Secret in an annotation.
bool MayRepeatSecret(const Node& annotation, const std::vector<std::string>& secrets) {
  constexpr size_t kShortest = 4;  // shorter values occur in any text
  const auto has = [&](const std::string& part) { return annotation.text.find(part) != std::string::npos; };
  return annotation.name.find("applied") != std::string::npos || MayBeJsonObject(annotation.text) ||
         std::any_of(secrets.begin(), secrets.end(), [&](const std::string& secret) {
           return secret.size() >= kShortest && (has(secret) || has(absl::Base64Escape(secret)));
         });
}

void HideSecret(Node& secret) {
  std::vector<std::string> values;
  for (Node& field : secret.children) {
    constexpr std::string_view kPublic[] = {"apiVersion", "kind", "metadata", "type", "immutable"};
    if (std::find(std::begin(kPublic), std::end(kPublic), field.name) == std::end(kPublic))
      HideAll(field, values);
  }
  std::vector<std::string> copies;
  for (Node& field : secret.children) {
    for (Node& part : field.children) {
      if (field.name != "metadata" || part.name != "annotations") continue;
      for (Node& annotation : part.children) {
        if (MayRepeatSecret(annotation, values)) HideAll(annotation, copies);
      }
    }
  }
}

// JSON has the values in base64, and protobuf has their bytes.
void DecodeSecretData(Node& secret) {
  for (Node& field : secret.children) {
    if (field.name != "data") continue;
    for (Node& entry : field.children) {
      if (std::string bytes; absl::Base64Unescape(entry.text, &bytes)) entry.text = std::move(bytes);
    }
  }
}

// Also those within another object, such as a list.
template <typename Visit>
void ForEachSecret(Node& node, const Visit& visit) {
  const auto has = [&](const char* field) { return !node[field].name.empty(); };
  // A reference to a Secret has its kind too.
  if (node["kind"].text == "Secret" && (has("metadata") || has("data") || has("stringData")))
    return visit(node);
  if (node["kind"].text == "SecretList") visit(node);  // its items need not have a kind
  for (Node& child : node.children) ForEachSecret(child, visit);
}

// k8s:enc:PROVIDER:VERSION:NAME:BYTES
Node DescribeEncrypted(std::string_view value) {
  std::vector<std::string> parts = absl::StrSplit(base::ToAbsl(value), absl::MaxSplits(':', 5));
  Node node = Node::Map("encrypted");
  if (parts.size() == 6) {
    node.Add(Node::Text("provider", base::StrCat(parts[2], ":", parts[3])));
    node.Add(Node::Text("keyName", parts[4]));
  }
  node.Add(Node::Text("data", parts.back())).type = Node::Type::kHidden;
  return node;
}

}  // namespace

std::optional<Node> DecodeObject(std::string_view value, Extent extent) {
  if (!value.starts_with(kProtobufMagic)) return DecodeJson(value, extent);
  return DecodeProtobuf(value.substr(kProtobufMagic.size()), extent);
}

bool IsBeingDeleted(std::string_view value) {
  const bool may_be = value.starts_with(kProtobufMagic) ||
                      (MayBeJsonObject(value) && value.find("deletionTimestamp") != std::string_view::npos);
  if (!may_be) return false;
  const std::optional<Node> object = DecodeObject(value, Extent::kHead);
  return object && (*object)["metadata"]["deletionTimestamp"].type == Node::Type::kText;
}

Node ShownValue(std::string_view value, bool show_secrets) {
  if (IsEncrypted(value)) return DescribeEncrypted(value);
  const bool is_protobuf = value.starts_with(kProtobufMagic);
  if (std::optional<Node> object = DecodeObject(value, Extent::kWhole)) {
    if (!is_protobuf) ForEachSecret(*object, DecodeSecretData);
    if (!show_secrets) ForEachSecret(*object, HideSecret);
    return *std::move(object);
  }
  // A damaged object may be a Secret. So may one in CBOR, which begins with this tag.
  const bool may_be_secret = is_protobuf || value.starts_with("\xd9\xd9\xf7") ||
                             (MayBeJsonObject(value) && value.find("\"Secret\"") != std::string_view::npos);
  Node node = Node::Text("value", value);
  if (may_be_secret && !show_secrets) node.type = Node::Type::kHidden;
  return node;
}

}  // namespace kvd::ctl::k8s
