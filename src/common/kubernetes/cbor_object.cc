// The part of RFC 8949 that the API server writes: definite lengths, and byte strings for all texts. The CBOR reader of
// nlohmann::json refuses such strings as keys.
#include "absl/strings/escaping.h"
#include "base/json.h"
#include "common/kubernetes/encodings.h"

namespace kvd::k8s {
namespace {

enum Major : uint8_t { kUnsigned, kNegative, kBytes, kText, kArray, kMap, kTag, kSimple };
constexpr uint64_t kBase64Tag = 22;

// Removes one data item from the front of `rest`.
bool ReadCborItem(std::string_view& rest, int depth, int64_t& lines_left, Node& node) {
  if (rest.empty() || depth > kMaxDepth || --lines_left < 0) return false;
  const unsigned major = static_cast<uint8_t>(rest[0]) >> 5U, minor = static_cast<uint8_t>(rest[0]) & 31U;
  const size_t width = minor < 24 ? 0 : size_t{1} << (minor - 24);
  if (width > 8 || width >= rest.size()) return false;
  const std::string_view head = rest.substr(0, 1 + width);
  rest.remove_prefix(head.size());
  uint64_t argument = width == 0 ? minor : 0;
  for (const char byte : head.substr(1)) argument = argument << 8U | static_cast<uint8_t>(byte);

  if (major == kBytes || major == kText) {
    node = Node::Text("", rest.substr(0, argument));
    rest.remove_prefix(node.text.size());
    lines_left -= LinesIn(node.text) - 1;
    return node.text.size() == argument && lines_left >= 0;
  }
  if (major == kTag) {
    const bool is_base64 =
        argument == kBase64Tag && !rest.empty() && static_cast<uint8_t>(rest[0]) >> 5U == kBytes;
    if (!ReadCborItem(rest, depth + 1, lines_left, node)) return false;
    if (is_base64) node.text = absl::Base64Escape(node.text);
    return true;
  }
  if (major != kArray && major != kMap) {
    const base::Json literal =
        base::Json::from_cbor(head.begin(), head.end(), /*strict=*/true, /*allow_exceptions=*/false);
    node = Node::Literal("", literal.dump());
    return !literal.is_discarded();
  }
  node.type = major == kMap ? Node::Type::kMap : Node::Type::kList;
  for (; argument > 0; --argument) {
    Node key, value;
    if (major == kMap && !ReadCborItem(rest, depth + 1, lines_left, key)) return false;
    if (!ReadCborItem(rest, depth + 1, lines_left, value)) return false;
    node.Add(std::move(value)).name = key.text;
  }
  return true;
}

}  // namespace

std::optional<Node> DecodeCbor(std::string_view bytes, int64_t most_lines) {
  Node document;
  if (!ReadCborItem(bytes, 0, most_lines, document) || !bytes.empty()) return std::nullopt;
  return document;
}

}  // namespace kvd::k8s
