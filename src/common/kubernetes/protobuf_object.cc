#include <map>
#include <utility>

#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "common/kubernetes/encodings.h"

namespace kvd::k8s {
namespace {

using base::BytesOf;
using base::FieldReader;
using base::WireType;

// Each line has a message, and NUMBER=NAME, a sign and a type for each field. The sign is * for a list, % for a map, ! if a zero
// is shown, and : otherwise. Strings and integers have no type. The fields of one without a name belong to its parent.
constexpr const char* kMessages[] = {
#include "common/kubernetes/fields.inc"
};

struct Field {
  std::string name;
  char sign = '!';
  std::string type = "any";
};
using Fields = std::map<uint32_t, Field>;

// Empty for a message that the table does not have.
const Fields& FieldsOf(std::string_view message) {
  // Never destroyed: a member may serve its page during the exit of the process.
  static const auto* const kAll = [] {
    auto* all = new std::map<std::string, Fields, std::less<>>{{"", {}}};
    for (const char* line : kMessages) {
      const std::vector<std::string> words = absl::StrSplit(line, ' ');
      for (size_t i = 1; i < words.size(); ++i) {
        const size_t name = words[i].find('=') + 1, sign = words[i].find_first_of("*%!:");
        (*all)[words[0]][static_cast<uint32_t>(std::stoul(words[i]))] = {
            words[i].substr(name, sign - name), words[i][sign], words[i].substr(sign + 1)};
      }
    }
    return all;
  }();
  const auto found = kAll->find(message);
  return found == kAll->end() ? kAll->at("") : found->second;
}

const Fields& FieldsOfKind(const Node& object) {
  const std::string& api = object["apiVersion"].text;
  const size_t slash = api.find('/');
  return FieldsOf(base::StrCat(slash == std::string::npos ? "core" : api.substr(0, api.find_first_of("./")),
                               ".", api.substr(slash + 1), ".", object["kind"].text));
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

class MessageDecoder {
 public:
  explicit MessageDecoder(int64_t most_lines) : lines_left_(most_lines) {}
  bool ok() const { return lines_left_ >= 0; }

  // A field that the table does not name is "field" and its number. It becomes a list if it occurs again.
  void Decode(std::string_view message, const Fields& fields, int depth, Node& into) {
    std::map<uint32_t, size_t> places;  // in into.children
    for (FieldReader reader(message); reader.Next() && --lines_left_ >= 0;) {
      const auto known = fields.find(reader.field());
      const Field field =
          known != fields.end() ? known->second : Field{base::StrCat("field", reader.field())};
      // The API server also writes the fields that are not set.
      const bool is_zero = reader.type() == WireType::kLength ? reader.bytes().empty() : reader.varint() == 0;
      if (field.name == "managedFields" || (is_zero && (field.sign == ':' || field.type == "time"))) continue;
      if (field.name.empty()) {
        Decode(reader.bytes(), FieldsOf(field.type), depth, into);
        continue;
      }
      const bool is_map = field.sign == '%';
      Node value = is_map ? Entry(reader.bytes(), field.type, depth) : Value(reader, field.type, depth);
      const auto [place, is_first] = places.emplace(reader.field(), into.children.size());
      if (is_first && field.sign != '*' && !is_map) {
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

 private:
  Node Member(std::string_view message, uint32_t number, std::string_view type, int depth) {
    for (FieldReader reader(message); reader.Next();) {
      if (reader.field() == number) return Value(reader, type, depth);
    }
    return Node::Text("", "");
  }

  Node Entry(std::string_view entry, std::string_view type, int depth) {
    Node value = Member(entry, 2, type, depth);
    value.name = BytesOf(entry, 1);
    return value;
  }

  Node Value(const FieldReader& reader, std::string_view type, int depth) {
    if (reader.type() != WireType::kLength) {
      if (type == "bool") return Node::Literal("", reader.varint() != 0 ? "true" : "false");
      return Node::Number("", static_cast<int64_t>(reader.varint()));
    }
    const std::string_view bytes = reader.bytes();
    if (type.empty() || depth >= kMaxDepth || !(type == "any" ? LooksLikeMessage(bytes) : IsMessage(bytes))) {
      lines_left_ -= LinesIn(bytes) - 1;
      return Node::Text("", bytes);
    }
    if (type == "time") return DecodeTime(bytes);
    if (type == "wrapped") return Member(bytes, 1, "", depth);
    if (type == "either") return Member(bytes, Member(bytes, 1, "", depth).text == "1" ? 3 : 2, "", depth);
    Node node;
    Decode(bytes, FieldsOf(type), depth + 1, node);
    return node;
  }

  int64_t lines_left_;
};

}  // namespace

std::optional<Node> DecodeProtobuf(std::string_view envelope, Extent extent, int64_t most_lines) {
  const std::string_view type = BytesOf(envelope, 1);
  const std::string_view kind = BytesOf(type, 2);
  const std::string_view message = BytesOf(envelope, 2);
  if (!IsMessage(envelope) || kind.empty() || !IsMessage(message)) return std::nullopt;
  Node object = Node::Map("object", {Node::Text("apiVersion", BytesOf(type, 1)), Node::Text("kind", kind)});
  const Field metadata{"metadata", ':', "meta.v1.ObjectMeta"};
  MessageDecoder decoder(most_lines - LinesIn(type));
  if (extent == Extent::kHead) {
    decoder.Decode(BytesOf(message, 1), FieldsOf(metadata.type), 1, object.Add(Node::Map(metadata.name)));
  } else {
    Fields fields = FieldsOfKind(object);
    fields[1] = metadata;
    decoder.Decode(message, fields, 0, object);
  }
  if (!decoder.ok()) return std::nullopt;
  return object;
}

std::optional<uint32_t> StatusField(const Node& object) {
  const Fields& fields = FieldsOfKind(object);
  for (const auto& [number, field] : fields) {
    if (field.name == "status") return number;
  }
  return fields.empty() ? std::nullopt : std::optional(0U);
}

}  // namespace kvd::k8s
