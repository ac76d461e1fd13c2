// Verifies the checksums of one segment, while the member continues to write the log.
//
// Thread-safety: a function of its arguments; it blocks.
#pragma once

#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "wal/segment.h"

namespace kvd::wal {

using OpenSegment = absl::FunctionRef<absl::StatusOr<std::unique_ptr<base::File>>(const std::string& path)>;

// Reads the segment `name` of the log in `dir`, through `open`. Of the last segment it reads what is known to be synced.
// OK also if the segment has been removed. Errors: kDataLoss for damage, with the path and the offset; those of `open`
// and of reading.
absl::Status VerifySegment(base::FileSystem& fs, const std::string& dir, const SegmentName& name,
                           OpenSegment open);

}  // namespace kvd::wal
