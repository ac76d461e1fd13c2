#include "migrate/etcd_starts.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "base/strings.h"
#include "server/config/input_text.h"
#include "server/config/yaml_tree.h"

namespace kvd::ctl {
namespace {

using server::YamlNode;
using ShellWords = std::vector<std::string>;

bool Has(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

// Where the quote at `open` is closed; npos if it is not.
size_t ClosingQuote(std::string_view line, size_t open) {
  for (size_t i = open + 1; i < line.size(); ++i) {
    if (line[i] == line[open]) return i;
    if (line[i] == '\\' && line[open] == '"') ++i;
  }
  return std::string_view::npos;
}

// Appends what the quote, escape or substitution at `at` stands for. Returns its last position.
size_t AppendWordPart(std::string_view line, size_t at, std::string& word) {
  const char first = line[at];
  if (const size_t close = first == '"' || first == '\'' ? ClosingQuote(line, at) : std::string_view::npos;
      close != std::string_view::npos) {
    for (size_t i = at + 1; i < close; ++i) {
      if (first == '"' && line[i] == '\\' && (line[i + 1] == '"' || line[i + 1] == '\\')) ++i;
      word.push_back(line[i]);
    }
    return close;
  }
  for (const auto& [open, close] : {std::pair("$(", ')'), std::pair("{{", '}'), std::pair("`", '`')}) {
    if (!line.substr(at).starts_with(open)) continue;
    const size_t end = std::min(line.find(close, at + 1), line.size() - 1);
    word.append(line.substr(at, end + 1 - at));
    return end;
  }
  if (first == '\\' && at + 1 < line.size()) ++at;
  word.push_back(line[at]);
  return at;
}

// The commands of a line. A redirection ends a command.
std::vector<ShellWords> SplitCommands(std::string_view line) {
  std::vector<ShellWords> commands(1);
  bool in_word = false;
  for (size_t i = 0; i < line.size() && (in_word || line[i] != '#'); ++i) {
    if (std::string_view(";&|<>").find(line[i]) != std::string_view::npos) {
      if (in_word && line[i] == '>' && commands.back().back().size() == 1) commands.back().pop_back();  // 2>
      commands.emplace_back();
      in_word = false;
    } else if (line[i] == ' ' || line[i] == '\t') {
      in_word = false;
    } else {
      if (!std::exchange(in_word, true)) commands.back().emplace_back();
      i = AppendWordPart(line, i, commands.back().back());
    }
  }
  std::erase(commands, ShellWords());
  return commands;
}

// Without comments, and joined where a backslash continues them.
std::vector<std::string> LogicalLines(std::string_view text, bool is_unit) {
  std::vector<std::string> lines;
  bool continues = false;
  for (const absl::string_view piece : absl::StrSplit(base::ToAbsl(text), '\n')) {
    const std::string_view content = server::WithoutBlanks(base::FromAbsl(piece));
    if (content.starts_with('#') || content.starts_with(';')) continue;
    if (!continues) lines.emplace_back();
    lines.back().append(continues ? base::FromAbsl(absl::StripTrailingAsciiWhitespace(piece)) : content);
    continues = lines.back().ends_with('\\');
    if (continues) lines.back().replace(lines.back().size() - 1, 1, is_unit ? " " : "");
  }
  return lines;
}

// NAME=value with the prefix of etcd or kvd.
bool IsAssignment(std::string_view word) {
  const size_t equal = word.find('=');
  if (equal == std::string_view::npos || !(word.starts_with("ETCD_") || word.starts_with("KVD_")))
    return false;
  return !Has(server::WithoutBlanks(word.substr(0, equal)), " ");
}

// Also an image: registry/etcd:tag.
bool NamesProgram(std::string_view word) {
  if (Has(word, "=")) return false;
  word = word.substr(word.rfind('/') + 1);
  word = word.substr(0, word.find_first_of(":@"));
  return word == "etcd" || word == "kvd";
}

// Whether a word is a flag that most starts of etcd have.
bool IsUsualFlag(std::string_view word) {
  constexpr std::string_view kStarts[] = {"name",       "data-dir", "listen-",
                                          "advertise-", "initial-", "config-file"};
  const std::string_view name = word.substr(std::min(word.find_first_not_of('-'), word.size()));
  return name != word && std::any_of(std::begin(kStarts), std::end(kStarts),
                                     [name](std::string_view start) { return name.starts_with(start); });
}

// The position of etcd in a command; nothing if the command does not start a member.
std::optional<size_t> FindProgram(const ShellWords& words) {
  const auto is_prefix = [](const std::string& word) { return word == "exec" || Has(word, "="); };
  for (size_t i = words.size(); i-- > 0;) {
    const auto at = words.begin() + static_cast<ptrdiff_t>(i);
    const bool is_value =
        i > 0 && words[i - 1].starts_with("--") && words[i - 1] != "--" && !Has(words[i - 1], "=");
    if (!NamesProgram(*at) || (is_value && !Has(*at, ":"))) continue;
    if (at + 1 != words.end() && (at[1] == "gateway" || at[1] == "grpc-proxy" || at[1] == "--version")) break;
    if (std::all_of(words.begin(), at, is_prefix)) return i;
    if (at + 1 != words.end() && at[1].starts_with('-') && std::any_of(at, words.end(), IsUsualFlag))
      return i;
  }
  return std::nullopt;
}

class StartFinder {
 public:
  explicit StartFinder(EtcdStarts& found) : found_(found) {}

  void ReadText(std::string_view text);
  // One container of a manifest.
  void ReadContainer(const YamlNode& container);
  // Adds the variables to each command. Without a command, the variables and the single flags make a start.
  void Finish();

  void AddVariable(std::string_view name, const std::string& value);

 private:
  bool IsFilledInLater(std::string_view value) const;
  void AddArguments(const ShellWords& words, size_t first, EtcdStart& start) const;
  void ReadLine(std::string_view line);
  bool ReadVariableLine(std::string_view line);
  void ReadCommand(const ShellWords& words);
  void ReadEnvironment(const YamlNode& environment);

  EtcdStarts& found_;
  bool is_unit_ = false;
  bool has_unexported_ = false;
  EtcdStart shared_;  // all variables, and the flags that follow no program
  std::vector<EtcdStart> commands_;
};

bool StartFinder::IsFilledInLater(std::string_view value) const {
  return Has(value, "$") || Has(value, "`") || Has(value, "{{") || (is_unit_ && Has(value, "%"));
}

void StartFinder::AddVariable(std::string_view name, const std::string& value) {
  if (!name.starts_with("ETCD_") && !name.starts_with("KVD_")) return;
  if (value.starts_with("--")) {  // ETCD_OPTS and the like
    for (const ShellWords& words : SplitCommands(value)) AddArguments(words, 0, shared_);
  } else if (IsFilledInLater(value)) {
    shared_.unknown.emplace_back(name);
  } else {
    shared_.variables[std::string(name)] = value;
  }
}

void StartFinder::AddArguments(const ShellWords& words, size_t first, EtcdStart& start) const {
  for (size_t i = first; i < words.size(); ++i) {
    const std::string& word = words[i];
    const bool value_is_later = word.starts_with('-') && !Has(word, "=") && i + 1 < words.size() &&
                                !words[i + 1].starts_with('-') && IsFilledInLater(words[i + 1]);
    if (value_is_later || IsFilledInLater(word)) {
      start.unknown.push_back(word.substr(0, word.find('=')));
    } else {
      start.args.push_back(word);
    }
    if (value_is_later) ++i;
  }
}

void StartFinder::ReadCommand(const ShellWords& words) {
  for (size_t i = 1; i < words.size(); ++i) {
    const bool is_script = words[i - 1] == "-c" || words[i - 1] == "-ec" || words[i - 1] == "-exc";
    if (is_script) return ReadText(words[i]);
  }
  if (words[0].starts_with("--") || (words[0] == "-" && words.size() > 1 && words[1].starts_with("--"))) {
    return AddArguments(words, words[0] == "-" ? 1 : 0, shared_);
  }
  const std::optional<size_t> program = FindProgram(words);
  for (size_t i = 0; i < program.value_or(words.size()); ++i) {
    const std::string& word = words[i];
    if (IsAssignment(word)) AddVariable(word.substr(0, word.find('=')), word.substr(word.find('=') + 1));
    if (word.starts_with("--env-file") || word == "source" || word == ".") shared_.is_whole = false;
  }
  if (program) AddArguments(words, *program + 1, commands_.emplace_back());
}

// A line with one variable. Its value may have blanks without quotes, as systemd and Docker allow.
bool StartFinder::ReadVariableLine(std::string_view line) {
  const bool is_exported = line.starts_with("export ");
  if (is_exported) line = server::WithoutBlanks(line.substr(line.find(' ')));
  if (!IsAssignment(line)) return false;
  const std::string_view name = server::WithoutBlanks(line.substr(0, line.find('=')));
  const std::string_view value = server::WithoutBlanks(line.substr(line.find('=') + 1));
  const std::vector<ShellWords> commands = SplitCommands(line);
  const ShellWords& words = commands.front();
  const bool has_more_words =
      words.size() > 1 && line.substr(name.size()).starts_with('=') && !words[0].ends_with('=');
  const bool is_command = (has_more_words && FindProgram(words)) || Has(line, "; ") || Has(line, "&&");
  if (is_command || std::any_of(words.begin() + 1, words.end(), IsAssignment)) return false;
  has_unexported_ = has_unexported_ || !is_exported;
  const size_t comment = std::min(value.find(" #"), value.find("\t#"));
  if (!value.starts_with('"') && !value.starts_with('\'')) {
    if (comment != std::string_view::npos) {
      found_.remarks.push_back(
          base::StrCat(name, " has a comment, which systemd and Docker take for a part of the value"));
    }
    AddVariable(name, std::string(server::WithoutBlanks(value.substr(0, comment))));
  } else if (ClosingQuote(value, 0) == std::string_view::npos) {
    shared_.unknown.emplace_back(name);  // it goes on in the next line
  } else {
    AddVariable(name, SplitCommands(value).front().front());
  }
  return true;
}

void StartFinder::ReadLine(std::string_view line) {
  if (is_unit_) {
    const size_t equal = line.find('=');
    const std::string_view key = server::WithoutBlanks(line.substr(0, equal));
    if (key == "EnvironmentFile") shared_.is_whole = false;
    if (equal == std::string_view::npos || (key != "ExecStart" && key != "Environment")) return;
    line.remove_prefix(equal + 1);
    if (line.starts_with("-/")) line.remove_prefix(1);
  } else if (ReadVariableLine(line)) {
    return;
  }
  for (const ShellWords& words : SplitCommands(line)) ReadCommand(words);
}

void StartFinder::ReadText(std::string_view text) {
  const bool is_unit = Has(text, "[Service]") || Has(text, "ExecStart=");
  const bool within_unit = std::exchange(is_unit_, is_unit);
  const size_t commands_before = commands_.size();
  for (const std::string& line : LogicalLines(text, is_unit)) ReadLine(line);
  // A unit without a command overrides a part of another one.
  if (is_unit && commands_.size() == commands_before) shared_.is_whole = false;
  is_unit_ = within_unit;
}

void StartFinder::ReadEnvironment(const YamlNode& environment) {
  for (const auto& [name, entry] : environment.entries) AddVariable(name, entry.value->text);
  for (const YamlNode::Ref& item : environment.items) {
    const std::string& text = item->text;
    if (IsAssignment(text)) AddVariable(text.substr(0, text.find('=')), text.substr(text.find('=') + 1));
    const auto name = item->entries.find("name");
    const auto value = item->entries.find("value");
    if (name == item->entries.end()) continue;
    AddVariable(name->second.value->text, value == item->entries.end() ? "$" : value->second.value->text);
  }
}

void StartFinder::ReadContainer(const YamlNode& container) {
  ShellWords words;
  for (const char* key : {"entrypoint", "command", "args"}) {
    const auto found = container.entries.find(key);
    if (found == container.entries.end()) continue;
    for (const YamlNode::Ref& item : found->second.value->items) words.push_back(item->text);
    std::string line = found->second.value->text;
    std::replace(line.begin(), line.end(), '\n', ' ');
    for (const ShellWords& command : SplitCommands(line))
      words.insert(words.end(), command.begin(), command.end());
  }
  const auto image = container.entries.find("image");
  const bool is_image = image != container.entries.end() && NamesProgram(image->second.value->text);
  if (!words.empty()) ReadCommand(words);
  if (commands_.empty() && !is_image) {
    shared_ = {};
    return;
  }
  for (const auto& [key, entry] : container.entries) {
    if (key == "env" || key == "environment") ReadEnvironment(*entry.value);
    if (key == "envFrom" || key == "env_file") shared_.is_whole = false;
  }
  // The image's own script may add settings.
  if (commands_.empty()) shared_.is_whole = false;
}

void StartFinder::Finish() {
  if (commands_.empty()) {
    if (!shared_.args.empty()) shared_.is_whole = false;
    const bool has_settings = !shared_.args.empty() || !shared_.variables.empty() || !shared_.unknown.empty();
    if (has_settings) found_.starts.push_back(std::move(shared_));
    return;
  }
  for (EtcdStart& start : commands_) {
    // A variable of a script may be meant only for the script.
    start.is_whole = shared_.is_whole && shared_.args.empty() && !has_unexported_;
    start.variables = shared_.variables;
    start.args.insert(start.args.end(), shared_.args.begin(), shared_.args.end());
    start.unknown.insert(start.unknown.end(), shared_.unknown.begin(), shared_.unknown.end());
    found_.starts.push_back(std::move(start));
  }
}

void FindInYaml(const YamlNode& node, EtcdStarts& found) {
  StartFinder finder(found);
  if (node.entries.contains("image") || node.entries.contains("command")) {
    finder.ReadContainer(node);
    return finder.Finish();
  }
  for (const YamlNode::Ref& item : node.items) FindInYaml(*item, found);
  for (const auto& [key, entry] : node.entries) {
    FindInYaml(*entry.value, found);
    if (!Has(key, "=")) finder.AddVariable(key, entry.value->text);  // as in a ConfigMap
  }
  finder.Finish();
}

}  // namespace

EtcdStarts FindEtcdStarts(std::string_view text) {
  EtcdStarts found;
  if (const absl::StatusOr<server::YamlFile> yaml = server::ParseYaml(text); yaml.ok()) {
    for (const YamlNode::Ref& document : yaml->documents) FindInYaml(*document, found);
    if (!found.starts.empty()) return found;
  }
  StartFinder finder(found);
  finder.ReadText(text);
  finder.Finish();
  return found;
}

}  // namespace kvd::ctl
