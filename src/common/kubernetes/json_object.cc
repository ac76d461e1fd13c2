#include <utility>

#include "base/json.h"
#include "common/kubernetes/encodings.h"

namespace kvd::k8s {
namespace {

class TreeBuilder final : public base::Json::json_sax_t {
 public:
  TreeBuilder(Node& documents, int64_t most_lines) : open_{&documents}, lines_left_(most_lines) {}

  bool null() override { return Add(Node::Literal("", "null")); }
  bool boolean(bool value) override { return Add(Node::Literal("", value ? "true" : "false")); }
  bool number_integer(number_integer_t value) override { return Add(Node::Number("", value)); }
  bool number_unsigned(number_unsigned_t value) override {
    return Add(Node::Literal("", std::to_string(value)));
  }
  bool number_float(number_float_t, const string_t& text) override { return Add(Node::Literal("", text)); }
  bool string(string_t& value) override { return Add(Node::Text("", value)); }
  bool binary(binary_t&) override { return false; }
  bool start_object(size_t) override { return Add(Node::Map("")); }
  bool start_array(size_t) override { return Add(Node::List("")); }
  bool key(string_t& name) override {
    name_ = name;
    return true;
  }
  bool end_object() override { return end_array(); }
  bool end_array() override {
    open_.pop_back();
    return true;
  }
  bool parse_error(size_t, const std::string&, const base::Json::exception&) override { return false; }

 private:
  bool Add(Node value) {
    Node& added = open_.back()->Add(std::move(value));
    added.name = std::exchange(name_, {});
    if (added.type == Node::Type::kMap || added.type == Node::Type::kList) open_.push_back(&added);
    lines_left_ -= LinesIn(added.text);
    return lines_left_ >= 0 && open_.size() <= kMaxDepth + 1;
  }

  std::vector<Node*> open_;  // only the last one grows, so that none of them moves
  std::string name_;
  int64_t lines_left_;
};

}  // namespace

std::optional<Node> DecodeJson(std::string_view text, int64_t most_lines) {
  Node documents;
  TreeBuilder builder(documents, most_lines);
  if (!base::Json::sax_parse(text.begin(), text.end(), &builder)) return std::nullopt;
  return std::move(documents.children[0]);
}

}  // namespace kvd::k8s
