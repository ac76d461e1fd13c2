#include "server/archive/segment_writer.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/strings.h"
#include "server/archive/files.h"
#include "server/requests/log_entry.h"

namespace kvd::server::archive {
namespace {

using OpenedWriter = absl::StatusOr<std::unique_ptr<SegmentWriter>>;

// A reader of the archive could use the token of a login in the running cluster. A replay needs only the user's name.
raft::Entry WithoutToken(raft::Entry entry) {
  constexpr uint32_t kUserName = 1;  // of etcdserverpb.InternalAuthenticateRequest
  LogRequest login;
  if (entry.type != raft::EntryType::kNormal || !DecodeLogEntry(entry.data.view(), &login) ||
      login.field != RequestField::kAuthenticate) {
    return entry;
  }
  std::string kept;
  for (FieldReader fields(login.request); fields.Next();) {
    if (fields.field() == kUserName && fields.type() == WireType::kLength) {
      AppendBytesField(kept, kUserName, fields.bytes());
    }
  }
  entry.data = base::SharedBytes(EncodeLogEntry(login.id, login.field, kept, login.caller));
  return entry;
}

// `recorded`: what the epoch's timeline has so far.
WriterState StateToRecord(const SegmentWriter::Parts& parts, const WriterState& recorded) {
  WriterState state = parts.source.State();
  if (recorded.epoch != 0) state.epoch = recorded.epoch;
  if (recorded.restored_to != 0) state.restored_to = recorded.restored_to;
  state.sync_interval = ToWallTime(parts.sync_interval);
  return state;
}

// The epoch's ID is in the name of a file, so that it can be read without the archive's key.
absl::Status PutNewest(const SegmentWriter::Parts& parts, const std::string& directory, const Mark& mark,
                       const WriterState& state, uint64_t recorded_epoch) {
  if (state.epoch != recorded_epoch) {
    absl::Status put = PutMarker(parts.target, directory, NameWithNumber(kEpochPrefix, state.epoch));
    if (!put.ok()) return put;
  }
  SegmentBuilder file(parts.cluster_id, mark, state);
  file.Add(mark);
  return PutBytes(parts.target, base::StrCat(directory, "/", kNewestName), std::move(file).Finish());
}

// The timelines that a new one follows.
struct LastTimelines {
  std::optional<Timeline> own;    // the last one that is not of another epoch
  std::optional<Timeline> other;  // the last one of all, if it is of another epoch
};

absl::StatusOr<LastTimelines> FindLastTimelines(const SegmentWriter::Parts& parts) {
  absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(parts.target, parts.cluster_id);
  if (!names.ok()) return names.status();
  const uint64_t epoch = parts.source.State().epoch;
  LastTimelines last;
  while (!names->empty()) {
    absl::StatusOr<Timeline> timeline = ReadTimeline(parts.target, names->back());
    if (!timeline.ok()) return timeline.status();
    names->pop_back();
    if (timeline->IsOfOtherEpochThan(epoch)) {
      if (!last.other) last.other = *std::move(timeline);
      continue;
    }
    names->clear();
    if (timeline->next) names->push_back(*timeline->next);
    last.own = *std::move(timeline);
  }
  return last;
}

// The timeline continues here if its last entry is also in this member's log. The number and the term are not
// enough: a restored cluster counts anew, under the same ID. Null if it does not continue.
OpenedWriter ContinueTimeline(const SegmentWriter::Parts& parts, const Timeline& timeline) {
  if (timeline.segments.empty()) return nullptr;
  const SegmentName& name =
      *std::max_element(timeline.segments.begin(), timeline.segments.end(),
                        [](const SegmentName& a, const SegmentName& b) { return a.last < b.last; });
  const absl::StatusOr<Segment> segment = ReadSegment(parts.target, timeline.directory(), name);
  if (!segment.ok()) {
    if (!IsUnreadable(segment.status())) return segment.status();
    KVD_LOG(kWarn, "the last segment of the archive cannot be read; beginning a new timeline",
            {"path", base::StrCat(parts.target.url(), "/", timeline.PathOf(name))},
            {"error", segment.status()});
    return nullptr;
  }
  const raft::Entry& last = segment->entries.back();
  Mark mark = segment->marks.empty() ? Mark{0, name.revision, name.latest} : segment->marks.back();
  // The file is replaced soon, and only it shows for how long the cluster was idle.
  if (timeline.newest && timeline.newest->index == last.index && mark.index == last.index) {
    mark.time = std::max(mark.time, timeline.newest->time);
  }
  const absl::StatusOr<std::vector<raft::Entry>> own = parts.source.Read(last.index, last.index);
  if (absl::IsOutOfRange(own.status())) {
    // After an orderly restart the log can begin just behind the entry.
    const absl::StatusOr<std::optional<raft::Term>> term = parts.source.TermAt(last.index);
    if (!term.ok()) return term.status();
    const LogSource::Position start = parts.source.AtStart();
    if (*term != last.term || start.index != last.index || mark.index != last.index ||
        start.revision != mark.revision) {
      return nullptr;
    }
  } else if (!own.ok() && !absl::IsNotFound(own.status())) {
    return own.status();
  } else if (!own.ok() || WithoutToken(own->front()) != WithoutToken(last)) {  // 0.3.0 archived tokens
    return nullptr;
  }
  if (absl::Status tidied = parts.target.Tidy(timeline.directory()); !tidied.ok()) return tidied;
  KVD_LOG(kInfo, "continuing the archive", {"archive", parts.target.url()},
          {"timeline", timeline.directory()}, {"index", last.index + 1});
  return std::make_unique<SegmentWriter>(parts, timeline, mark, last.index + 1);
}

OpenedWriter BeginTimeline(const SegmentWriter::Parts& parts, const LastTimelines& last, uint64_t random) {
  const absl::StatusOr<LogSource::Position> at = parts.source.Applied();
  if (!at.ok()) return at.status();
  const Mark mark{at->index, at->revision, ToWallTime(parts.clock.Wall())};
  // From the last entry on, if the log still has it: the next leader recognises the timeline by it.
  const bool has_last = at->index > 0 && parts.source.Read(at->index, at->index).ok();
  const raft::Index first = has_last ? at->index : at->index + 1;
  std::vector<const Timeline*> before;
  if (last.own) before.push_back(&*last.own);
  if (last.other) before.push_back(&*last.other);
  // The names give the order of the timelines, and the last one may have been written with a clock that was
  // ahead. Only a timeline that is written on ends after this one has begun.
  Timeline timeline;
  timeline.name = {mark.time, parts.cluster_id, random};
  for (const Timeline* previous : before) {
    timeline.name.begun = std::max({timeline.name.begun, previous->name.begun + 1, previous->end() + 1});
  }
  timeline.writer = parts.source.State();
  timeline.epoch = timeline.writer.epoch;
  const bool same_epoch = last.own && timeline.epoch != 0 && last.own->epoch == timeline.epoch;
  timeline.writer = StateToRecord(parts, same_epoch ? last.own->writer : WriterState());
  // At once, so that a further restore learns the revision of this one. The mark claims no entry.
  const absl::Status begun =
      PutNewest(parts, timeline.directory(), {0, mark.revision, mark.time}, timeline.writer,
                /*recorded_epoch=*/0);
  // The writer tries again, and reports the error. A failure here would leave a directory for each attempt.
  if (!begun.ok()) timeline.epoch = 0;
  for (const Timeline* previous : before) {
    absl::Status put =
        PutMarker(parts.target, previous->directory(), base::StrCat(kNextPrefix, timeline.directory()));
    if (!same_epoch) {
      put.Update(PutMarker(parts.target, previous->directory(),
                           NameWithNumber(kRevisionPrefix, static_cast<uint64_t>(mark.revision))));
    }
    // An old directory that cannot be written must not stop the new timeline.
    if (!put.ok()) KVD_LOG(kWarn, "cannot record the new timeline in the one before", {"error", put});
  }
  KVD_LOG(kInfo, "beginning a new timeline in the archive", {"archive", parts.target.url()},
          {"timeline", timeline.directory()}, {"history", base::HexId(timeline.writer.epoch)},
          {"index", first});
  return std::make_unique<SegmentWriter>(parts, timeline, mark, first);
}

}  // namespace

// ContinueTimeline compares the last entry that the archive has.
void KeepLogFor(LogSource& source, raft::Index archived) {
  source.KeepAfter(archived == 0 ? archived : archived - 1);
}

OpenedWriter SegmentWriter::Open(const Parts& parts, uint64_t random) {
  const absl::StatusOr<LastTimelines> last = FindLastTimelines(parts);
  if (!last.ok()) return last.status();
  if (last->own) {
    OpenedWriter writer = ContinueTimeline(parts, *last->own);
    if (!writer.ok() || *writer != nullptr) return writer;
  }
  return BeginTimeline(parts, *last, random);
}

SegmentWriter::SegmentWriter(const Parts& parts, const Timeline& timeline, const Mark& before,
                             raft::Index first)
    : parts_(parts),
      timeline_(timeline.name),
      directory_(timeline.directory()),
      recorded_(timeline.writer),
      next_(first),
      archived_(first - 1),
      now_(before),
      lacks_marks_(before.index < archived_ || parts.marks.removed() > archived_),
      segment_(std::make_unique<SegmentBuilder>(parts.cluster_id, before)),
      written_at_(parts.clock.Monotonic()) {
  recorded_.epoch = timeline.epoch;
  KeepLogFor(parts_.source, archived_);
}

uint64_t SegmentWriter::TakeWrittenBytes() {
  return std::exchange(written_bytes_, 0);
}

absl::Status SegmentWriter::Advance(bool flush) {
  const raft::Index archived_before = archived_;
  if (!finished_.empty()) {
    if (absl::Status written = WriteSegment(); !written.ok()) return written;
  }
  const absl::StatusOr<LogSource::Position> applied = parts_.source.Applied();
  if (!applied.ok()) return applied.status();
  const Mark now = parts_.marks.Record(*applied, ToWallTime(parts_.clock.Wall()), /*current_at=*/0);
  for (std::optional<Mark> mark; (mark = parts_.marks.FirstAfter(marked_)) && mark->index <= now.index;) {
    if (absl::Status taken = TakeEntriesTo(*mark); !taken.ok()) return taken;
    marked_ = mark->index;
  }
  // The marks of these entries are gone if the entries were in a segment that the archive has lost.
  if (absl::Status taken = TakeEntriesTo(now); !taken.ok()) return taken;
  if (now.index + 1 < next_) return absl::OkStatus();  // a new leader that has yet to catch up
  now_ = now;
  // A restore of a further member looks at this state, so a change does not wait for the interval.
  const WriterState state = StateToRecord(parts_, recorded_);
  const bool changed = state.epoch != recorded_.epoch || state.absent != recorded_.absent;
  if (flush || changed || parts_.clock.Monotonic() - written_at_ >= parts_.sync_interval) {
    if (!segment_->empty()) {
      if (absl::Status written = WriteSegment(); !written.ok()) return written;
    }
    return WriteNewest(now_);
  }
  if (archived_ == archived_before) return absl::OkStatus();
  return WriteNewest({archived_, finished_name_.revision, finished_name_.latest});
}

absl::Status SegmentWriter::TakeEntriesTo(const Mark& mark) {
  while (next_ <= mark.index) {
    const absl::StatusOr<std::vector<raft::Entry>> entries = parts_.source.Read(next_, mark.index);
    if (!entries.ok()) return entries.status();
    for (const raft::Entry& entry : *entries) {
      segment_->Add(WithoutToken(entry));
      if (entry.term != parts_.term && !entry.data.empty()) has_older_writes_ = true;
    }
    next_ = entries->back().index + 1;
    if (segment_->bytes() < parts_.segment_bytes) continue;
    if (next_ > mark.index) AddMark(mark);
    if (absl::Status written = WriteSegment(); !written.ok()) return written;
  }
  if (mark.index + 1 == next_) AddMark(mark);
  return absl::OkStatus();
}

void SegmentWriter::AddMark(Mark mark) {
  const Mark before = segment_->last_mark();
  if (mark.index <= before.index) return;
  mark.since = std::max(mark.since, before.time);
  if (!std::exchange(has_older_writes_, false)) mark.since = std::max(mark.since, parts_.term_begun);
  if (std::exchange(lacks_marks_, false)) mark.since = before.time;
  segment_->Add(mark);
  if (mark.revision <= before.revision) return;
  const std::optional<RecordedHash> hash =
      parts_.source.HashChanges(before.revision, {mark.index, mark.revision});
  if (hash) segment_->Add(*hash);
}

// While this fails, nothing is taken from the log, so the memory for it is limited.
absl::Status SegmentWriter::WriteSegment() {
  if (finished_.empty()) {
    if (now_.time >= segment_->last_mark().time && now_.index + 1 == next_) segment_->Add(now_);
    finished_name_ = segment_->name();
    const Mark last = segment_->last_mark();
    finished_ = std::move(*segment_).Finish();
    segment_ = std::make_unique<SegmentBuilder>(parts_.cluster_id, last);
  }
  const std::string path = base::StrCat(directory_, "/", finished_name_.ToString());
  if (absl::Status put = PutBytes(parts_.target, path, finished_); !put.ok()) return put;
  ++files_written_;
  written_bytes_ += finished_.size();
  written_at_ = parts_.clock.Monotonic();
  finished_ = std::string();
  archived_ = finished_name_.last;
  parts_.marks.RemoveThrough(std::min(archived_, marked_));
  KeepLogFor(parts_.source, archived_);
  return absl::OkStatus();
}

absl::Status SegmentWriter::WriteNewest(const Mark& mark) {
  WriterState state = StateToRecord(parts_, recorded_);
  if (absl::Status put = PutNewest(parts_, directory_, mark, state, recorded_.epoch); !put.ok()) return put;
  recorded_ = std::move(state);
  ++files_written_;
  written_at_ = parts_.clock.Monotonic();
  return absl::OkStatus();
}

}  // namespace kvd::server::archive
