// The configuration file. etcd converts its YAML to JSON, and decodes that with Go's encoding/json. So keys match in
// any letter case, they are applied in sorted order, and null leaves a setting as it is.
#include <algorithm>
#include <cmath>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "base/spelling.h"
#include "base/strings.h"
#include "server/config/flag.h"
#include "server/config/ignored_settings.h"
#include "server/config/yaml_tree.h"

namespace kvd::server::config_internal {
namespace {

using NodeKind = YamlNode::Kind;

// The keys of a nested map with the names of their flags. "": the key has no effect.
using Section = std::map<std::string, std::string>;

const std::map<std::string, Section>& Sections() {
  static const auto* const sections = new std::map<std::string, Section>{
      {"client-transport-security",
       {{"cert-file", "cert-file"},
        {"key-file", "key-file"},
        {"client-cert-file", "client-cert-file"},
        {"client-key-file", "client-key-file"},
        {"client-cert-auth", "client-cert-auth"},
        {"trusted-ca-file", "trusted-ca-file"},
        {"ca-file", "trusted-ca-file"},
        {"auto-tls", "auto-tls"},
        {"crl-file", "client-crl-file"},
        {"allowed-hostname", "client-cert-allowed-hostname"},
        {"allowed-cn", "client-cert-allowed-cn"},
        {"skip-client-san-verification", ""}}},
      {"peer-transport-security",
       {{"cert-file", "peer-cert-file"},
        {"key-file", "peer-key-file"},
        {"client-cert-file", "peer-client-cert-file"},
        {"client-key-file", "peer-client-key-file"},
        {"client-cert-auth", "peer-client-cert-auth"},
        {"trusted-ca-file", "peer-trusted-ca-file"},
        {"ca-file", "peer-trusted-ca-file"},
        {"auto-tls", "peer-auto-tls"},
        {"crl-file", "peer-crl-file"},
        {"allowed-cn", "peer-cert-allowed-cn"},
        {"allowed-hostname", "peer-cert-allowed-hostname"},
        {"skip-client-san-verification", "peer-skip-client-san-verification"}}},
      {"socket-options", {{"reuse-port", "socket-reuse-port"}, {"reuse-address", "socket-reuse-address"}}},
      {"discovery-config", {{"token", "discovery-token"}}},
      {"discovery-config.client",
       {{"endpoints", "discovery-endpoints"},
        {"request-timeout", "discovery-request-timeout"},
        {"dial-timeout", "discovery-dial-timeout"},
        {"keepalive-time", "discovery-keepalive-time"},
        {"keepalive-timeout", "discovery-keepalive-timeout"},
        {"max-request-bytes", ""},
        {"max-recv-bytes", ""}}},
      {"discovery-config.client.secure",
       {{"cert", "discovery-cert"},
        {"key", "discovery-key"},
        {"cacert", "discovery-cacert"},
        {"server-name", ""},
        {"insecure-transport", "discovery-insecure-transport"},
        {"insecure-skip-tls-verify", "discovery-insecure-skip-tls-verify"}}},
      {"discovery-config.client.auth",
       {{"username", "discovery-user"}, {"password", "discovery-password"}, {"token", ""}}},
      // etcd has no key for a revocation list, but decodes these fields of its own structure.
      {"clienttlsinfo", {{"crlfile", "client-crl-file"}}},
      {"peertlsinfo", {{"crlfile", "peer-crl-file"}}},
  };
  return *sections;
}

// Where etcd's file has the setting of this flag: "peer-transport-security.cert-file". Empty: at the top.
std::string NestedKeyOf(std::string_view flag) {
  for (const auto& [path, section] : Sections()) {
    for (const auto& [key, name] : section) {
      if (name == flag && key != "ca-file") return base::StrCat(path, ".", key);
    }
  }
  return "";
}

std::string JoinKeys(const std::string& path, const std::string& key) {
  return path.empty() ? key : base::StrCat(path, ".", key);
}

// The flag of a key in lower case; null if there is none. `path` is empty at the top.
const Flag* FlagOfKey(const std::string& path, const std::string& key) {
  if (!path.empty()) {
    const Section& section = Sections().at(path);
    const auto found = section.find(key);
    if (found != section.end()) return FindFlag(found->second);
    // Many guides write peer-client-cert-auth into the section for peers.
    const bool is_flag = std::ranges::count(section, key, &Section::value_type::second) > 0;
    return is_flag ? FindFlag(key) : nullptr;
  }
  const Flag* flag = FindFlag(key);
  const bool usable =
      flag != nullptr && flag->group != FlagGroup::kMisc && flag->status != FlagStatus::kUnsupported;
  return usable ? flag : nullptr;
}

// Empty if no key is close.
std::string HintForKey(const std::string& path, const std::string& key, const YamlNode& value) {
  std::vector<std::string> keys = path.empty() ? FlagNames() : std::vector<std::string>();
  for (const auto& [name, section] : Sections()) {
    const size_t dot = name.rfind('.');
    if (name.substr(0, dot == std::string::npos ? 0 : dot) == path) keys.push_back(name.substr(dot + 1));
    if (name != path) continue;
    for (const auto& entry : section) keys.push_back(entry.first);
  }
  std::erase_if(keys, [&](const std::string& known) { return path.empty() && known == key; });
  if (const std::string closest = base::ClosestName(key, keys); !closest.empty()) {
    const std::string nested = path.empty() ? NestedKeyOf(closest) : "";
    return base::StrCat("did you mean ", nested.empty() ? closest : nested, "?");
  }
  if (const Flag* flag = path.empty() ? nullptr : FlagOfKey("", key); flag != nullptr) {
    const std::string nested = NestedKeyOf(flag->name);
    return nested.empty() ? "it belongs at the top level; remove its indentation"
                          : base::StrCat("did you mean ", nested, "?");
  }
  return HasSettingKeys(value) ? "the settings below it belong at the top level" : "";
}

std::string BooleanOf(const std::string& word) {
  for (const char* yes : {"y", "Y", "yes", "Yes", "YES", "on", "On", "ON"}) {
    if (word == yes) return "true";
  }
  for (const char* no : {"n", "N", "no", "No", "NO", "off", "Off", "OFF"}) {
    if (word == no) return "false";
  }
  return word;
}

// Whether a value can turn something on.
bool IsSet(const YamlNode& value) {
  if (value.kind != NodeKind::kScalar) return !value.items.empty() || !value.entries.empty();
  bool on = true;
  ParseBool(BooleanOf(value.text), &on);
  return on && !value.text.empty();
}

bool IsSectionOfTls(std::string_view path) {
  return path.ends_with("-transport-security") || path.ends_with("tlsinfo");
}

// Whether a key, wherever it stands, is likely to mean a setting that protects.
bool SoundsProtective(const std::string& key) {
  const auto sounds_like = [&key](std::string_view name) {
    constexpr size_t kLettersPerMistake = 6;
    return IsMisspelled(key, name, kLettersPerMistake);
  };
  for (const auto& [path, section] : Sections()) {
    if (!IsSectionOfTls(path)) continue;
    if (sounds_like(path) || std::ranges::any_of(section, sounds_like, &Section::value_type::first))
      return true;
  }
  return sounds_like("cluster-file") || std::ranges::any_of(FlagTable(), [&](const Flag& flag) {
           return IsProtective(flag) && sounds_like(flag.name);
         });
}

// A map with an anchor may only hold values for aliases.
bool AsksForProtection(const std::string& key, const YamlNode& value) {
  if (value.kind != NodeKind::kMap) return IsSet(value) && !value.has_anchor && SoundsProtective(key);
  if (value.has_anchor && !SoundsProtective(key)) return false;
  return std::ranges::any_of(
      value.entries, [](const auto& entry) { return AsksForProtection(entry.first, *entry.second.value); });
}

// A whole number as a flag takes it: 1_000 and 1e+03 become 1000. Other words stay.
std::string NumberOf(const std::string& word) {
  if (word.empty() || word.front() == '_') return word;
  std::string bare = absl::StrReplaceAll(word, {{"_", ""}});
  if (int64_t integer = 0; ParseInteger(bare, &integer).ok()) return bare;
  double real = 0;
  const bool is_real = bare.find_first_of(".eE") != std::string::npos &&
                       bare.find_first_not_of("0123456789+-.eE") == std::string::npos &&
                       absl::SimpleAtod(bare, &real) && std::isfinite(real);
  return is_real && real == std::floor(real) ? absl::StrFormat("%.0f", real) : word;
}

class FileReader {
 public:
  FileReader(std::string_view file, Draft& draft) : file_(file), draft_(draft) {}

  void Read(const YamlNode& root);

 private:
  struct Item {
    std::string key;  // with its sections, as written
    std::string source;
    const Flag* flag = nullptr;
    const YamlNode* value = nullptr;
    bool of_etcd = true;  // etcd 3.7 reads this key
  };

  void Collect(const std::string& path, const YamlNode& map);
  void NoteUnknown(const std::string& path, const std::string& key, const YamlNode::Entry& entry);
  void Apply(const Item& item);
  absl::Status SetList(const Item& item);
  absl::Status SetScalar(const Item& item);
  std::string WithUnit(const Item& item, std::string value);
  std::string SourceOf(const YamlNode::Entry& entry) const { return base::StrCat(file_, ":", entry.line); }

  const std::string_view file_;
  Draft& draft_;
  std::vector<Item> items_;
};

void FileReader::NoteUnknown(const std::string& path, const std::string& key, const YamlNode::Entry& entry) {
  const std::string lower = absl::AsciiStrToLower(key);
  Notice notice{"unknown key in the configuration file is ignored",
                {{"key", JoinKeys(path, key)}, {"source", SourceOf(entry)}}};
  const bool is_known = !path.empty() && Sections().at(path).contains(lower);
  const bool protects = AsksForProtection(key, *entry.value) ||
                        (IsSectionOfTls(path) && IsSet(*entry.value) && FindFlag(lower) == nullptr) ||
                        (lower.starts_with("backup") && !entry.value->has_anchor);
  if (!is_known && protects) {
    const std::string hint = HintForKey(path, lower, *entry.value);
    return draft_.Refuse(base::StrCat(SourceOf(entry), ": ", JoinKeys(path, key),
                                      " is unknown, and would protect nothing; correct or remove it",
                                      hint.empty() ? "" : base::StrCat(" (", hint, ")")));
  }
  if (is_known) {
    notice.message = "this key of the configuration file has no effect";
  } else if (std::string hint = HintForKey(path, lower, *entry.value); !hint.empty()) {
    // Such a key only holds values for aliases.
    if (entry.value->has_anchor && !hint.ends_with('?')) return;
    notice.fields.emplace_back("hint", std::move(hint));
  } else if (entry.value->has_anchor) {
    return;
  }
  draft_.warnings.push_back(std::move(notice));
}

void FileReader::Collect(const std::string& path, const YamlNode& map) {
  for (const auto& [key, entry] : map.entries) {
    const std::string lower = absl::AsciiStrToLower(key);
    const std::string full = JoinKeys(path, lower);
    const YamlNode& value = *entry.value;
    if (Sections().contains(full)) {
      if (value.kind == NodeKind::kMap) {
        Collect(full, value);
      } else if (value.kind != NodeKind::kNull) {
        draft_.Refuse(base::StrCat(SourceOf(entry), ": invalid ", full, ": a map of settings is expected"));
      }
    } else if (const Flag* flag = FlagOfKey(path, lower); flag == nullptr) {
      NoteUnknown(path, key, entry);
    } else if (value.kind != NodeKind::kNull) {
      const bool is_old = flag->group == FlagGroup::kHistory || lower == "ca-file";
      const bool of_etcd =
          !is_old && (path.empty() ? NestedKeyOf(flag->name).empty() : Sections().at(path).contains(lower));
      items_.push_back({JoinKeys(path, key), SourceOf(entry), flag, &value, of_etcd});
    }
  }
}

absl::Status FileReader::SetList(const Item& item) {
  std::vector<std::string> values;
  for (const YamlNode::Ref& value : item.value->items) {
    if (value->kind != NodeKind::kScalar) return Invalid("a list of strings is expected");
    values.push_back(value->text);
  }
  const FlagTarget& target = Resolve(*item.flag).target;
  if (std::holds_alternative<UrlsField>(target))
    return SetFlag(*item.flag, absl::StrJoin(values, ","), draft_);
  const auto* list = std::get_if<ListField>(&target);
  if (list == nullptr) return Invalid("a list is not expected");
  // A common name may contain commas.
  if (item.flag->name.ends_with("-cn")) {
    (*list)(draft_.config) = std::move(values);
    return absl::OkStatus();
  }
  return SetFlag(*item.flag, absl::StrJoin(values, ","), draft_);
}

// In the file a duration of etcd is a number of nanoseconds, or a text with a unit.
std::string FileReader::WithUnit(const Item& item, std::string value) {
  int64_t nanoseconds = 0;
  if (!ParseInteger(value, &nanoseconds).ok()) return value;
  const bool is_own = item.flag->group == FlagGroup::kBackup && nanoseconds != 0;
  if (is_own && !IsBackupNanoseconds(*item.flag, nanoseconds)) return value;
  if (is_own || (nanoseconds > 0 && Duration(nanoseconds) < std::chrono::milliseconds(1))) {
    draft_.warnings.push_back({"a duration without a unit is read as nanoseconds; write it with a unit",
                               {{"key", item.key}, {"duration", FormatDuration(Duration(nanoseconds))}}});
  }
  return base::StrCat(nanoseconds, "ns");
}

absl::Status FileReader::SetScalar(const Item& item) {
  const Flag& flag = *item.flag;
  std::string value = item.value->text;
  if (item.value->plain && !IsText(flag)) value = IsBoolean(flag) ? BooleanOf(value) : NumberOf(value);
  if (IsDuration(flag)) value = WithUnit(item, std::move(value));
  // etcd's sample file has this value, so it must be accepted.
  if (flag.name == "discovery-fallback" && value == "proxy") {
    draft_.warnings.push_back({"the v2 proxy is not served; going on as with discovery-fallback: exit", {}});
    return absl::OkStatus();
  }
  // Here etcd's file, unlike its flags, has an empty value stand for the default.
  const bool is_empty = value.empty() && (flag.name == "initial-cluster-state" || flag.name == "cors" ||
                                          flag.name == "host-whitelist");
  if (is_empty || (value == "0" && flag.name == "self-signed-cert-validity")) return absl::OkStatus();
  NoteSurprises(flag, value, item.source, draft_);
  const absl::Status status = SetFlag(flag, value, draft_);
  if (status.ok()) return status;
  return Invalid(base::StrCat(status.message(), " (the value is ", Shown(flag, item.value->text), ")"));
}

void FileReader::Apply(const Item& item) {
  const Flag& flag = *item.flag;
  if (!item.of_etcd && IsOverruled(flag, item.source, draft_)) {
    if (!IsProtective(flag) || !IsSet(*item.value) || !IsAtDefault(flag, draft_)) return;
    return draft_.Refuse(base::StrCat(item.source, ": ", item.key, " would protect nothing, because ",
                                      KeyInFile(Resolve(flag).name), " turns it off; remove one of the two"));
  }
  if (const auto earlier = draft_.sources.find(flag.name); item.of_etcd && earlier != draft_.sources.end()) {
    draft_.warnings.push_back(
        {"the configuration file has a key twice, in different letter case; this one counts",
         {{"key", item.key}, {"source", item.source}, {"other", earlier->second}}});
  }
  if (!item.of_etcd && flag.group != FlagGroup::kHistory && item.key.find('.') == std::string::npos) {
    draft_.warnings.push_back(
        {"kvd obeys this key, which etcd ignores at the top level",
         {{"key", item.key}, {"source", item.source}, {"etcd-key", NestedKeyOf(flag.name)}}});
  }
  const absl::Status status = item.value->kind == NodeKind::kList     ? SetList(item)
                              : item.value->kind == NodeKind::kScalar ? SetScalar(item)
                                                                      : Invalid("a map is not expected");
  if (!status.ok()) {
    draft_.Refuse(base::StrCat(item.source, ": invalid value for ", item.key, ": ", status.message()));
  }
  NoteGiven(flag, item.source, draft_);
}

void FileReader::Read(const YamlNode& root) {
  Collect("", root);
  std::stable_partition(items_.begin(), items_.end(), [](const Item& item) { return item.of_etcd; });
  for (const Item& item : items_) Apply(item);
}

}  // namespace

std::string KeyInFile(std::string_view flag) {
  const std::string nested = NestedKeyOf(flag);
  return nested.empty() ? std::string(flag) : nested;
}

absl::Status ReadConfigText(std::string_view file, std::string_view text, Draft& draft) {
  const absl::StatusOr<YamlFile> yaml = ParseYaml(text);
  if (!yaml.ok()) return Invalid(base::StrCat("not YAML: ", yaml.status().message()));
  for (const std::string& remark : yaml->remarks)
    draft.warnings.push_back({base::StrCat(file, ": ", remark), {}});
  if (yaml->rest_line != 0) {
    draft.warnings.push_back(
        {"only the first YAML document of the configuration file counts; the rest is ignored",
         {{"source", base::StrCat(file, ":", yaml->rest_line)}}});
  }
  for (size_t i = 1; i < yaml->documents.size(); ++i) {
    if (!AsksForProtection("", *yaml->documents[i])) continue;
    draft.Refuse(base::StrCat(
        file, ":", yaml->rest_line,
        ": the settings after the first YAML document would protect nothing; remove the line ---"));
    break;
  }
  const YamlNode* root = yaml->documents.empty() ? nullptr : yaml->documents.front().get();
  if (root == nullptr || root->kind == NodeKind::kNull) {
    draft.warnings.push_back({"the configuration file has no settings", {{"path", std::string(file)}}});
  } else if (root->kind == NodeKind::kMap) {
    FileReader(file, draft).Read(*root);
  } else {
    return Invalid("the file must be a map of settings, with lines such as \"name: m1\"");
  }
  return absl::OkStatus();
}

}  // namespace kvd::server::config_internal

namespace kvd::server {

bool HasSettingKeys(const YamlNode& map) {
  return std::any_of(map.entries.begin(), map.entries.end(), [](const auto& entry) {
    const std::string key = absl::AsciiStrToLower(entry.first);
    return config_internal::FlagOfKey("", key) != nullptr || config_internal::Sections().contains(key);
  });
}

}  // namespace kvd::server
