#include "wal/scan.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "base/strings.h"
#include "wal/synced_mark.h"

namespace kvd::wal {
namespace {

constexpr int32_t kMaxEntryType = 2;  // of raftpb.EntryType

absl::Status Corruption(const std::string& path, uint64_t offset, std::string_view reason) {
  KVD_PROBE("wal/corruption found");
  return absl::DataLossError(base::StrCat("wal: ", path, " is damaged at offset ", offset,
                                          ", where it was known to be on the disk: ", reason,
                                          ". The file is left as it is"));
}

class Scanner {
 public:
  // Starts reading `earlier` segments before the one that should contain the first entry after `from`.
  Scanner(base::FileSystem& fs, const std::string& dir, const SnapshotMarker* from, size_t earlier,
          const ReadLimit& limit)
      : fs_(fs), dir_(dir), from_(from), earlier_(earlier), limit_(limit) {}

  absl::StatusOr<Scan> Run();
  // After Run: whether there was a segment before the one that reading started with.
  bool started_late() const { return started_late_; }

 private:
  // The position in `segments` from which to read.
  absl::StatusOr<size_t> FindStart() const;
  absl::Status ReadSegment(size_t position);
  // Handles one record. False, with the reason, if its content is invalid.
  bool Take(const Record& record, std::string* why_not);
  bool TakeEntry(const Record& record, std::string* why_not);
  void ClearEntries();
  void LeaveOutOldEntries();
  // Drops the markers that an entry of this index, written after them, proves to be invalid.
  void DropMarkersFrom(Index index);
  bool TakeMarker(const Record& record, std::string* why_not);
  bool TakeState(const Record& record, std::string* why_not);
  // Removes the last segment from the list if it is empty. The log then ends in the segment before it.
  absl::Status DropEmptySegment();
  // Decides what the end of the last segment is: intact, a torn write (recorded in Contents::repair), or
  // corruption.
  absl::Status JudgeEnd(const SegmentName& name, SegmentReader::Step step, const SegmentReader& reader);
  // Whether the reader has stopped at zeros that were copied before the member wrote there (wal/wal.h).
  absl::StatusOr<bool> IsGapOfCopy(const SegmentName& name, SegmentReader::Step step,
                                   const SegmentReader& reader) const;
  absl::Status Finish();

  std::string PathOf(const SegmentName& name) const { return base::JoinPath(dir_, name.ToString()); }

  base::FileSystem& fs_;
  const std::string dir_;
  const SnapshotMarker* const from_;
  const size_t earlier_;
  const ReadLimit limit_;
  uint64_t read_bytes_ = 0;  // of entries, since the last LeaveOutOldEntries
  bool started_late_ = false;
  std::optional<SyncedMark> mark_;
  Scan scan_;
  // Of the segment that is being read:
  bool metadata_in_segment_ = false;
  uint64_t last_write_ = 0;  // the offset at which the last write started; 0 if not known
  bool marker_found_ = false;
  std::optional<Term> term_at_from_;  // of the log's entry at from_->index, if there is one
  std::optional<Term> marker_other_term_;
  Index highest_marker_ = 0;  // of contents.snapshots
};

absl::StatusOr<size_t> Scanner::FindStart() const {
  const std::vector<SegmentName>& segments = scan_.segments;
  size_t start = 0;
  if (from_ != nullptr) {
    start = segments.size();
    while (start > 0 && segments[start - 1].first_index > from_->index) --start;
    if (start == 0) {
      return absl::NotFoundError(base::StrCat("wal: ", dir_, " starts at index ", segments[0].first_index,
                                              ", behind the snapshot at ", from_->index));
    }
    --start;
    start -= std::min(start, earlier_);
  }
  for (size_t i = start + 1; i < segments.size(); ++i) {
    if (segments[i].sequence != segments[i - 1].sequence + 1) {
      return absl::FailedPreconditionError(base::StrCat(
          "wal: segments are missing between ", PathOf(segments[i - 1]), " and ", PathOf(segments[i])));
    }
  }
  return start;
}

// After a valid marker the log never continues at or before the marker's index. If it does, the member
// stopped after writing the marker of a received snapshot and before writing the hard state that makes it
// valid. The next process continued without the snapshot, whose database no longer exists. Without this rule
// the marker would become valid as soon as the commit index reached it.
void Scanner::DropMarkersFrom(Index index) {
  if (index > highest_marker_) return;
  KVD_PROBE("wal/marker of an abandoned snapshot");
  highest_marker_ = 0;
  std::erase_if(scan_.contents.snapshots, [index](const SnapshotMarker& m) { return m.index >= index; });
  for (const SnapshotMarker& m : scan_.contents.snapshots)
    highest_marker_ = std::max(highest_marker_, m.index);
}

bool Scanner::TakeEntry(const Record& record, std::string* why_not) {
  *why_not = "an entry that does not decode";
  Entry entry;
  if (!DecodeEntryPosition(record.data, &entry.index, &entry.term)) return false;
  DropMarkersFrom(entry.index);
  scan_.last_index = entry.index;
  if (from_ == nullptr) return true;
  std::vector<Entry>& entries = scan_.contents.entries;
  if (entry.index <= from_->index) {
    // This entry replaced all later ones.
    ClearEntries();
    term_at_from_.reset();
    if (entry.index == from_->index) term_at_from_ = entry.term;
    return true;
  }
  SnapshotMarker& left_out = scan_.contents.left_out;
  if (entry.index <= left_out.index) {
    entries.clear();
    left_out = {entry.index, entry.term, {}};
    return true;
  }
  const Index before = std::max(from_->index, left_out.index);
  const uint64_t position = entry.index - before - 1;
  if (position > entries.size()) {
    *why_not = base::StrCat("entry ", entry.index, " follows entry ", before + entries.size());
    return false;
  }
  if (!DecodeEntry(record.data, &entry)) return false;
  // The checksum does not cover the type of a record, so damage can turn another record into an entry.
  if (entry.type < 0 || entry.type > kMaxEntryType || entry.term == 0 ||
      (position > 0 && entry.term < entries[position - 1].term)) {
    *why_not = base::StrCat("entry ", entry.index, " of type ", entry.type, " and term ", entry.term,
                            " cannot follow what is before it");
    return false;
  }
  entries.resize(position);
  read_bytes_ += sizeof entry + entry.data.size();
  entries.push_back(std::move(entry));
  if (read_bytes_ > limit_.bytes) LeaveOutOldEntries();
  return true;
}

void Scanner::ClearEntries() {
  scan_.contents.entries.clear();
  scan_.contents.left_out = {};
}

void Scanner::LeaveOutOldEntries() {
  read_bytes_ = 0;
  std::vector<Entry>& entries = scan_.contents.entries;
  const auto kept = std::find_if(entries.begin(), entries.end() - 1, [this](const Entry& entry) {
    return entry.index > scan_.contents.hard_state.commit || entry.term < from_->term ||
           (entry.type != 0 && entry.index > limit_.applied);
  });
  if (kept == entries.begin()) return;
  KVD_PROBE("wal/entries left out");
  scan_.contents.left_out = {kept[-1].index, kept[-1].term, {}};
  entries.erase(entries.begin(), kept);
}

bool Scanner::TakeMarker(const Record& record, std::string* why_not) {
  SnapshotMarker marker;
  if (!DecodeSnapshotMarker(record.data, &marker)) {
    *why_not = "a snapshot marker that does not decode";
    return false;
  }
  if (from_ != nullptr && marker.index == from_->index) {
    if (marker.term == from_->term) {
      marker_found_ = true;
      // A received snapshot replaces the whole log if the log does not contain the snapshot's last entry.
      // Another marker of the same snapshot later replaces nothing.
      if (marker.index > 0 && term_at_from_ != marker.term) {
        KVD_PROBE("wal/received snapshot found in the log");
        ClearEntries();
      }
      term_at_from_ = marker.term;
    } else {
      marker_other_term_ = marker.term;
    }
  }
  scan_.last_index = std::max(scan_.last_index, marker.index);
  highest_marker_ = std::max(highest_marker_, marker.index);
  scan_.contents.snapshots.push_back(std::move(marker));
  return true;
}

bool Scanner::TakeState(const Record& record, std::string* why_not) {
  HardState state;
  if (!DecodeHardState(record.data, &state)) {
    *why_not = "a hard state that does not decode";
    return false;
  }
  if (state.term < scan_.contents.hard_state.term) {
    *why_not = base::StrCat("a hard state of term ", state.term, " behind one of term ",
                            scan_.contents.hard_state.term);
    return false;
  }
  scan_.contents.hard_state = state;
  return true;
}

bool Scanner::Take(const Record& record, std::string* why_not) {
  switch (record.type) {
    case RecordType::kMetadata:
      if (scan_.metadata_found && scan_.contents.metadata != record.data) {
        *why_not = "the metadata of another log";
        return false;
      }
      scan_.contents.metadata = std::string(record.data);
      scan_.metadata_found = true;
      metadata_in_segment_ = true;
      return true;
    case RecordType::kEntry:
      return TakeEntry(record, why_not);
    case RecordType::kState:
      return TakeState(record, why_not);
    case RecordType::kCrc:
      DecodeWriteStart(record, &last_write_);
      return true;
    case RecordType::kSnapshot:
      return TakeMarker(record, why_not);
  }
  *why_not = base::StrCat("a record of unknown type ", static_cast<uint64_t>(record.type));
  return false;
}

absl::Status Scanner::ReadSegment(size_t position) {
  const SegmentName& name = scan_.segments[position];
  auto reader = SegmentReader::Open(fs_, PathOf(name), scan_.crc);
  if (!reader.ok()) return reader.status();
  metadata_in_segment_ = false;
  last_write_ = 0;
  Record record;
  for (;;) {
    auto step = (*reader)->Next(&record);
    if (!step.ok()) return step.status();
    std::string why_not;
    if (*step == SegmentReader::Step::kRecord) {
      if (Take(record, &why_not)) continue;
      (*reader)->Reject(why_not);
      step = SegmentReader::Step::kDamage;
    }
    const bool damaged = *step == SegmentReader::Step::kDamage;
    if (metadata_in_segment_ && position + 1 == scan_.segments.size()) return JudgeEnd(name, *step, **reader);
    if (damaged) {
      return Corruption(PathOf(name), (*reader)->end_offset(), (*reader)->damage().reason);
    }
    if (!metadata_in_segment_) return Corruption(PathOf(name), (*reader)->end_offset(), "it has no metadata");
    scan_.crc = (*reader)->crc();
    return absl::OkStatus();
  }
}

absl::StatusOr<bool> Scanner::IsGapOfCopy(const SegmentName& name, SegmentReader::Step step,
                                          const SegmentReader& reader) const {
  const uint64_t end = reader.end_offset();
  const bool zeros =
      step == SegmentReader::Step::kEnd || (reader.damage().looks_torn && !reader.damage().cut_off);
  // The first records of a segment are written before the file gets its name, so no copy lacks them.
  if (!zeros || end == 0) return false;
  auto copied = ReadCopiedMark(fs_, dir_);
  if (!copied.ok()) return copied.status();
  const std::optional<SyncedMark>& mark = *copied;
  if (!mark) return false;
  if (mark->sequence != name.sequence || mark->offset <= end) return true;
  auto at_rest = DataEndsAt(fs_, PathOf(name), mark->offset);
  if (!at_rest.ok()) return at_rest.status();
  if (!*at_rest) return true;
  // The member may have been stopped, idle, or in a slow sync. Only the position of the zeros is left to decide.
  return HasZerosWithinBlock(fs_, PathOf(name), end);
}

absl::Status Scanner::JudgeEnd(const SegmentName& name, SegmentReader::Step step,
                               const SegmentReader& reader) {
  const uint64_t end = reader.end_offset();
  const bool damaged = step == SegmentReader::Step::kDamage;
  const std::string reason = damaged ? reader.damage().reason : "the log ends here";
  if (mark_ && mark_->sequence > name.sequence) {
    return Corruption(PathOf(name), end, base::StrCat("segment ", mark_->sequence, " should follow"));
  }
  if (KVD_MUTANT("torn_tail_as_rot") && damaged) return Corruption(PathOf(name), end, reason);
  if (mark_ && mark_->sequence == name.sequence && end < mark_->offset && !KVD_MUTANT("rot_as_torn_tail"))
    return Corruption(PathOf(name), end, reason);
  if (damaged) scan_.contents.repair = Repair{PathOf(name), end, reason, ""};
  // After a power loss the mark can be older than the last sync. But a write starts only after all earlier
  // ones were synced. So if a later write has started, the damaged part was on disk.
  if (mark_ && (mark_->sequence != name.sequence || mark_->offset != end) &&
      !KVD_MUTANT("rot_as_torn_tail")) {
    // A file that ends in the first record of a write may only lack the padding of that record, which names its
    // offset then. That is the damaged write itself, and no later one.
    const uint64_t from = damaged && reader.damage().cut_off ? end + kFrameAlignment : end;
    auto later = HasWriteStart(fs_, PathOf(name), from);
    if (!later.ok()) return later.status();
    if (*later) {
      auto gap = IsGapOfCopy(name, step, reader);
      if (!gap.ok()) return gap.status();
      if (!*gap) return Corruption(PathOf(name), end, base::StrCat(reason, ", and a later write follows"));
      scan_.contents.repair = Repair{PathOf(name), end, "the log was copied while it was written", ""};
    }
  }
  // Without a mark, another program wrote this log. Then etcd's rule decides what is a torn write.
  if (damaged && !mark_ && !reader.damage().looks_torn) return Corruption(PathOf(name), end, reason);
  scan_.crc = reader.crc();
  scan_.end_offset = end;
  return absl::OkStatus();
}

absl::Status Scanner::DropEmptySegment() {
  if (scan_.segments.size() < 2) return absl::OkStatus();
  const SegmentName name = scan_.segments.back();
  auto reader = SegmentReader::Open(fs_, PathOf(name), 0);
  if (!reader.ok()) return reader.status();
  Record record;
  for (;;) {
    auto step = (*reader)->Next(&record);
    if (!step.ok()) return step.status();
    if (*step == SegmentReader::Step::kRecord) {
      if (record.type == RecordType::kMetadata) return absl::OkStatus();
      continue;
    }
    // A segment gets its name only after its first records are on disk. So it is either empty or corrupt.
    if (*step == SegmentReader::Step::kDamage) {
      return Corruption(PathOf(name), (*reader)->end_offset(), (*reader)->damage().reason);
    }
    if ((*reader)->end_offset() > 0)
      return Corruption(PathOf(name), (*reader)->end_offset(), "it has no metadata");
    if (absl::Status s = JudgeEnd(name, *step, **reader); !s.ok()) return s;
    scan_.contents.repair = Repair{PathOf(name), 0, "an empty segment", ""};
    scan_.empty_segment = name;
    scan_.segments.pop_back();
    return absl::OkStatus();
  }
}

absl::Status Scanner::Finish() {
  std::erase_if(scan_.contents.snapshots,
                [&](const SnapshotMarker& m) { return m.index > scan_.contents.hard_state.commit; });
  // At a synced position the hard state has at least the term of the last entry.
  const std::vector<Entry>& entries = scan_.contents.entries;
  const Term term = scan_.contents.hard_state.term;
  if (mark_ && mark_->sequence == scan_.segments.back().sequence && mark_->offset == scan_.end_offset &&
      term > 0 && !entries.empty() && entries.back().term > term) {
    return Corruption(
        PathOf(scan_.segments.back()), scan_.end_offset,
        base::StrCat("the last entry is of term ", entries.back().term, ", the hard state of term ", term));
  }
  if (from_ == nullptr || marker_found_) return absl::OkStatus();
  if (marker_other_term_) {
    return absl::FailedPreconditionError(base::StrCat("wal: ", dir_, " has the snapshot at index ",
                                                      from_->index, " in term ", *marker_other_term_,
                                                      ", not ", from_->term));
  }
  return absl::NotFoundError(
      base::StrCat("wal: ", dir_, " has no snapshot at index ", from_->index, " in term ", from_->term));
}

absl::StatusOr<Scan> Scanner::Run() {
  auto segments = ListSegments(fs_, dir_);
  if (!segments.ok()) return segments.status();
  if (segments->empty()) return absl::NotFoundError(base::StrCat("wal: ", dir_, " holds no log"));
  scan_.segments = *std::move(segments);
  auto mark = ReadSyncedMark(fs_, dir_);
  if (!mark.ok()) return mark.status();
  mark_ = *mark;
  if (absl::Status s = DropEmptySegment(); !s.ok()) return s;
  auto start = FindStart();
  if (!start.ok()) return start.status();
  started_late_ = *start > 0;
  if (from_ != nullptr) scan_.last_index = from_->index;
  for (size_t i = *start; i < scan_.segments.size(); ++i) {
    if (absl::Status s = ReadSegment(i); !s.ok()) return s;
  }
  if (absl::Status s = Finish(); !s.ok()) return s;
  if (mark_ && mark_->sequence == scan_.segments.back().sequence) scan_.synced_offset = mark_->offset;
  // If the mark is old, the start of the last write still proves that earlier writes were synced.
  if (mark_) scan_.synced_offset = std::max(scan_.synced_offset, last_write_);
  return std::move(scan_);
}

}  // namespace

absl::StatusOr<Scan> ScanLog(base::FileSystem& fs, const std::string& dir, const SnapshotMarker* from,
                             const ReadLimit& limit) {
  for (size_t earlier = 0;; ++earlier) {
    Scanner scanner(fs, dir, from, earlier, limit);
    auto scan = scanner.Run();
    // The marker can be in an earlier segment than its index suggests: a snapshot was received, a power loss
    // removed its hard state, and the log continued with lower indexes.
    if (absl::IsNotFound(scan.status()) && scanner.started_late()) continue;
    return scan;
  }
}

}  // namespace kvd::wal
