// Reads single files of an archive and checks their content, and writes those that have only a name.
//
// Thread-safety: functions of their arguments. Errors: those of the target; kDataLoss with the path for a
// damaged file. IsUnreadable (target.h) tells errors of one file from those of the target.
#pragma once

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/archive/format.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

// Called from time to time during long work. Its error ends the work.
using Meanwhile = absl::FunctionRef<absl::Status()>;

absl::StatusOr<Segment> ReadSegment(Target& target, const std::string& directory, const SegmentName& name);
absl::StatusOr<RecordedHash> ReadHash(Target& target, const std::string& directory, const HashName& name);
// Passes the bytes of a base to `sink`, and checks the SHA-256 at their end. Errors: also those of `sink`.
absl::Status ReadBase(Target& target, const std::string& directory, const BaseName& name, WritePiece sink);

// Writes a file whose name is all that it says.
absl::Status PutMarker(Target& target, const std::string& directory, const std::string& name);

}  // namespace kvd::server::archive
