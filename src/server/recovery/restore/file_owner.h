// Keeps the owner of a data directory when root runs a tool on it. The member runs as that owner, and could
// not use files that belong to root.
//
// Thread-safety: functions of their arguments; they use the machine's file system.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "absl/status/status.h"

namespace kvd::server {

struct FileOwner {
  uid_t user = 0;
  gid_t group = 0;
};

// The owner of `path`, or of the nearest existing directory above it. Nothing if that is root or the user of
// this process.
std::optional<FileOwner> OtherOwnerOf(const std::string& path);

// Gives `path` and everything below it to `owner`, as far as it belongs to the user of this process. Follows
// no symbolic link below `path`, and skips files with several names. Only logs a warning if the process may
// not change owners. Errors: kInternal.
absl::Status GiveTo(const FileOwner& owner, const std::string& path);

}  // namespace kvd::server
