#include "local_member.h"

#include <algorithm>
#include <filesystem>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "base/file_system.h"
#include "server/config/own_place.h"
#include "server/membership/peers_file.h"

namespace kvd::ctl {

std::string FindClusterFile() {
  return base::PosixFileSystem().Exists(server::kUsualClusterFile).value_or(false) ? server::kUsualClusterFile
                                                                                   : "";
}

absl::StatusOr<std::vector<std::string>> ServiceEnvironment(const std::string& cluster_file) {
  const absl::StatusOr<std::string> service = base::ReadFile(
      base::PosixFileSystem(), std::filesystem::path(cluster_file).replace_filename("kvd.env"));
  if (!service.ok()) return service.status();
  std::map<std::string, std::string> variables;
  for (const absl::string_view line : absl::StrSplit(*service, '\n')) {
    auto [key, value] = std::pair<std::string, std::string>(absl::StrSplit(line, absl::MaxSplits('=', 1)));
    absl::StripAsciiWhitespace(&key);
    absl::StripAsciiWhitespace(&value);
    const bool is_quoted =
        value.size() >= 2 && (value[0] == '"' || value[0] == '\'') && value.back() == value[0];
    variables[key] = is_quoted ? value.substr(1, value.size() - 2) : value;
  }
  std::vector<std::string> environment;
  environment.reserve(variables.size());
  for (const auto& [key, value] : variables) environment.emplace_back(key).append("=").append(value);
  return environment;
}

absl::StatusOr<server::Config> LocalMember(const std::string& cluster_file,
                                           const std::map<std::string, std::string>& overrides) {
  std::vector<std::string> environment =
      ServiceEnvironment(cluster_file).value_or(std::vector<std::string>());
  const auto set = [&environment](const std::string& name, const std::string& value) {
    const std::string prefix = name + "=";
    std::erase_if(environment,
                  [&prefix](const std::string& variable) { return variable.starts_with(prefix); });
    environment.push_back(prefix + value);
  };
  set("ETCD_CLUSTER_FILE", cluster_file);
  for (const auto& [name, value] : overrides) set(name, value);
  server::ParseResult parsed = server::ParseCommandLine({}, environment);
  if (!parsed.problems.empty()) return absl::InvalidArgumentError(parsed.problems.front().message);
  return std::move(parsed.config);
}

std::vector<server::Member> TodaysMembers(const server::Config& member) {
  base::FileSystem& fs = base::PosixFileSystem();
  if (member.data_dir.empty() ||
      fs.Exists(server::MemberPath(member.data_dir, server::file_name::kRemoved)).value_or(false))
    return {};
  std::vector<server::Member> members = server::ReadPeers(fs, member.MemberDir());
  if (server::AddressesOfVoters(members).empty()) members.clear();
  return members;
}

std::vector<std::string> VoterEndpoints(const std::vector<server::Member>& today,
                                        const server::ClusterFile& file) {
  std::vector<std::string> endpoints;
  const server::ClusterFile::Members voters = server::AddressesOfVoters(today);
  for (const auto& [name, at] : voters.empty() ? file.members : voters) {
    // A member that has not run since a restore has no client URL yet.
    const auto member = std::ranges::find(today, name, &server::Member::name);
    const bool has_url = member != today.end() && !member->client_urls.empty();
    endpoints.push_back(has_url ? member->client_urls.front() : at.ClientUrl());
  }
  return endpoints;
}

}  // namespace kvd::ctl
