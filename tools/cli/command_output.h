// The output of one run of a command: text for people, a result for scripts, and the refusal of flags without effect.
// The command gives both the text and the result, and --write-out decides which of them gets stdout (decision 54).
//
// Thread-compatible. Ownership: borrows the flags and the streams.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <ostream>
#include <string>
#include <string_view>
#include <vector>

#include "common/kubernetes/tree.h"
#include "exit.h"
#include "flag_set.h"
#include "terminal_text.h"

namespace kvd::ctl {

using k8s::Node;

enum class OutputKind {
  kSteps,        // beside the result, the text goes to stderr: it has progress, questions or advice
  kReport,       // the result replaces the text
  kOwnFormats,   // the command prints each format itself, and refuses the others
  kEtcdFormats,  // the same, with the bytes of etcd's tool, also on a terminal
  kEtcdText,     // etcd's tool ignores the format
};

struct OutputRule {
  OutputKind kind;
  std::vector<std::string_view> commands;  // "member add"; "lease" stands for all commands of that group
};

// kSteps for a command without a rule, so that a new command cannot print text in place of JSON.
OutputKind OutputKindOf(std::string_view command, std::initializer_list<OutputRule> rules);

class CommandOutput {
 public:
  // `format`: the value of --write-out.
  CommandOutput(OutputKind kind, std::string_view format, const FlagSet& flags, std::ostream& out,
                std::ostream& err);

  std::ostream& text();
  // For the question for a password.
  std::ostream& prompt();
  // From now on, text and questions go to stderr, because stdout carries data.
  void LeaveStdoutToData() { has_data_ = true; }

  // Whether Finish prints the result. A large one need not be collected otherwise.
  bool wants_result() const { return is_tree_ && has_result(); }
  // Sets fields of the result, and replaces earlier ones with the same names.
  void Set(std::vector<Node> fields);
  void SetOne(Node field);
  // Prints the result, with the message of `exit` as its field "error". Prints nothing if no field is set.
  void Finish(const Exit& exit);

  // Fails if the command line has changed one of these flags. `when` continues "--FLAG has no effect".
  Exit RefuseFlags(std::initializer_list<std::string_view> flags, std::string_view when) const;
  // The same for --write-out and --hex. The commands of etcd's tools accept both, as they do there.
  Exit CheckFormatFlags() const;

 private:
  bool has_result() const { return kind_ == OutputKind::kSteps || kind_ == OutputKind::kReport; }
  bool is_of_etcd() const { return kind_ == OutputKind::kEtcdFormats || kind_ == OutputKind::kEtcdText; }

  const OutputKind kind_;
  const bool is_json_;
  const bool is_tree_;  // JSON or YAML
  const FlagSet& flags_;
  std::ostream& out_;
  std::ostream& err_;
  TerminalText shown_;
  std::ostream dropped_{nullptr};
  Node result_;
  bool has_data_ = false;
};

Node BoolNode(std::string_view name, bool value);
Node CountNode(std::string_view name, uint64_t count);
Node NullNode(std::string_view name);
// In hexadecimal, because many readers of JSON round numbers of 64 bits. Null for 0.
Node IdNode(std::string_view name, uint64_t id);
// Null for an empty text.
Node TextOrNull(std::string_view name, std::string_view text);
Node TextsNode(std::string_view name, const std::vector<std::string>& texts);

}  // namespace kvd::ctl
