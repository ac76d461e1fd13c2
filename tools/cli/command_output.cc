#include "command_output.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "base/strings.h"
#include "go_format.h"

namespace kvd::ctl {

OutputKind OutputKindOf(std::string_view command, std::initializer_list<OutputRule> rules) {
  for (const OutputRule& rule : rules) {
    for (const std::string_view name : rule.commands) {
      if (name == command || name == command.substr(0, command.find(' '))) return rule.kind;
    }
  }
  return OutputKind::kSteps;
}

CommandOutput::CommandOutput(OutputKind kind, std::string_view format, const FlagSet& flags,
                             std::ostream& out, std::ostream& err)
    : kind_(kind),
      is_json_(format == "json"),
      is_tree_(is_json_ || format == "yaml"),
      flags_(flags),
      out_(out),
      err_(err),
      shown_(out, STDOUT_FILENO) {}

std::ostream& CommandOutput::text() {
  if (has_data_) return err_;
  if (wants_result()) return kind_ == OutputKind::kSteps ? err_ : dropped_;
  return is_of_etcd() || is_tree_ ? out_ : shown_.stream();
}

std::ostream& CommandOutput::prompt() {
  return has_data_ || (is_tree_ && !is_of_etcd()) ? err_ : out_;
}

void CommandOutput::Set(std::vector<Node> fields) {
  for (Node& field : fields) SetOne(std::move(field));
}

void CommandOutput::SetOne(Node field) {
  result_.Take(field.name);
  result_.Add(std::move(field));
}

void CommandOutput::Finish(const Exit& exit) {
  if (!wants_result() || result_.children.empty()) return;
  if (!exit.message.empty()) SetOne(Node::Text("error", exit.message));
  out_ << (is_json_ ? ToJson(result_) + "\n" : ToYaml(result_));
}

Exit CommandOutput::RefuseFlags(std::initializer_list<std::string_view> flags, std::string_view when) const {
  for (const std::string_view flag : flags) {
    if (flags_.DiffersOnCommandLine(flag))
      return Fail(kExitBadArgs, base::StrCat("--", flag, " has no effect ", when, ". Leave it out"));
  }
  return Success();
}

Exit CommandOutput::CheckFormatFlags() const {
  if (is_of_etcd()) return Success();
  if (Exit hex = RefuseFlags({"hex"}, "on this command"); !hex.ok() || !has_result() || is_tree_) return hex;
  return RefuseFlags({"write-out"}, "on this command, unless it is json or yaml");
}

Node BoolNode(std::string_view name, bool value) {
  return Node::Literal(name, value ? "true" : "false");
}

Node CountNode(std::string_view name, uint64_t count) {
  return Node::Literal(name, std::to_string(count));
}

Node NullNode(std::string_view name) {
  return Node::Literal(name, "null");
}

Node IdNode(std::string_view name, uint64_t id) {
  return id == 0 ? NullNode(name) : Node::Text(name, Hex(id));
}

Node TextOrNull(std::string_view name, std::string_view text) {
  return text.empty() ? NullNode(name) : Node::Text(name, text);
}

Node TextsNode(std::string_view name, const std::vector<std::string>& texts) {
  Node list = Node::List(name);
  for (const std::string& text : texts) list.Add(Node::Text("", text));
  return list;
}

}  // namespace kvd::ctl
