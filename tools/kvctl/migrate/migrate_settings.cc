#include "migrate/migrate_settings.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "base/strings.h"
#include "base/user_text.h"
#include "migrate/etcd_starts.h"
#include "server/config/config.h"
#include "server/config/yaml_tree.h"

namespace kvd::ctl {
namespace {

void AddOnce(std::vector<std::string>& lines, std::string line) {
  if (std::find(lines.begin(), lines.end(), line) == lines.end()) lines.push_back(std::move(line));
}

// `read_file` reads the configuration file, if the start names one.
void CheckStart(const EtcdStart& start, const decltype(server::HostAccess::read_file)& read_file,
                SettingsFindings& findings) {
  std::string unreadable;
  server::HostAccess host_access;
  host_access.default_host = [] { return std::string(); };
  host_access.read_file = [&](const std::string& path) {
    absl::StatusOr<std::string> text = read_file(path);
    if (!text.ok()) unreadable = path;
    return text.value_or("{}");
  };
  std::vector<std::string> env;
  env.reserve(start.variables.size());
  for (const auto& [name, value] : start.variables) env.push_back(base::StrCat(name, "=", value));
  const server::ParseResult parsed = server::ParseCommandLine(start.args, env, host_access);

  for (const server::Notice& warning : parsed.warnings) {
    if (warning.kind == server::Notice::Kind::kOther) AddOnce(findings.notes, warning.ToString());
  }
  const bool is_whole = parsed.Given("config-file") || (start.is_whole && start.unknown.empty());
  for (const server::Problem& problem : parsed.problems) {
    if (is_whole || !problem.is_conflict) AddOnce(findings.problems, problem.message);
  }
  const std::string unknown = absl::StrJoin(start.unknown, " ");
  if (!unreadable.empty()) {
    AddOnce(findings.notes,
            base::StrCat("not checked: the configuration file ", unreadable, " cannot be read here"));
    return;
  }
  if (!unknown.empty())
    AddOnce(findings.notes, base::StrCat("not checked, because it is filled in later: ", unknown));
  if (!is_whole)
    AddOnce(findings.notes, "not checked: whether these settings fit those that are given elsewhere");
  if (!parsed.Given("quota-backend-bytes") && !absl::StrContains(unknown, "quota") &&
      !absl::StrContains(unknown, "QUOTA")) {
    AddOnce(findings.notes, "--quota-backend-bytes is not set: etcd's quota is then 2 GiB, kvd has none");
  }
}

}  // namespace

SettingsFindings CheckEtcdSettings(const std::string& path, std::string_view content) {
  SettingsFindings findings;
  const absl::StatusOr<std::string> text = base::DecodeText(content);
  if (!text.ok()) return {{}, {std::string(text.status().message())}};
  EtcdStarts found = FindEtcdStarts(*text);
  if (!found.starts.empty()) {
    findings.notes = std::move(found.remarks);
    if (base::IsWideText(content) || content.starts_with(base::kByteOrderMark)) {
      findings.notes.emplace_back(
          "the file is UTF-16 or has a byte order mark (BOM), which shells and systemd may misread; save it "
          "as plain UTF-8");
    }
    for (const EtcdStart& start : found.starts)
      CheckStart(start, server::SystemHostAccess().read_file, findings);
    return findings;
  }
  const absl::StatusOr<server::YamlFile> yaml = server::ParseYaml(*text);
  if (!yaml.ok() || yaml->documents.empty() || !server::HasSettingKeys(*yaml->documents.front())) {
    const std::string why = yaml.ok() ? "" : base::StrCat("; it is not YAML: ", yaml.status().message());
    return {{}, {base::StrCat("the file has no flag, variable or key of etcd", why)}};
  }
  EtcdStart start;
  start.args = {"--config-file=" + path};
  CheckStart(
      start, [&text](const std::string&) { return *text; }, findings);
  return findings;
}

}  // namespace kvd::ctl
