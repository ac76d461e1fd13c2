// Writes a file to a bucket: with one request, or in parts so that memory is limited. All parts but the last
// have one size, which Cloudflare R2 requires.
//
// Thread: that of the client. Errors: those of S3Client.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "server/archive/s3/s3_client.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

// The size of the parts for a file of about `file_bytes`: 8 MiB, or more if the file would need too many of
// them.
// Errors: kOutOfRange if the file is too large for S3.
absl::StatusOr<uint64_t> PartBytesFor(uint64_t file_bytes);

// `expected_bytes` is 0 if the size is not known. `next` may use the client. A multipart upload that fails is
// aborted. Errors: also those of `next`.
absl::Status Upload(S3Client& client, const std::string& path, uint64_t expected_bytes, ReadPiece next);

absl::Status AbortUpload(S3Client& client, const std::string& path, const std::string& upload_id,
                         S3Request::Effort effort);

}  // namespace kvd::server::archive
