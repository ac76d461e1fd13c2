#include "archive_flags.h"

#include <cstdlib>

#include "base/file_system.h"

namespace kvd::ctl {

server::S3Access S3AccessOfProcess() {
  return server::S3AccessFrom([](const char* variable) {
    const char* value = std::getenv(variable);
    return std::string(value == nullptr ? "" : value);
  });
}

void ArchiveFlags::Define(FlagSet& flags) {
  flags.String("from", &url_, "the archive: the URL that kvd has as --backup-to");
  flags.String("backup-encryption-key-file", &key_file_, "file with the key of an encrypted archive");
}

void ArchiveFlags::UseThatOfMember(const std::string& url, const std::string& key_file) {
  url_ = url;
  if (key_file_.empty()) key_file_ = key_file;
}

absl::StatusOr<std::unique_ptr<server::archive::Target>> ArchiveFlags::Open() const {
  if (url_.empty())
    return absl::InvalidArgumentError("--from must name the archive, as kvd's --backup-to does");
  return server::archive::OpenTarget(url_, base::PosixFileSystem(),
                                     {.s3 = S3AccessOfProcess(), .key_file = key_file_});
}

}  // namespace kvd::ctl
