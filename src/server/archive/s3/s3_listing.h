// Lists of a bucket. A result is the whole list: pages that are cut off, repeat names or go in circles are
// errors.
//
// Thread: that of the client. Errors: those of S3Client.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/archive/s3/s3_client.h"

namespace kvd::server::archive {

// The names of the directories below the archive's prefix, sorted.
absl::StatusOr<std::vector<std::string>> ListDirectories(S3Client& client);
// The names of the files in `directory` that come after `after`, sorted.
absl::StatusOr<std::vector<std::string>> ListFiles(S3Client& client, const std::string& directory,
                                                   const std::string& after);

struct UnfinishedUpload {
  std::string path;  // without the archive's prefix
  std::string id;
};
// The multipart uploads in `directory` that were neither completed nor aborted.
absl::StatusOr<std::vector<UnfinishedUpload>> ListUploads(S3Client& client, const std::string& directory);

}  // namespace kvd::server::archive
