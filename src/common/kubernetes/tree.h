// A tree of named values, and its text as YAML and as JSON.
//
// Thread-safety: values and pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kvd::k8s {

struct Node {
  enum class Type {
    kMap,
    kList,
    kText,     // any bytes
    kLiteral,  // a number, true, false or null
    kHidden,   // only the size of `text` is shown
  };

  static Node Map(std::string_view name, std::vector<Node> children = {});
  static Node List(std::string_view name, std::vector<Node> children = {});
  static Node Text(std::string_view name, std::string_view text);
  static Node Literal(std::string_view name, std::string_view text);
  static Node Number(std::string_view name, int64_t number);

  // The first child with this name; an empty map if there is none.
  const Node& operator[](std::string_view child) const;
  // The reference is valid until the next call.
  Node& Add(Node child);

  // Removes the first child with this name, and returns it. Its name is empty if there was none.
  Node Take(std::string_view child);
  bool operator==(const Node&) const = default;

  std::string name;  // empty in a list
  Type type = Type::kMap;
  std::string text;
  std::vector<Node> children;
};

struct TextLine {
  std::string text;
  std::string hidden = {};  // what the line stands for, so that a comparison finds its change
  friend bool operator==(const TextLine&, const TextLine&) = default;
};

// These three write the children of a map or a list. Bytes that are not UTF-8 are in base64: `!!binary` in
// YAML, {"base64": "…"} in JSON.
std::vector<TextLine> YamlLines(const Node& tree);
std::string ToYaml(const Node& tree);
std::string ToJson(const Node& tree);  // one line, without its end

// For one line on a terminal: control characters, and bytes that are not UTF-8, become \xNN.
std::string Printable(std::string_view bytes);

}  // namespace kvd::k8s
