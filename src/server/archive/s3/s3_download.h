// Reads a file of a bucket in ranges, so that memory is limited and a broken connection repeats only one
// range.
//
// Thread: that of the client. Errors: those of S3Client.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/archive/s3/s3_client.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

// OK only if `sink` has got all bytes of one version of the file. Errors: also those of `sink`.
absl::Status Download(S3Client& client, const std::string& path, WritePiece sink);

// Whether the file exists, has `size` bytes, and ends with `tail`. False also if that cannot be found out.
// REQUIRES: 0 < tail.size() <= size.
bool FileEndsWith(S3Client& client, const std::string& path, uint64_t size, std::string_view tail);

}  // namespace kvd::server::archive
