// The flags that name an archive of kvd. They are those of the server, apart from --from.
//
// Thread-compatible.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "flag_set.h"
#include "server/archive/target.h"

namespace kvd::ctl {

// From the environment variables of AWS.
server::S3Access S3AccessOfProcess();

class ArchiveFlags {
 public:
  void Define(FlagSet& flags);
  const std::string& url() const { return url_; }
  // In the place of --from. A key file that the user has named takes precedence.
  void UseThatOfMember(const std::string& url, const std::string& key_file);
  // Errors: as server::archive::OpenTarget, and kInvalidArgument without --from.
  absl::StatusOr<std::unique_ptr<server::archive::Target>> Open() const;

 private:
  std::string url_;
  std::string key_file_;
};

}  // namespace kvd::ctl
