#include "common/kubernetes/object.h"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"
#include "common/kubernetes/encodings.h"

namespace kvd::k8s {
namespace {

bool MayBeJsonObject(std::string_view value) {
  const size_t first = value.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos && value[first] == '{';
}

bool MayBeJsonOfKubernetes(std::string_view value) {
  return MayBeJsonObject(value) && value.find("\"apiVersion\"") != std::string_view::npos;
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
  const auto has = [&](const std::string& part) {
    return memmem(annotation.text.data(), annotation.text.size(), part.data(), part.size()) != nullptr;
  };
  constexpr size_t kMostSearches = 64;
  return secrets.size() > kMostSearches || annotation.name.find("applied") != std::string::npos ||
         MayBeJsonObject(annotation.text) ||
         std::any_of(secrets.begin(), secrets.end(), [&](const std::string& secret) {
           return secret.size() >= kShortest && secret.size() <= annotation.text.size() &&
                  (has(secret) || has(absl::Base64Escape(secret)));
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
    node.Add(Node::Text("provider", Printable(base::StrCat(parts[2], ":", parts[3]))));
    node.Add(Node::Text("keyName", Printable(parts[4])));
  }
  node.Add(Node::Text("data", parts.back())).type = Node::Type::kHidden;
  return node;
}

}  // namespace

std::optional<Node> DecodeObject(std::string_view value, Extent extent, int64_t most_lines) {
  if (value.starts_with(kProtobufMagic))
    return DecodeProtobuf(value.substr(kProtobufMagic.size()), extent, most_lines);
  std::optional<Node> document;
  if (value.starts_with(kCborMagic)) document = DecodeCbor(value, most_lines);
  if (MayBeJsonOfKubernetes(value)) document = DecodeJson(value, most_lines);
  if (!document) return std::nullopt;
  Node object = Node::Map("object");
  for (const char* name : {"apiVersion", "kind", "metadata"}) {
    if (object.Add(document->Take(name)).name.empty()) return std::nullopt;
  }
  object.children.back().Take("managedFields");
  for (Node& field : document->children) object.Add(std::move(field));
  return object;
}

bool MayBeObject(std::string_view value) {
  return value.starts_with(kProtobufMagic) || value.starts_with(kCborMagic) || IsEncrypted(value) ||
         IsCompressed(value) || MayBeJsonOfKubernetes(value);
}

bool IsUnreadable(std::string_view value) {
  return !DecodeObject(value, Extent::kWhole).has_value();
}

bool IsBeingDeleted(std::string_view value, int64_t most_lines) {
  const bool may_be =
      value.starts_with(kProtobufMagic) || value.find("deletionTimestamp") != std::string_view::npos;
  if (!may_be) return false;
  const std::optional<Node> object = DecodeObject(value, Extent::kHead, most_lines);
  return object && (*object)["metadata"]["deletionTimestamp"].type == Node::Type::kText;
}

Node ShownValue(std::string_view value, bool show_secrets, int64_t most_lines) {
  if (IsEncrypted(value)) return DescribeEncrypted(value);
  const bool is_protobuf = value.starts_with(kProtobufMagic);
  if (std::optional<Node> object = DecodeObject(value, Extent::kWhole, most_lines)) {
    if (!is_protobuf) ForEachSecret(*object, DecodeSecretData);
    if (!show_secrets) ForEachSecret(*object, HideSecret);
    return *std::move(object);
  }
  // A damaged object may be a Secret.
  const bool may_be_secret = is_protobuf || IsCompressed(value) || value.starts_with(kCborMagic) ||
                             (MayBeJsonObject(value) && value.find("\"Secret\"") != std::string_view::npos);
  Node node = Node::Text("value", value);
  if (may_be_secret && !show_secrets) node.type = Node::Type::kHidden;
  return node;
}

}  // namespace kvd::k8s
