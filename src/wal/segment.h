// A segment file of the log: its name, and a reader for its records.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "wal/record.h"

namespace kvd::wal {

struct SegmentName {
  uint64_t sequence = 0;
  Index first_index = 0;  // the lowest index of an entry that it may hold

  std::string ToString() const;
  // False if `name` is not the name of a segment.
  static bool Parse(std::string_view name, SegmentName* out);
};

// The segments in a directory, sorted by sequence number. Errors: kNotFound if the directory does not exist.
absl::StatusOr<std::vector<SegmentName>> ListSegments(base::FileSystem& fs, const std::string& dir);

// Whether a write to the segment started at `offset` or later (RecordEncoder::AppendWriteStart). REQUIRES:
// `offset` is a multiple of kFrameAlignment. Errors: those of reading the file.
absl::StatusOr<bool> HasWriteStart(base::FileSystem& fs, const std::string& path, uint64_t offset);

// Whether the segment has data just before `offset`, and no frame at `offset`.
// Fails if the file cannot be read.
absl::StatusOr<bool> DataEndsAt(base::FileSystem& fs, const std::string& path, uint64_t offset);

// Whether zeros reach from `offset` to the end of its sector, and `offset` is not the start of a 4 KiB block.
// Fails if the file cannot be read.
absl::StatusOr<bool> HasZerosWithinBlock(base::FileSystem& fs, const std::string& path, uint64_t offset);

// Reads the records of a segment and checks them. Thread-compatible.
class SegmentReader {
 public:
  enum class Step {
    kRecord,
    kEnd,     // the end of the file, or a length field of 0
    kDamage,  // see damage()
  };
  struct Damage {
    std::string reason;
    // Whether it looks like a torn write by etcd's rule: the record goes beyond the end of the file, or one
    // of its 512-byte sectors has only zeros.
    bool looks_torn = false;
    // Whether the record goes beyond the end of the file.
    bool cut_off = false;
  };

  // `crc` is the checksum of all records in earlier segments; 0 if this is the first segment that is read.
  static absl::StatusOr<std::unique_ptr<SegmentReader>> Open(base::FileSystem& fs, const std::string& path,
                                                             uint32_t crc);
  static absl::StatusOr<std::unique_ptr<SegmentReader>> Open(std::unique_ptr<base::File> file, uint32_t crc);

  // Before Next. The `crc` of Open is then that of the records before `offset`.
  void SkipTo(uint64_t offset) { end_offset_ = std::min(offset, size_); }
  // Reads the next record. Its data is valid until the next call. Errors: those of reading the file.
  absl::StatusOr<Step> Next(Record* record);
  // Treats the last record as damage, because its content is invalid although its checksum is right.
  void Reject(std::string reason);

  // The end of the last valid record.
  uint64_t end_offset() const { return end_offset_; }
  uint32_t crc() const { return crc_; }
  const Damage& damage() const { return damage_; }

 private:
  SegmentReader(std::unique_ptr<base::File> file, uint64_t size, uint32_t crc)
      : file_(std::move(file)), size_(size), crc_(crc) {}

  // Reads `n` bytes at `offset`. REQUIRES: they are within the file.
  absl::StatusOr<std::string_view> Bytes(uint64_t offset, uint64_t n);
  Step Damaged(std::string reason, bool looks_torn);

  const std::unique_ptr<base::File> file_;
  const uint64_t size_;
  uint32_t crc_;
  uint32_t crc_before_ = 0;  // without the last record
  uint64_t end_offset_ = 0;
  uint64_t end_offset_before_ = 0;
  std::string window_;
  uint64_t window_offset_ = 0;
  Damage damage_;
};

}  // namespace kvd::wal
