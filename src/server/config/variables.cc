#include "server/config/variables.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "base/spelling.h"
#include "base/strings.h"
#include "server/config/input_text.h"

namespace kvd::server::config_internal {
namespace {

std::string VariableOf(std::string_view prefix, std::string_view flag) {
  return base::StrCat(prefix, absl::StrReplaceAll(absl::AsciiStrToUpper(base::ToAbsl(flag)), {{"-", "_"}}));
}

}  // namespace

Variables::Variables(const std::vector<std::string>& env, const HostAccess& host_access)
    : host_access_(host_access) {
  for (const std::string& entry : env) {
    const size_t equal = entry.find('=');
    if (equal != std::string::npos) values_.emplace(entry.substr(0, equal), entry.substr(equal + 1));
  }
  // Some programs pass each line of a file of variables on as it is.
  for (const auto& [name, value] : std::map(values_)) {
    std::string_view clean = WithoutBlanks(name);
    if (clean.starts_with("export ")) clean = WithoutBlanks(clean.substr(clean.find(' ')));
    if (values_.emplace(clean, value).second) as_written_.emplace(clean, name);
  }
}

std::string Variables::Value(const std::string& name) const {
  const auto found = values_.find(name);
  return found == values_.end() ? "" : found->second;
}

std::string Variables::NameFor(const Flag& flag) const {
  // Only the two variables of the file may differ.
  const bool is_file = flag.name == "config-file";
  for (const std::string_view prefix : {is_file ? "ETCD_" : "KVD_", is_file ? "KVD_" : "ETCD_"}) {
    std::string name = VariableOf(prefix, flag.name);
    const std::string value = Value(name);
    if (!WithoutBlanks(value).empty() || NamesExistingFile(flag, value, host_access_)) return name;
  }
  return "";
}

std::string Variables::CleanValueOf(const Flag& flag, Draft& draft) const {
  const std::string name = NameFor(flag);
  if (name.empty()) return "";
  if (const auto odd = as_written_.find(name); odd != as_written_.end()) {
    draft.warnings.push_back(
        {base::StrCat("the variable ", Quoted(odd->second), " is read as ", name, "; correct its file"), {}});
  }
  return CleanValue(flag, Value(name), Blanks::kRemove, name, host_access_, draft);
}

void Variables::ReadInto(Draft& draft, const std::set<std::string>& arguments,
                         std::vector<Notice>& infos) const {
  for (const Flag& flag : FlagTable()) {
    const std::string name = NameFor(flag);
    if (name.empty() || flag.group == FlagGroup::kMisc) continue;
    const std::string of_etcd = VariableOf("ETCD_", flag.name);
    const auto odd = as_written_.find(name);
    if (odd != as_written_.end() && arguments.contains(std::string(flag.name))) {
      // etcd does not know a variable of this name, and starts.
      draft.warnings.push_back(
          {base::StrCat("the variable ", Quoted(odd->second), " is ignored beside --", flag.name), {}});
    } else if (!WithoutBlanks(Value(of_etcd)).empty() &&
               WithoutBlanks(Value(of_etcd)) != WithoutBlanks(Value(name))) {
      draft.Refuse(base::StrCat("environment variables ", of_etcd, " and ", name, " differ; set only one"));
    } else if (arguments.contains(std::string(flag.name))) {
      draft.Refuse(base::StrCat("conflicting environment variable \"", name,
                                "\" is shadowed by corresponding command-line flag --", flag.name,
                                " (either unset environment variable or disable flag)"));
    } else if (flag.status == FlagStatus::kUnsupported) {
      draft.warnings.push_back({base::StrCat(name, " is ignored; ", flag.help), {}});
    } else if (flag.group != FlagGroup::kHistory || !IsOverruled(flag, name, draft)) {
      const std::string value = CleanValueOf(flag, draft);
      NoteSurprises(flag, value, name, draft);
      if (const absl::Status set = SetFlag(flag, value, draft); !set.ok()) {
        draft.Refuse(base::StrCat("invalid value ", Shown(flag, value), " for ", name, ": ", set.message()));
      }
      NoteGiven(flag, name, draft);
      infos.push_back({"recognized and used environment variable", {{"variable-name", name}}});
    }
  }
  ReportUnknown(draft);
}

void Variables::ReportUnknown(Draft& draft) const {
  std::set<std::string> known = {"ETCD_CONFIG_FILE", "KVD_CONFIG_FILE", "ETCD_UNSUPPORTED_ARCH",
                                 "ETCD_VERIFY"};
  for (const Flag& flag : FlagTable()) {
    if (flag.group == FlagGroup::kMisc) continue;
    known.insert({VariableOf("ETCD_", flag.name), VariableOf("KVD_", flag.name)});
  }
  for (const auto& entry : values_) {
    const std::string& name = entry.first;
    const std::string upper = VariableOf("", name);
    if (known.contains(name) || !(upper.starts_with("ETCD_") || upper.starts_with("KVD_"))) continue;
    Notice notice{"unrecognized environment variable", {{"environment-variable", name}}};
    const size_t prefix = upper.find('_') + 1;
    const std::string closest =
        VariableOf(upper.substr(0, prefix), base::ClosestName(upper.substr(prefix), FlagNames()));
    if (known.contains(closest))
      notice.fields.emplace_back("hint", base::StrCat("did you mean ", closest, "?"));
    draft.warnings.push_back(std::move(notice));
  }
}

}  // namespace kvd::server::config_internal
