// What kvd makes of the settings of an etcd. Uses kvd's own parser, and does not look at the files that they name.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace kvd::ctl {

struct SettingsFindings {
  std::vector<std::string> notes;     // what is not the same for kvd
  std::vector<std::string> problems;  // why kvd would not start
};

// `content`: that of the file `path`. Errors: kInvalidArgument if it is not a configuration file of etcd.
absl::StatusOr<SettingsFindings> CheckEtcdSettings(const std::string& path, const std::string& content);

// `variables`: the page /debug/vars of a running etcd, which has its command line. The page lacks the environment, so this
// finds only flags that would protect nothing, and flags beside --config-file.
SettingsFindings CheckEtcdCommandLine(const std::string& variables);

}  // namespace kvd::ctl
