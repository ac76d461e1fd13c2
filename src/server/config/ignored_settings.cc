#include "server/config/ignored_settings.h"

#include <filesystem>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "base/spelling.h"
#include "base/strings.h"
#include "server/config/input_text.h"
#include "server/membership/member_files.h"

namespace kvd::server::config_internal {
namespace {

// Other programs have variables with the prefix ETCD_ too, such as ETCD_CLIENT_CERT_PATH, so a name must be very close.
constexpr size_t kLettersPerMistakeInVariable = 10;

Draft Finished(Draft draft, const HostAccess& host_access) {
  Finish(draft, host_access);
  return draft;
}

// The value that would count, in one spelling: "d", "d/" and "./d" are the same directory.
std::string ResultOf(const Flag& flag, const Draft& draft, const HostAccess& host_access) {
  std::string value = GetFlag(flag, Finished(draft, host_access));
  if (Resolve(flag).name == "log-outputs" && value == "default") return "stderr";
  if (value.empty() || !IsPath(Resolve(flag))) return value;
  std::filesystem::path path = ".";
  for (const std::filesystem::path& part : std::filesystem::path(value)) {
    if (!part.empty() && part != ".") path /= part;
  }
  return path;
}

bool WouldChange(const Flag& flag, const std::string& value, const Draft& draft,
                 const HostAccess& host_access) {
  if (Resolve(flag).status != FlagStatus::kActive) return false;
  Draft changed = draft;
  return !SetFlag(flag, value, changed).ok() ||
         ResultOf(flag, changed, host_access) != ResultOf(flag, draft, host_access);
}

// Packages and images set variables by themselves, so a hidden one is a fault only if the file has nothing in its place.
bool IsMissed(const Flag& flag, const std::string& value, const Draft& draft, const HostAccess& host_access) {
  if (!IsAtDefault(flag, draft)) return false;
  const auto exists = [&](const std::string& path) { return host_access.exists && host_access.exists(path); };
  if (flag.name == "cluster-file") return !value.starts_with('-') || exists(value.substr(1));
  if (flag.name == "data-dir")
    return exists(MemberPath(value)) && !exists(Finished(draft, host_access).config.MemberDir());
  return IsProtective(flag);
}

void RefuseHidden(const std::string& given, const Flag& flag, Draft& draft) {
  const std::string_view name =
      std::holds_alternative<GateField>(flag.target) ? "feature-gates" : Resolve(flag).name;
  draft.Refuse(base::StrCat(given, " would have no effect beside --config-file; put ", KeyInFile(name),
                            " into the file with that value, or remove ", given));
}

void CheckUnknownVariable(const std::string& name, std::string_view value, Draft& draft) {
  if (value.empty()) return;
  const std::string_view word = std::string_view(name).substr(name.find('_') + 1);
  for (const Flag& flag : FlagTable()) {
    if (!IsProtective(flag) || !IsMisspelled(word, flag.name, kLettersPerMistakeInVariable) ||
        !IsAtDefault(flag, draft))
      continue;
    // A value that is the default loses nothing, as in ETCD_AUTOTLS=false.
    if (Draft changed = draft; SetFlag(flag, value, changed).ok() && IsAtDefault(flag, changed)) continue;
    return draft.Refuse(base::StrCat(name, " is unknown, so --", Resolve(flag).name,
                                     " would not be set; correct or remove the variable"));
  }
}

}  // namespace

bool IsProtective(const Flag& flag) {
  const FlagGroup group = Resolve(flag).group;
  return group == FlagGroup::kSecurity || group == FlagGroup::kBackup;
}

bool IsAtDefault(const Flag& flag, const Draft& draft) {
  return GetFlag(flag, draft) == GetFlag(flag, NewDraft());
}

bool IsMisspelled(std::string_view word, std::string_view name, size_t letters_per_mistake) {
  const auto letters = [](std::string_view text) {
    std::string lower = absl::AsciiStrToLower(base::ToAbsl(text));
    std::erase_if(lower, [](char c) { return !absl::ascii_isalnum(static_cast<unsigned char>(c)); });
    return lower;
  };
  const std::string known = letters(name);
  return base::EditDistance(letters(word), known) <= known.size() / letters_per_mistake;
}

void CheckHiddenByFile(const std::map<std::string, std::string>& arguments, const Variables& variables,
                       const HostAccess& host_access, Draft& draft) {
  std::string ignored;
  for (const Flag& flag : FlagTable()) {
    if (flag.group == FlagGroup::kMisc) continue;
    const auto argument = arguments.find(std::string(flag.name));
    if (argument != arguments.end() && WouldChange(flag, argument->second, draft, host_access))
      RefuseHidden(base::StrCat("--", flag.name), flag, draft);
    const std::string name = variables.NameFor(flag);
    const std::string value(WithoutBlanks(variables.Value(name)));
    if (name.empty() || !WouldChange(flag, value, draft, host_access)) continue;
    if (IsMissed(flag, value, draft, host_access)) {
      RefuseHidden(name, flag, draft);
    } else {
      base::StrAppend(&ignored, ignored.empty() ? "" : " ", name);
    }
  }
  if (ignored.empty()) return;
  draft.warnings.push_back(
      {"variables have no effect beside --config-file; put them into the file", {{"settings", ignored}}});
}

void CheckUnknownNames(const Variables& variables, Draft& draft) {
  const bool is_archive_plain =
      !draft.config.backup_to.empty() && draft.config.backup_encryption_key_file.empty();
  for (const Notice& warning : draft.warnings) {
    for (const auto& [field, name] : warning.fields) {
      if (field != "key" && field != "environment-variable") continue;
      if (is_archive_plain && absl::StrContains(absl::AsciiStrToLower(name), "encrypt")) {
        draft.Refuse(base::StrCat(name, " is unknown, so the archive would not be encrypted; set ",
                                  "backup-encryption-key-file, or remove ", name));
      } else if (field != "key") {
        CheckUnknownVariable(name, WithoutBlanks(variables.Value(name)), draft);
      }
    }
  }
}

}  // namespace kvd::server::config_internal
