// Reads a file of variables by the rules of systemd's EnvironmentFile= (systemd.exec(5)). systemd decodes no BOM and no
// UTF-16. This reader does not either, because the tools must find the values that the service gets.
//
// Thread-safety: thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace kvd::ctl {

struct EnvironmentFile {
  // Blocks. Errors: as base::ReadFile; kInvalidArgument if systemd would ignore the whole file.
  static absl::StatusOr<EnvironmentFile> Read(const std::string& path);

  // Each variable as NAME=VALUE.
  std::vector<std::string> Assignments() const;

  std::map<std::string, std::string> variables;
  std::vector<std::string> warnings;  // "PATH:LINE: ...", without the line's text, which may be a secret
};

}  // namespace kvd::ctl
