#include "local_member.h"

#include <algorithm>
#include <filesystem>

#include "base/file_system.h"
#include "base/strings.h"
#include "environment_file.h"
#include "server/config/own_place.h"
#include "server/membership/peers_file.h"

namespace kvd::ctl {

std::string FindClusterFile() {
  return base::PosixFileSystem().Exists(server::kUsualClusterFile).value_or(false) ? server::kUsualClusterFile
                                                                                   : "";
}

std::string ServiceFile(const std::string& cluster_file) {
  return std::filesystem::path(cluster_file).replace_filename("kvd.env");
}

absl::StatusOr<server::Config> LocalMember(const std::string& cluster_file,
                                           const std::map<std::string, std::string>& overrides) {
  const std::string path = ServiceFile(cluster_file);
  absl::StatusOr<EnvironmentFile> service = EnvironmentFile::Read(path);
  if (absl::IsNotFound(service.status())) service = EnvironmentFile();
  if (!service.ok()) return absl::FailedPreconditionError(service.status().message());
  service->variables["ETCD_CLUSTER_FILE"] = cluster_file;
  for (const auto& [name, value] : overrides) service->variables[name] = value;
  server::ParseResult parsed = server::ParseCommandLine({}, service->Assignments());
  if (parsed.problems.empty()) return std::move(parsed.config);
  const std::string& problem = parsed.problems.front().message;
  for (const auto& [name, value] : service->variables) {
    if (name != "ETCD_CLUSTER_FILE" && !overrides.contains(name) && problem.find(name) != std::string::npos)
      return absl::FailedPreconditionError(base::StrCat(path, ": ", problem));
  }
  return absl::InvalidArgumentError(problem);
}

server::Config LocalMemberIfAny(const std::string& cluster_file, std::ostream& warnings) {
  absl::StatusOr<server::Config> member = LocalMember(cluster_file);
  if (absl::IsFailedPrecondition(member.status()))
    warnings << "Warning: only the cluster file is used: " << member.status().message() << "\n";
  return std::move(member).value_or(server::Config());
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
