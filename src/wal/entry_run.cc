#include "wal/entry_run.h"

#include <utility>
#include <vector>

#include "base/strings.h"
#include "wal/record.h"
#include "wal/segment.h"

namespace kvd::wal {
namespace {

struct RunBuilder {
  Index first;
  Index last;
  uint64_t max_bytes;
  std::deque<Entry> entries = {};
  uint64_t bytes = 0;

  void DropFrom(Index index) {
    for (; !entries.empty() && entries.back().index >= index; entries.pop_back())
      bytes -= entries.back().data.size();
  }

  bool TakeEntry(std::string_view data) {
    Entry entry;
    if (!DecodeEntryPosition(data, &entry.index, &entry.term)) return false;
    DropFrom(entry.index);
    if (entry.index < first || entry.index > last) return true;
    if (!DecodeEntry(data, &entry)) return false;
    if (!entries.empty() && entries.back().index + 1 != entry.index) DropFrom(0);
    bytes += entry.data.size();
    entries.push_back(std::move(entry));
    for (; bytes > max_bytes; entries.pop_front()) bytes -= entries.front().data.size();
    return true;
  }

  // A received snapshot replaces a log that has another entry at its index.
  bool TakeMarker(std::string_view data) {
    SnapshotMarker marker;
    if (!DecodeSnapshotMarker(data, &marker)) return false;
    if (!entries.empty() && marker.index >= entries.front().index && marker.index <= entries.back().index &&
        entries[marker.index - entries.front().index].term != marker.term) {
      DropFrom(0);
    }
    return true;
  }

  absl::Status Read(base::FileSystem& fs, const std::string& path) {
    const auto reader = SegmentReader::Open(fs, path, 0);
    if (!reader.ok()) return reader.status();
    for (Record record;;) {
      const auto step = (*reader)->Next(&record);
      if (!step.ok() || *step == SegmentReader::Step::kEnd) return step.status();
      if (*step == SegmentReader::Step::kDamage ||
          (record.type == RecordType::kEntry && !TakeEntry(record.data)) ||
          (record.type == RecordType::kSnapshot && !TakeMarker(record.data))) {
        return absl::DataLossError(base::StrCat(path, " is damaged at offset ", (*reader)->end_offset()));
      }
    }
  }
};

}  // namespace

EntryRun ReadEntryRun(base::FileSystem& fs, const std::string& dir, Index first, Index last,
                      uint64_t max_bytes) {
  const absl::StatusOr<std::vector<SegmentName>> segments = ListSegments(fs, dir);
  if (!segments.ok()) return {{}, segments.status()};
  size_t at = segments->empty() ? 0 : segments->size() - 1;
  while (at > 0 && (*segments)[at].first_index > first) --at;
  RunBuilder run{first, last, max_bytes};
  absl::Status read;
  for (; read.ok() && at < segments->size(); ++at)
    read = run.Read(fs, base::JoinPath(dir, (*segments)[at].ToString()));
  return {std::move(run.entries), read};
}

}  // namespace kvd::wal
