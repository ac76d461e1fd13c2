#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/spelling.h"
#include "base/strings.h"
#include "server/config/config.h"
#include "server/config/flag.h"
#include "server/config/ignored_settings.h"
#include "server/config/input_text.h"
#include "server/config/protection.h"
#include "server/config/variables.h"
#include "server/membership/member_files.h"

namespace kvd::server {
namespace config_internal {
namespace {

constexpr char kCommandLine[] = "command line";

ParseResult Print(std::string out) {
  ParseResult result;
  result.action = ParseResult::Action::kExit;
  result.out = std::move(out);
  return result;
}

// Goes on after a problem, so that it finds all of them.
class Parser {
 public:
  Parser(const std::vector<std::string>& args, const std::vector<std::string>& env,
         const HostAccess& host_access)
      : args_(args), variables_(env, host_access), host_access_(host_access), draft_(NewDraft()) {}

  enum class Protection { kCheck, kLeaveToCaller };
  ParseResult Run(Protection protection);

 private:
  void ReadArguments();
  void ReadArgument();
  void SetFromArgument(const Flag& flag, const std::string& given);
  void RefuseUnknown(const std::string& name, bool has_value);
  void RefuseWord(const std::string& word);
  // For a command line that cannot be parsed: exit code 2, as in etcd.
  void Misused(std::string message) {
    misused_ = true;
    draft_.Refuse(std::move(message));
  }
  bool IsOn(std::string_view name) const;
  // False if there are no settings to go on with.
  bool ReadSettings();
  bool ReadFile(const std::string& path, const std::string& source);
  void DropDefaults(bool from_file);
  std::string Refusal(size_t warnings, size_t problems) const;

  const std::vector<std::string>& args_;
  size_t next_ = 0;  // in args_
  const Variables variables_;
  const HostAccess& host_access_;
  Draft draft_;
  std::set<std::string> by_argument_;  // names of flags, as written
  bool misused_ = false;
  ParseResult result_;
};

void Parser::SetFromArgument(const Flag& flag, const std::string& given) {
  if (flag.status == FlagStatus::kUnsupported) {
    return Misused(base::StrCat("flag \"-", flag.name, "\" is no longer supported; ", flag.help));
  }
  const std::string value = CleanValue(flag, given, Blanks::kKeepInText, kCommandLine, host_access_, draft_);
  NoteSurprises(flag, value, kCommandLine, draft_);
  if (const absl::Status status = SetFlag(flag, value, draft_); !status.ok()) {
    Misused(base::StrCat(IsBoolean(flag) ? "invalid boolean value " : "invalid value ", Shown(flag, value),
                         IsBoolean(flag) ? " for -" : " for flag -", flag.name, ": ", status.message()));
  }
  NoteGiven(flag, kCommandLine, draft_);
  by_argument_.emplace(flag.name);
  result_.arguments.push_back(base::StrCat("--", flag.name, "=", WithoutPasswords(flag, value)));
}

void Parser::RefuseUnknown(const std::string& name, bool has_value) {
  const std::string closest = base::ClosestName(name, FlagNames());
  // The rest may be a password that lacks its "=".
  const std::string word = name.substr(0, name.find(' '));
  Misused(base::StrCat("flag provided but not defined: -", word,
                       word != name ? " ...; a flag and its value need \"=\" or two arguments" : "",
                       closest.empty() ? "" : base::StrCat("; did you mean --", closest, "?")));
  if (!has_value && next_ < args_.size() && !args_[next_].starts_with('-')) ++next_;
}

void Parser::RefuseWord(const std::string& word) {
  std::string hint;
  if (word.ends_with('\r')) {
    hint = "; save the script with Unix line ends";
  } else if (bool ignored = false; ParseBool(word, &ignored)) {
    hint = "; a boolean flag takes its value after \"=\"";
  } else if (const std::string closest = base::ClosestName(word.substr(0, word.find('=')), FlagNames());
             !closest.empty()) {
    hint = base::StrCat("; did you mean --", closest, "?");
  }
  draft_.Refuse(base::StrCat(Quoted(word), " is not a valid flag", hint));
}

void Parser::ReadArgument() {
  const std::string& argument = args_[next_++];
  const size_t dashes = std::min(argument.find_first_not_of('-'), argument.size());
  if (dashes == 0 || argument == "-") return RefuseWord(argument);
  if (dashes > 2 || argument.size() == dashes || argument[dashes] == '=') {
    return Misused(base::StrCat("bad flag syntax: ", argument));
  }
  const size_t equal = argument.find('=');
  const bool has_value = equal != std::string::npos;
  const std::string name(WithoutBlanks(argument.substr(dashes, has_value ? equal - dashes : equal)));
  const Flag* flag = FindFlag(name == "h" ? "help" : name);
  if (flag == nullptr) return RefuseUnknown(name, has_value);
  if (has_value && flag->name != "help") return SetFromArgument(*flag, argument.substr(equal + 1));
  if (IsBoolean(*flag)) return SetFromArgument(*flag, "true");
  if (next_ == args_.size()) return Misused(base::StrCat("flag needs an argument: -", name));
  SetFromArgument(*flag, args_[next_++]);
}

void Parser::ReadArguments() {
  while (next_ < args_.size() && args_[next_] != "--" && !IsOn("help")) ReadArgument();
  if (next_ + 1 < args_.size() && !IsOn("help")) {
    draft_.Refuse(base::StrCat(Quoted(args_[next_ + 1]), " is not a valid flag"));
  }
}

bool Parser::IsOn(std::string_view name) const {
  bool on = false;
  return ParseBool(GetFlag(*FindFlag(name), draft_), &on) && on;
}

bool Parser::ReadFile(const std::string& path, const std::string& source) {
  std::vector<Problem> problems = std::move(draft_.problems);
  draft_ = NewDraft();
  draft_.problems = std::move(problems);
  draft_.sources["config-file"] = source;
  const absl::StatusOr<std::string> text = host_access_.read_file(path);
  if (!text.ok()) {
    draft_.Refuse(base::StrCat("--config-file: ", text.status().message()));
    return false;
  }
  if (const absl::Status read = ReadConfigText(path, *text, draft_); !read.ok()) {
    draft_.Refuse(base::StrCat("--config-file ", path, ": ", read.message()));
    return false;
  }
  result_.infos.push_back(
      {"loaded server configuration, other configuration command line flags and environment "
       "variables will be ignored if provided",
       {{"path", path}}});
  return true;
}

// Some settings end the defaults of others. etcd has other rules for its file than for its flags.
void Parser::DropDefaults(bool from_file) {
  Config& config = draft_.config;
  const bool other_bootstrap = config.ShouldDiscover() || !config.discovery_srv.empty() ||
                               (!from_file && !config.discovery_srv_name.empty());
  const bool default_cluster = from_file ? config.initial_cluster == NewDraft().config.initial_cluster
                                         : !draft_.sources.contains("initial-cluster");
  if (other_bootstrap && default_cluster) config.initial_cluster.clear();
  if (!from_file && draft_.sources.contains("listen-client-urls") &&
      !draft_.sources.contains("advertise-client-urls")) {
    config.advertise_client_urls.clear();
  }
}

bool Parser::ReadSettings() {
  const Flag& config_file = *FindFlag("config-file");
  std::string path = GetFlag(config_file, draft_);
  const std::string source = path.empty() ? variables_.NameFor(config_file) : kCommandLine;
  if (path.empty()) path = variables_.CleanValueOf(config_file, draft_);
  std::map<std::string, std::string> arguments;
  for (const std::string& name : by_argument_) arguments[name] = GetFlag(*FindFlag(name), draft_);
  if (path.empty()) {
    draft_.sources.erase("config-file");
    variables_.ReadInto(draft_, by_argument_, result_.infos);
  } else if (!ReadFile(path, source)) {
    return false;
  }
  ApplyClusterFile(draft_);
  DropDefaults(!path.empty());
  if (!path.empty()) CheckHiddenByFile(arguments, variables_, host_access_, draft_);
  draft_.config.s3_access = S3AccessFrom([this](const char* variable) { return variables_.Value(variable); });
  return true;
}

// The first `warnings` may explain the first `problems`: a misspelled key leaves a setting at its default.
std::string Parser::Refusal(size_t warnings, size_t problems) const {
  std::string text = misused_ ? "Usage: kvd [flags]; kvd --help lists them.\n" : "";
  for (size_t i = 0; i < warnings; ++i)
    base::StrAppend(&text, "kvd: warning: ", result_.warnings[i].ToString(), "\n");
  for (size_t i = 0; i < problems; ++i) base::StrAppend(&text, "kvd: ", result_.problems[i].message, "\n");
  return text;
}

ParseResult Parser::Run(Protection protection) {
  ReadArguments();
  if (draft_.problems.empty() && IsOn("help")) return Print(HelpText());
  if (draft_.problems.empty() && IsOn("version")) return Print(VersionText());
  const bool only_check = IsOn("check-config");
  const bool has_settings = ReadSettings();
  const size_t warnings_of_reading = draft_.warnings.size();
  const size_t problems_of_reading = draft_.problems.size();
  if (has_settings) {
    Finish(draft_, host_access_);
    CheckUnknownNames(variables_, draft_);
    for (Problem& problem : FindProblems(draft_.config)) draft_.problems.push_back(std::move(problem));
    ReportWithoutEffect(draft_);
    if (only_check) result_.settings = EffectiveSettings(draft_);
  }
  result_.config = std::move(draft_.config);
  result_.sources = std::move(draft_.sources);
  result_.warnings = std::move(draft_.warnings);
  result_.problems = std::move(draft_.problems);
  if (has_settings && protection == Protection::kCheck)
    CheckProtection(result_, host_access_.exists && host_access_.exists(result_.config.MemberDir()));
  for (Problem& problem : result_.problems) problem.message = WithoutUrlPasswords(std::move(problem.message));
  if (only_check) {
    result_.action = ParseResult::Action::kCheck;
    result_.err = "--check-config starts no member; only the program kvd takes it\n";
  } else if (!result_.problems.empty()) {
    result_.action = ParseResult::Action::kExit;
    result_.exit_code = misused_ ? 2 : 1;
    // A value that cannot be read may be the cause of the later problems.
    result_.err =
        Refusal(warnings_of_reading, problems_of_reading > 0 ? problems_of_reading : result_.problems.size());
  }
  return std::move(result_);
}

}  // namespace
}  // namespace config_internal

std::string Notice::ToString() const {
  std::string details;
  for (const auto& [name, value] : fields) {
    const std::string quoted = Quoted(value);
    const bool is_plain = quoted.size() == value.size() + 2 && WithoutBlanks(value) == value;
    base::StrAppend(&details, details.empty() ? "" : ", ", name, ": ", is_plain ? value : quoted);
  }
  return details.empty() ? message : base::StrCat(message, " (", details, ")");
}

ParseResult ParseCommandLine(const std::vector<std::string>& args, const std::vector<std::string>& env,
                             const HostAccess& host_access) {
  return config_internal::Parser(args, env, host_access).Run(config_internal::Parser::Protection::kCheck);
}

ParseResult ParseFlagsUnchecked(const std::vector<std::string>& args, const HostAccess& host_access) {
  return config_internal::Parser(args, {}, host_access)
      .Run(config_internal::Parser::Protection::kLeaveToCaller);
}

}  // namespace kvd::server
