// An archive in a bucket of an object store that has the API of Amazon S3:
//
//   s3://BUCKET/PREFIX?endpoint=http://HOST:PORT&region=REGION
//
// docs/archive.md#object-stores has all parameters, the environment variables and the sources of credentials.
//
// Thread-safety: that of Target. Errors of the target: those of S3Client (s3_client.h).
#pragma once

#include <memory>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/archive/target.h"
#include "server/config/config.h"

namespace kvd::server::archive {

inline constexpr std::string_view kS3Scheme = "s3://";

// Makes no request. `fs` has the files with credentials, and must outlive the target. Errors:
// kInvalidArgument for a wrong URL or setting, and without a source of credentials.
absl::StatusOr<std::unique_ptr<Target>> MakeS3Target(std::string_view url, const S3Access& access,
                                                     base::FileSystem& fs);

}  // namespace kvd::server::archive
