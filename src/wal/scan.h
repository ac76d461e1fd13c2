// Reads a log directory, and decides whether damage at the end is a torn write or corruption (see wal/wal.h).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "wal/segment.h"
#include "wal/wal.h"

namespace kvd::wal {

struct Scan {
  Contents contents;
  bool metadata_found = false;
  std::vector<SegmentName> segments;  // all in the directory, also those that were not read
  // The last segment in the directory, if it is empty and so not part of the log. Then it is not in
  // `segments`.
  std::optional<SegmentName> empty_segment;
  // Where the last of `segments` ends. Appending continues there.
  uint64_t end_offset = 0;
  // Up to where the last of `segments` is known to be on disk; 0 if that is not known.
  uint64_t synced_offset = 0;
  uint32_t crc = 0;      // of all records
  Index last_index = 0;  // the highest of the last entry and of all markers
};

// Reads the log after the marker `from`. If `from` is null, reads the whole log but returns no entries.
// Changes nothing: `contents.repair` says what the caller must cut off. Errors: as Wal::Open.
absl::StatusOr<Scan> ScanLog(base::FileSystem& fs, const std::string& dir, const SnapshotMarker* from,
                             const ReadLimit& limit = {});

}  // namespace kvd::wal
