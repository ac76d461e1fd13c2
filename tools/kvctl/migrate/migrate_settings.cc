#include "migrate/migrate_settings.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "base/json.h"
#include "base/strings.h"
#include "server/config/config.h"
#include "server/config/protection.h"
#include "server/config/yaml_tree.h"

namespace kvd::ctl {

absl::StatusOr<SettingsFindings> CheckEtcdSettings(const std::string& path, const std::string& content) {
  const absl::StatusOr<server::YamlFile> yaml = server::ParseYaml(content);
  const server::YamlNode* root =
      yaml.ok() && !yaml->documents.empty() ? yaml->documents.front().get() : nullptr;
  // A Compose file may have the key `name` too.
  if (root == nullptr || !server::HasSettingKeys(*root) || root->entries.contains("services")) {
    return absl::InvalidArgumentError(
        base::StrCat(path, " is not a configuration file of etcd",
                     yaml.ok() ? "" : base::StrCat(" (not YAML: ", yaml.status().message(), ")"),
                     "\nFor a unit, a script, a manifest or a file of variables, run `kvd --check-config` "
                     "with etcd's flags "
                     "and variables."));
  }
  server::HostAccess host_access;
  host_access.default_host = [] { return std::string(); };
  host_access.read_file = [&content](const std::string&) { return content; };
  server::ParseResult parsed = server::ParseFlagsUnchecked({"--config-file=" + path}, host_access);
  server::CheckProtection(parsed, /*has_data=*/true);

  SettingsFindings findings;
  for (const server::Notice& warning : parsed.warnings) {
    if (warning.kind == server::Notice::Kind::kOther) findings.notes.push_back(warning.ToString());
  }
  if (!parsed.Given("quota-backend-bytes"))
    findings.notes.emplace_back("--quota-backend-bytes is not set: etcd's quota is then 2 GiB, kvd has none");
  for (const server::Problem& problem : parsed.problems) findings.problems.push_back(problem.message);
  return findings;
}

SettingsFindings CheckEtcdCommandLine(const std::string& variables) {
  std::vector<std::string> words = base::GetStrings(base::ParseJson(variables).value_or(nullptr), "cmdline");
  if (words.empty()) return {};
  words.erase(words.begin());
  std::vector<std::string> flags;
  for (const std::string& word : words) {
    const size_t dashes = word.find_first_not_of('-');
    if (dashes == 1 || dashes == 2) flags.push_back("--" + word.substr(dashes, word.find('=') - dashes));
  }
  SettingsFindings findings;
  if (std::erase(flags, "--config-file") > 0) {
    if (flags.empty()) return findings;
    findings.notes.push_back(
        base::StrCat("etcd ignores ", absl::StrJoin(flags, ", "),
                     " beside --config-file. kvd refuses such a flag unless the file agrees, so remove it"));
    return findings;
  }
  // Otherwise the URLs are in variables, or this is another program with an etcd inside. etcd has no cluster file.
  if (std::ranges::count(flags, "--listen-client-urls") == 0 ||
      std::ranges::count(flags, "--cluster-file") > 0)
    return findings;
  server::HostAccess host_access;
  host_access.default_host = [] { return std::string(); };
  host_access.read_file = [](const std::string& path) { return absl::NotFoundError(path); };
  server::ParseResult parsed = server::ParseFlagsUnchecked(words, host_access);
  parsed.problems.clear();  // a variable may solve these
  server::CheckProtection(parsed, /*has_data=*/true);
  for (const server::Problem& problem : parsed.problems) findings.problems.push_back(problem.message);
  return findings;
}

}  // namespace kvd::ctl
