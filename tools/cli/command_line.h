// Finds the command that a command line names. The rules are those of cobra, which
// etcd's tools use: words can be shortened as long as they are unique, and flags may stand anywhere.
//
// Thread-safety: pure functions and values.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "exit.h"
#include "flag_set.h"
#include "manual.h"

namespace kvd::ctl {

struct Program {
  std::string name;
  std::string description;
  const Manual& (*manual)();
};

struct CommandInfo {
  std::string name;  // "put", "lease grant"
  std::string arguments;
  std::string help;
};

struct FoundCommand {
  std::vector<size_t> candidates;  // places in the list of commands; one if `is_command`
  bool is_command = false;
  size_t depth = 0;               // words of the name that were given
  std::string words;              // these words in full
  std::vector<std::string> rest;  // flags and arguments
  std::string unknown;            // the word that no command has; empty if there is none
  bool guessed_value = false;     // a word was taken for the value of a flag that is not global
};

// `global`: the flags that may stand before the command.
FoundCommand FindCommand(const std::vector<CommandInfo>& commands, const std::vector<std::string>& args,
                         FlagSet& global);

// Fails if `given` is more than the words of `arguments`, such as "KEY [VALUE]". The message does not show the
// arguments, because they may be secret.
Exit RefuseSurplusArguments(std::string_view command, std::string_view arguments, size_t given);

}  // namespace kvd::ctl
