#include "command_line.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_split.h"
#include "base/strings.h"

namespace kvd::ctl {
namespace {

std::vector<std::string> WordsOf(const CommandInfo& command) {
  return absl::StrSplit(command.name, ' ');
}

// The candidates whose word number `depth` is `word`. If there are none, those whose word begins with it, if
// it is the same for all of them.
std::vector<size_t> Narrow(const std::vector<CommandInfo>& commands, const std::vector<size_t>& candidates,
                           size_t depth, const std::string& word) {
  const auto word_of = [&](size_t candidate) -> std::string {
    const std::vector<std::string> words = WordsOf(commands[candidate]);
    return depth < words.size() ? words[depth] : "";
  };
  std::vector<size_t> exact, by_prefix;
  for (size_t candidate : candidates) {
    if (word_of(candidate) == word) exact.push_back(candidate);
    if (word_of(candidate).starts_with(word)) by_prefix.push_back(candidate);
  }
  if (!exact.empty() || by_prefix.empty()) return exact;
  const bool one_word = std::all_of(by_prefix.begin(), by_prefix.end(), [&](size_t candidate) {
    return word_of(candidate) == word_of(by_prefix.front());
  });
  return one_word ? by_prefix : std::vector<size_t>();
}

// Whether `arg` is a flag that may take the next word, and that only a command could know.
bool IsForeignFlag(const std::string& arg, FlagSet& global) {
  if (!arg.starts_with("-") || arg.find('=') != std::string::npos) return false;
  const std::vector<std::string> names = global.Names();
  const bool known =
      std::any_of(names.begin(), names.end(), [&arg](const std::string& name) { return arg == "--" + name; });
  // -wjson has its value. The word after -user may be a password, and must not be shown as a command.
  const bool has_value = !arg.starts_with("--") && global.TakesNextWord(arg.substr(0, 2));
  return !known && !has_value && arg != "--help" && arg != "-h" && arg != "-";
}

}  // namespace

FoundCommand FindCommand(const std::vector<CommandInfo>& commands, const std::vector<std::string>& args,
                         FlagSet& global) {
  FoundCommand found;
  for (size_t i = 0; i < commands.size(); ++i) found.candidates.push_back(i);
  bool value_follows = false, flags_ended = false, foreign_flag = false;
  for (const std::string& arg : args) {
    flags_ended = flags_ended || arg == "--";
    const bool word = !value_follows && !flags_ended && !arg.starts_with("-");
    const bool after_foreign_flag = std::exchange(foreign_flag, !value_follows && IsForeignFlag(arg, global));
    value_follows = !value_follows && !flags_ended && global.TakesNextWord(arg);
    if (!word || found.is_command || !found.unknown.empty()) {
      found.rest.push_back(arg);
      continue;
    }
    if (found.depth == 0 && arg == "help") continue;
    std::vector<size_t> narrowed = Narrow(commands, found.candidates, found.depth, arg);
    if (narrowed.empty() && after_foreign_flag) {
      found.rest.push_back(arg);
      found.guessed_value = true;
      continue;
    }
    if (narrowed.empty()) {
      found.unknown = arg;
      continue;
    }
    found.candidates = std::move(narrowed);
    base::StrAppend(&found.words, found.depth == 0 ? "" : " ",
                    WordsOf(commands[found.candidates[0]])[found.depth]);
    ++found.depth;
    found.is_command =
        found.candidates.size() == 1 && WordsOf(commands[found.candidates[0]]).size() == found.depth;
  }
  return found;
}

Exit RefuseSurplusArguments(std::string_view command, std::string_view arguments, size_t given) {
  const std::vector<std::string> taken = absl::StrSplit(base::ToAbsl(arguments), ' ', absl::SkipEmpty());
  if (given <= taken.size()) return Success();
  const std::string rule =
      taken.empty() ? "only flags. Leave the other words out"
                    : base::StrCat(arguments, ". Quote an argument that has blanks, or leave the rest out");
  return Fail(kExitBadArgs, base::StrCat("too many arguments: ", command, " takes ", rule));
}

}  // namespace kvd::ctl
