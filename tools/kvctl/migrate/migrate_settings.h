// What kvd makes of the settings of an etcd. Uses kvd's own parser, and does not look at the files that they name.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace kvd::ctl {

struct SettingsFindings {
  std::vector<std::string> notes;     // what is not the same for kvd, and what cannot be checked
  std::vector<std::string> problems;  // why kvd would not start
};

// `content`: that of the file `path`, which is etcd's configuration file or one that FindEtcdStarts reads.
SettingsFindings CheckEtcdSettings(const std::string& path, std::string_view content);

}  // namespace kvd::ctl
