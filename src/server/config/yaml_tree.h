// Reads YAML 1.1, and therefore JSON, into a tree with aliases and merge keys resolved as etcd resolves them.
// The parser is libyaml, of which etcd's is a port.
//
// Thread-safety: a pure function; the tree does not change.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace kvd::server {

struct YamlNode {
  using Ref = std::shared_ptr<const YamlNode>;  // never null; an alias shares the node of its anchor
  enum class Kind { kNull, kScalar, kList, kMap };
  struct Entry {
    size_t line = 0;  // of the key, from 1
    Ref value;
  };

  Kind kind = Kind::kNull;
  std::string text;    // of a scalar
  bool plain = false;  // the scalar may be a number or a boolean: it is not quoted or tagged as a string
  bool has_anchor = false;
  std::vector<Ref> items;
  std::map<std::string, Entry> entries;
};

struct YamlFile {
  std::vector<YamlNode::Ref> documents;  // up to the first that has an error
  // What a reader of the first document may not expect, such as a key that is there twice: "line 3: ...".
  std::vector<std::string> remarks;
  size_t rest_line = 0;  // where content follows the first document; 0: nowhere
};

// `bytes`: UTF-8, or UTF-16 with a byte order mark. Errors: kInvalidArgument, with the line, if the first document is
// not YAML, or is too large with its aliases expanded.
absl::StatusOr<YamlFile> ParseYaml(std::string_view bytes);

}  // namespace kvd::server
