#include "server/config/yaml_tree.h"

#include <yaml.h>

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "base/check.h"
#include "base/strings.h"
#include "server/config/input_text.h"

namespace kvd::server {
namespace {

// Both count what aliases stand for, so that a walk of the tree is bounded.
constexpr size_t kMaxYamlDepth = 100;
constexpr size_t kMaxYamlNodes = 1'000'000;
// A long text counts as several nodes, because each alias of it may be copied.
constexpr size_t kBytesOfYamlNode = 32;

std::string_view ViewOf(const yaml_char_t* text) {
  return text == nullptr ? "" : reinterpret_cast<const char*>(text);
}

absl::Status ErrorAt(size_t line, std::string_view what) {
  return absl::InvalidArgumentError(base::StrCat("line ", line, ": ", what));
}

// What an editor or a copy from a web page may have left in a line; empty if nothing.
std::string_view HintForLine(std::string_view line) {
  const std::string_view content = WithoutBlanks(line);
  if (line.find('\t') < line.find_first_not_of(" \t-")) return "has a tab: indent with spaces, not with tabs";
  if (line.find("\u00a0") != std::string_view::npos)
    return "has a no-break space (U+00A0): replace it with a space";
  if (content.starts_with("```")) return "is a fence of Markdown: remove it";
  if (content.starts_with("//")) return "begins with //: a comment begins with #";
  return "";
}

class TreeBuilder {
 public:
  // Borrows the text.
  explicit TreeBuilder(std::string_view text) : text_(text) {
    const int initialized = yaml_parser_initialize(&parser_);
    KVD_CHECK(initialized == 1, "there is memory for a parser");
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const yaml_char_t*>(text.data()), text.size());
  }
  ~TreeBuilder() {
    yaml_event_delete(&event_);
    yaml_parser_delete(&parser_);
  }
  TreeBuilder(const TreeBuilder&) = delete;
  TreeBuilder& operator=(const TreeBuilder&) = delete;

  absl::StatusOr<YamlFile> Run();

 private:
  struct Anchored {
    YamlNode::Ref node;  // null while it is being read
    size_t nodes = 0;
    size_t depth = 0;
  };

  absl::Status Next();
  absl::Status SyntaxError() const;
  size_t line() const { return event_.start_mark.line + 1; }
  absl::Status Count(size_t nodes, size_t depth);
  absl::Status ReadDocument();
  // These begin at the first event of a node, and stop at its last.
  absl::StatusOr<YamlNode::Ref> ReadNode(size_t depth);
  absl::StatusOr<YamlNode::Ref> ReadAlias(size_t depth);
  absl::Status ReadScalar(YamlNode& node);
  absl::Status ReadList(YamlNode& node, size_t depth);
  absl::Status ReadMap(YamlNode& node, size_t depth);
  absl::Status Merge(const YamlNode::Ref& from, size_t at, const std::set<std::string>& own, YamlNode& into);
  void Remark(size_t at, std::string_view what) {
    if (file_.documents.empty()) file_.remarks.emplace_back(ErrorAt(at, what).message());
  }

  const std::string_view text_;
  yaml_parser_t parser_{};
  yaml_event_t event_{};
  std::map<std::string, Anchored> anchors_;
  size_t nodes_ = 0;
  size_t deepest_ = 0;  // below the node that is being read
  YamlFile file_;
};

absl::Status TreeBuilder::Next() {
  yaml_event_delete(&event_);
  return yaml_parser_parse(&parser_, &event_) == 1 ? absl::OkStatus() : SyntaxError();
}

absl::Status TreeBuilder::SyntaxError() const {
  std::string what = parser_.problem == nullptr ? "unknown error" : parser_.problem;
  if (parser_.error == YAML_READER_ERROR) {
    const std::string_view before = text_.substr(0, parser_.problem_offset);
    return ErrorAt(static_cast<size_t>(std::count(before.begin(), before.end(), '\n')) + 1,
                   base::StrCat(what, "; save the file as UTF-8"));
  }
  if (parser_.context != nullptr) {
    base::StrAppend(&what, " ", parser_.context, " from line ", parser_.context_mark.line + 1);
  }
  const std::vector<absl::string_view> lines = absl::StrSplit(base::ToAbsl(text_), '\n');
  const size_t at = parser_.problem_mark.line;
  // The parser may notice a mistake only in one of the next lines.
  for (size_t i = at - std::min<size_t>(at, 2); i <= at && i < lines.size(); ++i) {
    const std::string_view hint = HintForLine(base::FromAbsl(lines[i]));
    if (!hint.empty()) return ErrorAt(at + 1, base::StrCat(what, "; line ", i + 1, " ", hint));
  }
  return ErrorAt(at + 1, what);
}

absl::Status TreeBuilder::Count(size_t nodes, size_t depth) {
  nodes_ += nodes;
  deepest_ = std::max(deepest_, depth);
  if (depth > kMaxYamlDepth) return ErrorAt(line(), "the document is nested too deeply");
  return nodes_ > kMaxYamlNodes ? ErrorAt(line(), "the document is too large with its aliases")
                                : absl::OkStatus();
}

absl::StatusOr<YamlNode::Ref> TreeBuilder::ReadAlias(size_t depth) {
  const std::string name(ViewOf(event_.data.alias.anchor));
  const auto anchor = anchors_.find(name);
  if (anchor == anchors_.end()) return ErrorAt(line(), base::StrCat("unknown anchor ", Quoted(name)));
  const Anchored& found = anchor->second;
  if (found.node == nullptr)
    return ErrorAt(line(), base::StrCat("anchor ", Quoted(name), " contains itself"));
  if (absl::Status fits = Count(found.nodes, depth + found.depth); !fits.ok()) return fits;
  return found.node;
}

absl::Status TreeBuilder::ReadScalar(YamlNode& node) {
  const auto& scalar = event_.data.scalar;
  const std::string_view tag = ViewOf(scalar.tag);
  node.text.assign(reinterpret_cast<const char*>(scalar.value), scalar.length);
  node.plain = tag.empty() ? scalar.style == YAML_PLAIN_SCALAR_STYLE
                           : tag == YAML_INT_TAG || tag == YAML_FLOAT_TAG || tag == YAML_BOOL_TAG ||
                                 tag == YAML_NULL_TAG || tag == "tag:yaml.org,2002:merge";
  const std::string& text = node.text;
  const bool is_null = text.empty() || text == "~" || text == "null" || text == "Null" || text == "NULL";
  node.kind = node.plain && is_null ? YamlNode::Kind::kNull : YamlNode::Kind::kScalar;
  if (tag == "tag:yaml.org,2002:binary" && !absl::Base64Unescape(std::string(text), &node.text)) {
    return ErrorAt(line(), "a !!binary value is not base64");
  }
  return Count(text.size() / kBytesOfYamlNode, 0);
}

absl::Status TreeBuilder::ReadList(YamlNode& node, size_t depth) {
  node.kind = YamlNode::Kind::kList;
  while (true) {
    if (absl::Status next = Next(); !next.ok() || event_.type == YAML_SEQUENCE_END_EVENT) return next;
    absl::StatusOr<YamlNode::Ref> item = ReadNode(depth + 1);
    if (!item.ok()) return item.status();
    node.items.push_back(*std::move(item));
  }
}

// ETCD: a merge key also replaces the keys above it, which YAML's specification would keep. Of several maps, the
// first counts.
absl::Status TreeBuilder::Merge(const YamlNode::Ref& from, size_t at, const std::set<std::string>& own,
                                YamlNode& into) {
  const std::vector<YamlNode::Ref> maps =
      from->kind == YamlNode::Kind::kList ? from->items : std::vector{from};
  std::map<std::string, YamlNode::Entry> merged;
  for (const YamlNode::Ref& map : maps) {
    if (map->kind != YamlNode::Kind::kMap) return ErrorAt(at, "<< needs a map or a list of maps");
    merged.insert(map->entries.begin(), map->entries.end());
  }
  for (const auto& [key, entry] : merged) {
    if (own.contains(key)) {
      Remark(at, base::StrCat("<< replaces the key ", Quoted(key), " above it, as in etcd; put << first"));
    }
    into.entries[key] = entry;
  }
  return absl::OkStatus();
}

absl::Status TreeBuilder::ReadMap(YamlNode& node, size_t depth) {
  node.kind = YamlNode::Kind::kMap;
  std::set<std::string> own;
  while (true) {
    if (absl::Status next = Next(); !next.ok() || event_.type == YAML_MAPPING_END_EVENT) return next;
    const size_t at = line();
    const absl::StatusOr<YamlNode::Ref> key = ReadNode(depth + 1);
    if (!key.ok()) return key.status();
    if ((*key)->kind != YamlNode::Kind::kScalar) return ErrorAt(at, "a key is not a name");
    if (absl::Status next = Next(); !next.ok()) return next;
    const absl::StatusOr<YamlNode::Ref> value = ReadNode(depth + 1);
    if (!value.ok()) return value.status();
    const std::string& name = (*key)->text;
    if ((*key)->plain && name == "<<") {
      if (absl::Status merged = Merge(*value, at, own, node); !merged.ok()) return merged;
      continue;
    }
    if (!own.insert(name).second) {
      Remark(at, base::StrCat("the key ", Quoted(name), " is also in line ", node.entries[name].line,
                              "; only the last one counts"));
    }
    node.entries[name] = {at, *value};
  }
}

absl::StatusOr<YamlNode::Ref> TreeBuilder::ReadNode(size_t depth) {
  const yaml_event_type_t type = event_.type;
  if (type == YAML_ALIAS_EVENT) return ReadAlias(depth);
  const size_t nodes_before = nodes_;
  const size_t deepest_before = std::exchange(deepest_, 0);
  if (absl::Status fits = Count(1, depth); !fits.ok()) return fits;
  const std::string anchor(ViewOf(type == YAML_SCALAR_EVENT           ? event_.data.scalar.anchor
                                  : type == YAML_SEQUENCE_START_EVENT ? event_.data.sequence_start.anchor
                                                                      : event_.data.mapping_start.anchor));
  const auto node = std::make_shared<YamlNode>();
  node->has_anchor = !anchor.empty();
  if (node->has_anchor) anchors_[anchor] = {};
  const absl::Status read = type == YAML_SCALAR_EVENT           ? ReadScalar(*node)
                            : type == YAML_SEQUENCE_START_EVENT ? ReadList(*node, depth)
                                                                : ReadMap(*node, depth);
  if (!read.ok()) return read;
  if (node->has_anchor && anchors_[anchor].node == nullptr) {
    anchors_[anchor] = {node, nodes_ - nodes_before, deepest_ - depth};
  }
  deepest_ = std::max(deepest_, deepest_before);
  return YamlNode::Ref(node);
}

// Begins at the start of the document.
absl::Status TreeBuilder::ReadDocument() {
  anchors_.clear();
  if (absl::Status next = Next(); !next.ok()) return next;
  const size_t first_line = line();
  absl::StatusOr<YamlNode::Ref> root = ReadNode(0);
  if (!root.ok()) return root.status();
  if (absl::Status end = Next(); !end.ok()) return end;
  if (!file_.documents.empty() && file_.rest_line == 0 && (*root)->kind != YamlNode::Kind::kNull) {
    file_.rest_line = first_line;
  }
  file_.documents.push_back(*std::move(root));
  return absl::OkStatus();
}

absl::StatusOr<YamlFile> TreeBuilder::Run() {
  absl::Status status = Next();
  while (status.ok()) {
    status = Next();
    if (!status.ok() || event_.type == YAML_STREAM_END_EVENT) break;
    status = ReadDocument();
  }
  if (!status.ok() && file_.documents.empty()) return status;
  if (!status.ok() && file_.rest_line == 0) file_.rest_line = std::max(line(), parser_.problem_mark.line + 1);
  return std::move(file_);
}

}  // namespace

absl::StatusOr<YamlFile> ParseYaml(std::string_view bytes) {
  return TreeBuilder(bytes).Run();
}

}  // namespace kvd::server
