#include "common/kubernetes/tree.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "base/strings.h"
#include "base/utf8.h"

namespace kvd::k8s {
namespace {

constexpr char32_t kNoCharacter = 0xffff;

// Calls `visit(bytes, code point)` for each character. A byte that is not UTF-8 comes as kNoCharacter.
template <typename Visit>
void ForEachCharacter(std::string_view text, Visit visit) {
  for (size_t at = 0; at < text.size();) {
    const size_t length = base::Utf8SequenceLength(text, at);
    char32_t code = length == 0 ? kNoCharacter : static_cast<unsigned char>(text[at]);
    if (length > 1) code &= 0x7fU >> length;
    for (size_t i = 1; i < length; ++i) code = code << 6 | (static_cast<unsigned char>(text[at + i]) & 0x3fU);
    const std::string_view bytes = text.substr(at, std::max<size_t>(length, 1));
    visit(bytes, code);
    at += bytes.size();
  }
}

// Characters that a terminal obeys, and those that YAML forbids or takes for the end of a line.
bool IsControlCharacter(char32_t code) {
  return code < 0x20 || (code >= 0x7f && code < 0xa0) || code == 0x2028 || code == 0x2029 || code == 0xfeff ||
         code == 0xfffe || code == kNoCharacter;
}

// Valid in both YAML and JSON.
std::string DoubleQuoted(std::string_view text) {
  std::string out = "\"";
  ForEachCharacter(text, [&](std::string_view bytes, char32_t code) {
    if (code == '\n') {
      out += "\\n";
    } else if (IsControlCharacter(code)) {
      absl::StrAppendFormat(&out, "\\u%04x", static_cast<uint32_t>(code));
    } else {
      if (code == '"' || code == '\\') out += '\\';
      out += bytes;
    }
  });
  return out + "\"";
}

// Whether every YAML parser reads the text as a string without quotes.
bool NeedsNoQuotes(std::string_view text) {
  const auto is_simple = [](char c) {
    return absl::ascii_isalnum(c) || std::string_view("_./-:").find(c) != std::string_view::npos;
  };
  if (text.empty() || text.back() == ':' || !std::all_of(text.begin(), text.end(), is_simple)) return false;
  if (absl::ascii_isdigit(text.front())) {
    const bool is_uid = text.size() == 36 && std::count(text.begin(), text.end(), '-') == 4;
    const bool is_address = std::count(text.begin(), text.end(), '.') == 3;
    return (is_uid || is_address) && text.find(':') == std::string_view::npos;
  }
  const std::string lower = absl::AsciiStrToLower(base::ToAbsl(text));
  for (const std::string_view word : {"true", "false", "null", "yes", "no", "on", "off", "y", "n"}) {
    if (lower == word) return false;
  }
  return absl::ascii_isalpha(text.front()) || text.front() == '/';
}

std::string YamlString(std::string_view text) {
  return NeedsNoQuotes(text) ? std::string(text) : DoubleQuoted(text);
}

// Whether the text has several lines, and a block keeps them exactly.
bool FitsYamlBlock(std::string_view text) {
  bool fits = text.find('\n') != std::string_view::npos && !absl::ascii_isspace(text.front()) &&
              !text.ends_with("\n\n");
  ForEachCharacter(text, [&](std::string_view, char32_t code) {
    fits = fits && (code == '\n' || code == '\t' || !IsControlCharacter(code));
  });
  return fits;
}

std::string HiddenNotice(const Node& node) {
  return base::StrCat("\"<hidden, ", node.text.size(), " bytes>\"");
}

// `head`: the line up to the value. `indent`: of the further lines of a block.
void AppendYamlLeaf(const Node& node, const std::string& head, size_t indent, std::vector<TextLine>& lines) {
  if (node.type == Node::Type::kMap || node.type == Node::Type::kList) {
    lines.push_back({head + (node.type == Node::Type::kMap ? " {}" : " []")});
  } else if (node.type == Node::Type::kLiteral) {
    lines.push_back({base::StrCat(head, " ", node.text)});
  } else if (node.type == Node::Type::kHidden) {
    lines.push_back({base::StrCat(head, " ", HiddenNotice(node)), node.text});
  } else if (!base::IsUtf8(node.text)) {
    lines.push_back({base::StrCat(head, " !!binary ", absl::Base64Escape(node.text))});
  } else if (!FitsYamlBlock(node.text)) {
    lines.push_back({base::StrCat(head, " ", YamlString(node.text))});
  } else {
    lines.push_back({head + (node.text.ends_with('\n') ? " |" : " |-")});
    for (size_t at = 0; at < node.text.size();) {
      const size_t end = std::min(node.text.find('\n', at), node.text.size());
      lines.push_back({std::string(indent, ' ').append(node.text, at, end - at)});
      at = end + 1;
    }
  }
}

void AppendYamlChildren(const Node& parent, size_t indent, std::vector<TextLine>& lines) {
  const bool in_list = parent.type == Node::Type::kList;
  for (const Node& node : parent.children) {
    std::string head(indent, ' ');
    head += in_list ? "-" : YamlString(node.name) + ":";
    if (node.children.empty()) {
      AppendYamlLeaf(node, head, indent + 2, lines);
    } else if (in_list) {
      const size_t first = lines.size();
      AppendYamlChildren(node, indent + 2, lines);
      lines[first].text[indent] = '-';
    } else {
      lines.push_back({std::move(head)});
      AppendYamlChildren(node, node.type == Node::Type::kList ? indent : indent + 2, lines);
    }
  }
}

void AppendJsonNode(const Node& node, std::string& out) {
  if (node.type == Node::Type::kLiteral) {
    out += node.text;
  } else if (node.type == Node::Type::kHidden) {
    out += HiddenNotice(node);
  } else if (node.type == Node::Type::kText) {
    out += base::IsUtf8(node.text) ? DoubleQuoted(node.text)
                                   : base::StrCat(R"({"base64":")", absl::Base64Escape(node.text), "\"}");
  } else {
    const bool is_map = node.type == Node::Type::kMap;
    out += is_map ? '{' : '[';
    for (const Node& child : node.children) {
      if (&child != &node.children.front()) out += ',';
      if (is_map) base::StrAppend(&out, DoubleQuoted(child.name), ":");
      AppendJsonNode(child, out);
    }
    out += is_map ? '}' : ']';
  }
}

}  // namespace

Node Node::Map(std::string_view name, std::vector<Node> children) {
  return {std::string(name), Type::kMap, "", std::move(children)};
}

Node Node::List(std::string_view name, std::vector<Node> children) {
  return {std::string(name), Type::kList, "", std::move(children)};
}

Node Node::Text(std::string_view name, std::string_view text) {
  return {std::string(name), Type::kText, std::string(text), {}};
}

Node Node::Literal(std::string_view name, std::string_view text) {
  return {std::string(name), Type::kLiteral, std::string(text), {}};
}

Node Node::Number(std::string_view name, int64_t number) {
  return Literal(name, base::StrCat(number));
}

const Node& Node::operator[](std::string_view child) const {
  static const Node kNone;
  const auto found =
      std::find_if(children.begin(), children.end(), [&](const Node& node) { return node.name == child; });
  return found == children.end() ? kNone : *found;
}

Node Node::Take(std::string_view child) {
  const auto found = std::ranges::find(children, child, &Node::name);
  if (found == children.end()) return {};
  Node taken = std::move(*found);
  children.erase(found);
  return taken;
}

Node& Node::Add(Node child) {
  return children.emplace_back(std::move(child));
}

std::vector<TextLine> YamlLines(const Node& tree) {
  std::vector<TextLine> lines;
  AppendYamlChildren(tree, 0, lines);
  return lines;
}

std::string ToYaml(const Node& tree) {
  std::string text;
  for (const TextLine& line : YamlLines(tree)) base::StrAppend(&text, line.text, "\n");
  return text;
}

std::string ToJson(const Node& tree) {
  std::string text;
  AppendJsonNode(tree, text);
  return text;
}

std::string Printable(std::string_view bytes) {
  std::string out;
  ForEachCharacter(bytes, [&](std::string_view character, char32_t code) {
    if (!IsControlCharacter(code)) {
      out += character;
      return;
    }
    for (const char byte : character)
      absl::StrAppendFormat(&out, "\\x%02x", static_cast<unsigned char>(byte));
  });
  return out;
}

}  // namespace kvd::k8s
