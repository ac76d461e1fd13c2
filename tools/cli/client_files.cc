#include "client_files.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/str_join.h"
#include "base/file_system.h"
#include "base/output_path.h"
#include "base/strings.h"

namespace kvd::ctl {

// Whoever reads the old files must be able to read the new ones at all times, and a new key does not fit the old
// certificate.
absl::Status ReplaceFiles(const std::vector<std::pair<std::string, std::string>>& files) {
  base::FileSystem& fs = base::PosixFileSystem();
  std::vector<std::string> targets;
  absl::Status status;
  for (const auto& [path, text] : files) {
    const absl::StatusOr<std::string> target = base::FileToReplace(path);
    status.Update(target.status());
    if (!status.ok()) break;
    targets.push_back(*target);
    const std::string next = *target + ".next";
    status = base::WriteFileAtomically(fs, next, text);
    if (status.ok()) status = base::CopyOwnerAndMode(*target, next);
  }
  for (const std::string& target : targets) {
    if (status.ok()) status = fs.Rename(target + ".next", target);
    if (status.ok()) status = fs.SyncDir(std::filesystem::absolute(target).parent_path());
    if (!status.ok()) fs.Remove(target + ".next").IgnoreError();
  }
  return status;
}

absl::StatusOr<ClientFiles> IssueClientFiles(net::Issuer ca, const std::string& name, absl::Duration lifetime,
                                             const std::string& directory) {
  ca.common_name = name;
  ca.lifetime = absl::ToChronoSeconds(lifetime);
  const absl::StatusOr<net::PemKeyPair> pair = ca.Issue();
  if (!pair.ok()) return pair.status();
  const absl::StatusOr<std::string> cas = ca.Cas();
  if (!cas.ok()) return cas.status();
  std::error_code ignored;
  const std::string stem =
      std::filesystem::absolute(base::JoinPath(directory, "kvd-" + name), ignored).lexically_normal();
  const ClientFiles files{.ca = stem + "-ca.pem", .certificate = stem + ".pem", .key = stem + ".key"};
  // The certificate of the client NAME-ca and the CA file of the client NAME have the same name.
  const bool ends_in_ca = name.ends_with("-ca");
  for (const std::string& other :
       {stem + "-ca.key", ends_in_ca ? stem.substr(0, stem.size() - 3) + ".key" : ""}) {
    if (!std::filesystem::exists(other, ignored)) continue;
    return absl::AlreadyExistsError(base::StrCat("the files of ", name,
                                                 " would replace a file of the client whose key is ", other,
                                                 ". Choose another directory with --output"));
  }
  absl::Status written = base::PosixFileSystem().CreateDirs(directory);
  if (written.ok())
    written = ReplaceFiles({{files.ca, *cas}, {files.key, pair->key}, {files.certificate, pair->chain}});
  if (!written.ok()) return written;
  return files;
}

std::string ApiServerFlags(const std::vector<std::string>& endpoints, const ClientFiles& files) {
  std::string flags = base::StrCat("--etcd-servers=", absl::StrJoin(endpoints, ","), "\n");
  if (!files.ca.empty()) base::StrAppend(&flags, "--etcd-cafile=", files.ca, "\n");
  if (!files.certificate.empty()) base::StrAppend(&flags, "--etcd-certfile=", files.certificate, "\n");
  if (!files.key.empty()) base::StrAppend(&flags, "--etcd-keyfile=", files.key, "\n");
  return flags;
}

std::vector<Node> ClientFields(const std::vector<std::string>& endpoints, const ClientFiles& files) {
  return {TextsNode("endpoints", endpoints), TextOrNull("caFile", files.ca),
          TextOrNull("certFile", files.certificate), TextOrNull("keyFile", files.key)};
}

}  // namespace kvd::ctl
