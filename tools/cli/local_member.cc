#include "local_member.h"

#include <filesystem>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "base/file_system.h"
#include "server/config/cluster_file.h"

namespace kvd::ctl {

std::string FindClusterFile() {
  return base::PosixFileSystem().Exists(server::kUsualClusterFile).value_or(false) ? server::kUsualClusterFile
                                                                                   : "";
}

absl::StatusOr<server::Config> LocalMember(const std::string& cluster_file, const std::string& name) {
  const std::string service =
      base::ReadFile(base::PosixFileSystem(), std::filesystem::path(cluster_file).replace_filename("kvd.env"))
          .value_or("");
  std::map<std::string, std::string> variables;
  for (const absl::string_view line : absl::StrSplit(service, '\n')) {
    auto [key, value] = std::pair<std::string, std::string>(absl::StrSplit(line, absl::MaxSplits('=', 1)));
    absl::StripAsciiWhitespace(&key);
    absl::StripAsciiWhitespace(&value);
    const bool is_quoted =
        value.size() >= 2 && (value[0] == '"' || value[0] == '\'') && value.back() == value[0];
    variables[key] = is_quoted ? value.substr(1, value.size() - 2) : value;
  }
  variables["ETCD_CLUSTER_FILE"] = cluster_file;
  if (!name.empty()) variables["ETCD_NAME"] = name;
  std::vector<std::string> environment;
  environment.reserve(variables.size());
  for (const auto& [key, value] : variables) environment.emplace_back(key).append("=").append(value);
  server::ParseResult parsed = server::ParseCommandLine({}, environment);
  if (!parsed.problems.empty()) return absl::InvalidArgumentError(parsed.problems.front().message);
  return std::move(parsed.config);
}

}  // namespace kvd::ctl
