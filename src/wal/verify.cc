#include "wal/verify.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "base/strings.h"
#include "wal/synced_mark.h"

namespace kvd::wal {
namespace {

absl::Status SegmentDamage(const std::string& path, uint64_t offset, std::string_view reason) {
  return absl::DataLossError(base::StrCat(path, " is damaged at offset ", offset, ": ", reason));
}

// The checksum does not cover the type of a record.
bool FitsItsType(const Record& record, bool has_metadata) {
  Index index;
  Term term;
  HardState state;
  SnapshotMarker marker;
  switch (record.type) {
    case RecordType::kCrc:
      return true;
    case RecordType::kMetadata:
      return !has_metadata;
    case RecordType::kEntry:
      return has_metadata && DecodeEntryPosition(record.data, &index, &term);
    case RecordType::kState:
      return has_metadata && DecodeHardState(record.data, &state);
    case RecordType::kSnapshot:
      return has_metadata && DecodeSnapshotMarker(record.data, &marker);
  }
  return false;
}

// Reads records until the end of the segment, or until the offset `until`.
absl::StatusOr<std::unique_ptr<SegmentReader>> ReadRecords(const std::string& path, uint64_t until,
                                                           OpenSegment open) {
  absl::StatusOr<std::unique_ptr<base::File>> file = open(path);
  if (!file.ok()) return file.status();
  absl::StatusOr<std::unique_ptr<SegmentReader>> opened = SegmentReader::Open(*std::move(file), 0);
  if (!opened.ok()) return opened;
  SegmentReader& reader = **opened;
  bool has_metadata = false;
  while (reader.end_offset() < until) {
    const uint64_t offset = reader.end_offset();
    Record record;
    const absl::StatusOr<SegmentReader::Step> step = reader.Next(&record);
    if (!step.ok()) return step.status();
    if (*step == SegmentReader::Step::kEnd) break;
    if (*step == SegmentReader::Step::kDamage) return SegmentDamage(path, offset, reader.damage().reason);
    if (!FitsItsType(record, has_metadata)) return SegmentDamage(path, offset, "a record of the wrong type");
    has_metadata = has_metadata || record.type == RecordType::kMetadata;
  }
  return opened;
}

// Zeros look like the end of a segment. The next one begins with the checksum that the real end has.
absl::Status VerifyClosedSegment(const std::string& path, const std::string& next_path, OpenSegment open) {
  const absl::StatusOr<std::unique_ptr<SegmentReader>> whole = ReadRecords(path, UINT64_MAX, open);
  if (!whole.ok()) return whole.status();
  const absl::StatusOr<std::unique_ptr<SegmentReader>> next = ReadRecords(next_path, 1, open);
  // Damage of the next segment is reported for that one.
  if (!next.ok()) return absl::IsDataLoss(next.status()) ? absl::OkStatus() : next.status();
  if ((*whole)->crc() == (*next)->crc()) return absl::OkStatus();
  return SegmentDamage(path, (*whole)->end_offset(), "the next segment does not continue from here");
}

absl::Status VerifyLastSegment(const std::string& path, uint64_t synced, OpenSegment open) {
  const absl::StatusOr<std::unique_ptr<SegmentReader>> reader = ReadRecords(path, synced, open);
  if (!reader.ok() || (*reader)->end_offset() >= synced) return reader.status();
  return SegmentDamage(path, (*reader)->end_offset(), "the log ends before its synced part does");
}

}  // namespace

absl::Status VerifySegment(base::FileSystem& fs, const std::string& dir, const SegmentName& name,
                           OpenSegment open) {
  const absl::StatusOr<std::vector<SegmentName>> segments = ListSegments(fs, dir);
  if (!segments.ok()) return segments.status();
  const auto next = std::find_if(segments->begin(), segments->end(), [&name](const SegmentName& other) {
    return other.sequence > name.sequence;
  });
  const std::string path = base::JoinPath(dir, name.ToString());
  absl::Status verified;
  if (next != segments->end()) {
    verified = VerifyClosedSegment(path, base::JoinPath(dir, next->ToString()), open);
  } else {
    // Before the segment is opened, so that all bytes up to the mark are there.
    const absl::StatusOr<std::optional<SyncedMark>> read = ReadSyncedMark(fs, dir);
    if (!read.ok()) return absl::UnavailableError(read.status().message());
    const SyncedMark mark = read->value_or(SyncedMark());
    if (mark.sequence > name.sequence) {
      // The log has begun a new segment since it was listed.
      verified = ReadRecords(path, UINT64_MAX, open).status();
    } else if (mark.sequence == name.sequence) {
      verified = VerifyLastSegment(path, mark.offset, open);
    }
  }
  return absl::IsNotFound(verified) ? absl::OkStatus() : verified;
}

}  // namespace kvd::wal
