// A profile in the shared files of Amazon's tools: ~/.aws/credentials and ~/.aws/config.
//
// Thread-safety: functions of their arguments.
// Errors: kInvalidArgument. The text names the file and the line's number, and never its content.
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "server/config/config.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::server::archive {

struct AwsProfile {
  std::string name;
  // By their names in lower case. A setting that is nested below another one is "OUTER.INNER". Those of the
  // profile's section of services are included, such as "s3.endpoint_url".
  std::map<std::string, std::string> settings;
  // For messages: the files, and why one was not read.
  std::string files;

  // Empty if it is not set.
  std::string Get(const std::string& setting) const;
};

// Reads the profile of AWS_PROFILE, or "default". The credentials file takes precedence over the config file.
// A file may be missing. A profile may be missing only if it is "default".
absl::StatusOr<AwsProfile> ReadProfile(base::FileSystem& fs, const S3Access& access);

}  // namespace kvd::server::archive
