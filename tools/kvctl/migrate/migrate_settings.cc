#include "migrate/migrate_settings.h"

#include "base/strings.h"
#include "server/config/config.h"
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
  const server::ParseResult parsed = server::ParseCommandLine({"--config-file=" + path}, {}, host_access);

  SettingsFindings findings;
  for (const server::Notice& warning : parsed.warnings) {
    if (warning.kind == server::Notice::Kind::kOther) findings.notes.push_back(warning.ToString());
  }
  if (!parsed.Given("quota-backend-bytes"))
    findings.notes.emplace_back("--quota-backend-bytes is not set: etcd's quota is then 2 GiB, kvd has none");
  for (const server::Problem& problem : parsed.problems) findings.problems.push_back(problem.message);
  return findings;
}

}  // namespace kvd::ctl
