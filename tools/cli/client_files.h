// The certificate files of a client, and the flags with which kube-apiserver uses them.
//
// Thread-safety: functions of their arguments; they block. Errors: those of the issuer and of the file system.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "command_output.h"
#include "net/tls/issuer.h"

namespace kvd::ctl {

// Takes paths with their texts. All new files are ready, with the owners of the old ones, before the first one is replaced.
absl::Status ReplaceFiles(const std::vector<std::pair<std::string, std::string>>& files);

// Absolute paths. An empty one is not known.
struct ClientFiles {
  std::string ca, certificate, key;
};

// Writes or replaces kvd-NAME-ca.pem, kvd-NAME.pem and kvd-NAME.key, and creates the directory if it is missing.
absl::StatusOr<ClientFiles> IssueClientFiles(net::Issuer ca, const std::string& name, absl::Duration lifetime,
                                             const std::string& directory);

// One flag in each line.
std::string ApiServerFlags(const std::vector<std::string>& endpoints, const ClientFiles& files);
// The same for -w json.
std::vector<Node> ClientFields(const std::vector<std::string>& endpoints, const ClientFiles& files);

}  // namespace kvd::ctl
