// What flags, variables and keys of the file have in common: where a value comes from, and what is odd about it.
#include <string>

#include "absl/strings/match.h"
#include "base/strings.h"
#include "server/config/flag.h"
#include "server/config/input_text.h"

namespace kvd::server::config_internal {
namespace {

void WarnAboutValue(std::string_view message, const Flag& flag, std::string_view value,
                    const std::string& source, Draft& draft) {
  draft.warnings.push_back({base::StrCat("--", flag.name, ": the value ", Shown(flag, value), " ", message),
                            {{"source", source}}});
}

std::string_view WithoutLineEnd(std::string_view text) {
  while (text.ends_with('\r') || text.ends_with('\n')) text.remove_suffix(1);
  return text;
}

bool IsSecret(const Flag& flag) {
  return absl::StrContains(base::ToAbsl(flag.name), "password") || flag.name == "discovery-user";
}

}  // namespace

std::string WithoutPasswords(const Flag& flag, std::string_view value) {
  if (!IsSecret(flag) || value.empty()) return WithoutUrlPasswords(std::string(value));
  if (flag.name != "discovery-user") return "<hidden>";
  const size_t colon = value.find(':');
  return base::StrCat(value.substr(0, colon), colon == std::string_view::npos ? "" : ":<hidden>");
}

std::string Shown(const Flag& flag, std::string_view value) {
  return Quoted(WithoutPasswords(flag, value));
}

bool IsPath(const Flag& flag) {
  return flag.name.ends_with("-dir") || flag.name.ends_with("-file");
}

// etcd keeps a CR in the name of its data directory. Without the CR the member would start empty.
bool NamesExistingFile(const Flag& flag, std::string_view value, const HostAccess& host_access) {
  if (!host_access.exists || value.empty()) return false;
  if (flag.name == "name") return host_access.exists(base::StrCat(value, ".etcd"));
  return IsPath(flag) && host_access.exists(std::string(value));
}

std::string CleanValue(const Flag& flag, std::string_view value, Blanks blanks, const std::string& source,
                       const HostAccess& host_access, Draft& draft) {
  // Bytes, as for kvctl, which may have set root's password from the same Secret.
  if (flag.name == "join-password") return std::string(value);
  const bool keeps_blanks =
      IsSecret(flag) || (blanks == Blanks::kKeepInText && IsText(flag) && flag.choices.empty());
  const std::string_view clean = keeps_blanks ? WithoutLineEnd(value) : WithoutBlanks(value);
  if (clean == value || NamesExistingFile(flag, value, host_access)) return std::string(value);
  WarnAboutValue(absl::StrContains(base::ToAbsl(value), "\r")
                     ? "is used without its carriage return (CR); save its file with Unix line ends"
                     : "is used without the blanks around it",
                 flag, value, source, draft);
  return std::string(clean);
}

void NoteSurprises(const Flag& flag, std::string_view value, const std::string& source, Draft& draft) {
  if (flag.status == FlagStatus::kIgnored) return;
  const auto warn = [&](std::string_view message) { WarnAboutValue(message, flag, value, source, draft); };
  const bool is_string = std::holds_alternative<StringField>(Resolve(flag).target);
  if (is_string && WithoutBlanks(value) != value && flag.name != "log-rotation-config-json" &&
      flag.name != "initial-cluster") {
    warn("begins or ends with a blank or a line end (CR, LF), which is a part of it");
  }
  if (absl::StrContains(base::ToAbsl(WithoutBlanks(value)), "\r")) {
    warn("contains a carriage return (CR); save its file with Unix line ends");
  }
  for (const std::string_view quote : {"\"", "'", "\u201c", "\u201e", "\u2018"}) {
    if (value.starts_with(quote)) warn("has quotes, which are a part of it");
  }
  if (absl::StrContains(base::ToAbsl(value), " #") || absl::StrContains(base::ToAbsl(value), "\t#")) {
    warn("has a comment (#), which is a part of it");
  }
  if (int64_t number = 0; IsNumber(flag) && value.starts_with('0') &&
                          value.find_first_not_of("01234567") == std::string_view::npos &&
                          ParseInteger(value, &number).ok() && number > 7) {
    warn(base::StrCat("is octal because of its leading zero, as in etcd: ", number));
  }
}

bool IsOverruled(const Flag& flag, const std::string& source, Draft& draft) {
  const auto* gate = std::get_if<GateField>(&flag.target);
  if (gate != nullptr && !draft.gates.contains(gate->gate)) return false;
  const auto other = draft.sources.find(gate != nullptr ? "feature-gates" : Resolve(flag).name);
  if (other == draft.sources.end()) return false;
  draft.warnings.push_back({base::StrCat("--", other->first, " is given under two names; one is ignored"),
                            {{"ignored", source}, {"used", other->second}}});
  return true;
}

void NoteGiven(const Flag& flag, const std::string& source, Draft& draft) {
  const auto* gate = std::get_if<GateField>(&flag.target);
  const std::string today(gate != nullptr ? "feature-gates" : Resolve(flag).name);
  std::string& sources = draft.sources[today];
  // Feature gates add up. Of any other setting, the last value counts.
  const bool adds = today == "feature-gates" && !sources.empty() && !sources.ends_with(source);
  if (adds) {
    base::StrAppend(&sources, ", ", source);
  } else if (today != "feature-gates" || sources.empty()) {
    sources = source;
  }
  if (flag.status == FlagStatus::kIgnored) {
    draft.warnings.push_back({base::StrCat("--", flag.name, " is ignored: ", flag.help), {}});
  } else if (flag.group == FlagGroup::kHistory) {
    const std::string value = gate != nullptr ? base::StrCat("=", gate->gate, "=", GetFlag(flag, draft)) : "";
    draft.warnings.push_back({base::StrCat("--", flag.name, " is an older name; use --", today, value),
                              {},
                              Notice::Kind::kAdvice});
  }
}

}  // namespace kvd::server::config_internal
