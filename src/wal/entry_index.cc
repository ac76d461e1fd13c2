#include "wal/entry_index.h"

#include <algorithm>
#include <iterator>

#include "base/copy_watch.h"
#include "base/log.h"
#include "base/strings.h"

namespace kvd::wal {
namespace {

constexpr uint64_t kRunBytes = 1'000'000;  // a SegmentReader mostly needs one read for it

}  // namespace

absl::StatusOr<std::unique_ptr<SegmentReader>> EntryIndex::Open(const Place& place) const {
  const std::string path = base::JoinPath(dir_, place.segment.ToString());
  const base::CopyWatch::Own own(copies_.get(), path);
  auto reader = SegmentReader::Open(fs_, path, place.crc);
  if (reader.ok()) (*reader)->SkipTo(place.offset);
  return reader;
}

absl::Status EntryIndex::Load(Index from, Index last_marker) {
  const absl::StatusOr<std::vector<SegmentName>> segments = ListSegments(fs_, dir_);
  if (!segments.ok() || segments->empty()) return segments.status();
  size_t at = segments->size() - 1;
  // A missing segment may have replaced entries of those before it.
  while (at > 0 && (*segments)[at].first_index > from &&
         (*segments)[at - 1].sequence + 1 == (*segments)[at].sequence)
    --at;
  absl::Status read;
  for (; read.ok() && at < segments->size(); ++at) read = LoadSegment((*segments)[at], last_marker);
  return read;
}

absl::Status EntryIndex::LoadSegment(const SegmentName& segment, Index last_marker) {
  const auto reader = Open({segment});
  if (!reader.ok()) return reader.status();
  SnapshotMarker at;
  for (Record record;;) {
    const Place place{segment, (*reader)->end_offset(), (*reader)->crc()};
    const auto step = (*reader)->Next(&record);
    if (!step.ok() || *step == SegmentReader::Step::kEnd) return step.status();
    if (*step == SegmentReader::Step::kDamage ||
        (record.type == RecordType::kEntry && !DecodeEntryPosition(record.data, &at.index, &at.term)) ||
        (record.type == RecordType::kSnapshot && !DecodeSnapshotMarker(record.data, &at))) {
      return absl::DataLossError(
          base::StrCat(base::JoinPath(dir_, segment.ToString()), " is damaged at offset ", place.offset));
    }
    if (record.type == RecordType::kEntry) AddEntry(at.index, at.term, place);
    if (record.type == RecordType::kSnapshot && at.index <= last_marker) AddMarker(at);
  }
}

void EntryIndex::AddEntry(Index index, Term term, const Place& place) {
  const base::MutexLock lock(mutex_);
  if (index < First() || index > last_ + 1) {
    runs_.clear();
    term_before_.reset();
  }
  while (!runs_.empty() && runs_.back().first >= index) runs_.pop_back();
  if (runs_.empty() || index <= last_ || term != runs_.back().term ||
      place.segment.sequence != runs_.back().place.segment.sequence ||
      place.offset >= runs_.back().place.offset + kRunBytes) {
    runs_.push_back({index, term, place});
  }
  last_ = index;
}

// A received snapshot replaces a log that lacks its entry.
void EntryIndex::AddMarker(const SnapshotMarker& marker) {
  if (TermAt(marker.index) == marker.term) return;
  const base::MutexLock lock(mutex_);
  if (marker.index < First()) {
    if (marker.index + 1 == First()) term_before_ = marker.term;
    return;
  }
  runs_.clear();
  last_ = marker.index;
  term_before_ = marker.term;
}

void EntryIndex::ForgetBefore(uint64_t sequence) {
  const base::MutexLock lock(mutex_);
  for (; !runs_.empty() && runs_[0].place.segment.sequence < sequence; runs_.pop_front())
    term_before_ = runs_[0].term;
}

void EntryIndex::Clear() {
  const base::MutexLock lock(mutex_);
  runs_.clear();
  term_before_.reset();
}

Index EntryIndex::first_index() const {
  const base::MutexLock lock(mutex_);
  return First();
}

Index EntryIndex::last_index() const {
  const base::MutexLock lock(mutex_);
  return last_;
}

std::deque<EntryIndex::Run>::const_iterator EntryIndex::RunAfter(Index index) const {
  return std::partition_point(runs_.begin(), runs_.end(),
                              [index](const Run& run) { return run.first <= index; });
}

std::optional<Term> EntryIndex::TermAt(Index index) const {
  const base::MutexLock lock(mutex_);
  if (index + 1 < First() || index > last_) return std::nullopt;
  return index < First() ? term_before_ : std::prev(RunAfter(index))->term;
}

bool EntryIndex::HasMoreAfter(Index index, uint64_t bytes) const {
  const base::MutexLock lock(mutex_);
  uint64_t sum = 0;
  for (auto run = RunAfter(index); sum <= bytes && runs_.end() - run > 1; ++run) {
    const Place& next = run[1].place;
    if (next.segment.sequence == run->place.segment.sequence) sum += next.offset - run->place.offset;
  }
  return sum > bytes;
}

absl::StatusOr<std::vector<Entry>> EntryIndex::Read(Index first, Index last) {
  Run run;
  {
    const base::MutexLock lock(mutex_);
    if (first < First() || first > last_) return absl::OutOfRangeError("the log on disk lacks the entry");
    const auto next = RunAfter(first);
    run = *std::prev(next);
    last = std::min(last, next == runs_.end() ? last_ : next->first - 1);
  }
  const auto reader = Open(run.place);
  std::vector<Entry> entries;
  for (Record record; reader.ok() && (*reader)->Next(&record).value_or(SegmentReader::Step::kEnd) ==
                                         SegmentReader::Step::kRecord;) {
    if (record.type != RecordType::kEntry) continue;
    Entry entry;
    if (!DecodeEntry(record.data, &entry) || entry.index != run.first || entry.term != run.term) break;
    if (entry.index >= first) entries.push_back(std::move(entry));
    if (++run.first > last) return entries;
  }
  KVD_LOG(kWarn, "cannot read old entries of the log", {"segment", run.place.segment.ToString()},
          {"index", run.first});
  ForgetBefore(run.place.segment.sequence + 1);
  return absl::OutOfRangeError("the entry cannot be read from the log on disk");
}

std::vector<Entry> EntryIndex::ReadAll(Index first, Index last) {
  std::vector<Entry> all;
  while (first + all.size() <= last) {
    const auto some = Read(first + all.size(), last);
    if (!some.ok()) return {};
    all.insert(all.end(), some->begin(), some->end());
  }
  return all;
}

}  // namespace kvd::wal
