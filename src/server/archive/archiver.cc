#include "server/archive/archiver.h"

#include <algorithm>
#include <future>
#include <utility>

#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"

namespace kvd::server::archive {
namespace {

constexpr base::Nanos kRetry = std::chrono::seconds(5);
constexpr base::Nanos kWarnEvery = std::chrono::minutes(1);
constexpr base::Nanos kCleanEvery = std::chrono::hours(1);
// After a gap, a timeline costs a new base. Where the target is too slow for the cluster, the gaps follow one
// another, and the member shall not write bases all the time.
constexpr base::Nanos kAfterGap = std::chrono::seconds(10);
constexpr int kAfterGapTimes = 4;
// A follower keeps entries for the archive unless it seems to be given up, or is not the leader's.
constexpr WallTime kGivenUpMs = 300'000;
// Marks in memory while the target does not answer.
constexpr size_t kMostMarks = 4096;
// Files removed between two looks at the log.
constexpr size_t kRemoveAtOnce = 100;

// From where on the log is needed: GoOnWith compares the last entry that the archive has.
raft::Index BeforeLast(raft::Index archived) {
  return archived == 0 ? archived : archived - 1;
}

WallTime Milliseconds(base::Nanos time) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
}

}  // namespace

// The state of a writer.
struct Archiver::Writing {
  Writing(const TimelineName& timeline, uint64_t cluster_id, const Mark& before, raft::Index first)
      : name(timeline),
        directory(timeline.ToString()),
        next(first),
        archived(first - 1),
        mark(before),
        segment(std::make_unique<SegmentBuilder>(cluster_id, before)) {}

  const TimelineName name;
  const std::string directory;
  raft::Index next;      // the first entry that neither the archive nor `segment` has
  raft::Index archived;  // the last entry that the archive has
  Mark mark;             // what had taken effect at the last look
  std::unique_ptr<SegmentBuilder> segment;
  // A finished segment that the target has not taken yet.
  SegmentName finished_name;
  std::string finished;

  WallTime until = 0;  // the newest time that the archive has

  base::Nanos looked_at{0};
  base::Nanos written_at{0};
  bool has_base = false;
  base::Nanos next_base{0};
  uint64_t base_bytes = 0;
  uint64_t bytes_since_base = 0;
  base::Nanos next_clean{0};
};

Archiver::Archiver(const ArchiverOptions& options, Target& target, LogSource& source,
                   base::Executor& executor, base::Executor& timer)
    : options_(options),
      target_(target),
      source_(source),
      executor_(executor),
      timer_(timer),
      started_(WallNow()),
      role_(executor),
      random_(options.seed) {}

Archiver::~Archiver() = default;

void Archiver::Start() {
  executor_.Post([this] { Run(); });
  timer_.PostAfter(kWarnEvery, [this] { WarnIfBehind(); });
  timer_.PostAfter(options_.mark_interval, [this] { TakeMarks(); });
}

void Archiver::Stop(base::Nanos limit) {
  if (stopping_.exchange(true)) return;
  auto done = std::make_shared<std::promise<void>>();
  std::future<void> finished = done->get_future();
  executor_.Post([this, done] {
    WriteRest();
    done->set_value();
  });
  finished.wait_for(limit);
}

void Archiver::WriteRest() {
  role_.AssertHeld();
  if (writing_ == nullptr || source_.leads_in() != term_) return;
  absl::Status written = Pump();
  if (written.ok() && !writing_->segment->empty()) written = WriteSegment();
  if (written.ok()) return;
  KVD_LOG(kWarn, "the archive misses the last entries", {"archive", target_.url()}, {"error", written});
}

base::Nanos Archiver::age() const {
  const WallTime newest = newest_.load(std::memory_order_relaxed);
  return std::chrono::milliseconds(std::max<WallTime>(0, WallNow() - (newest == 0 ? started_ : newest)));
}

void Archiver::SetArchived(WallTime until) {
  role_.AssertHeld();
  writing_->until = until;
  writing_->written_at = Now();
  if (writing_->has_base) newest_.store(until, std::memory_order_relaxed);
}

void Archiver::Run() {
  role_.AssertHeld();
  if (stopping_) return;
  if (const std::optional<raft::Term> term = source_.leads_in(); term != term_) {
    // Another member may have written meanwhile.
    term_ = term;
    writing_.reset();
    following_.reset();
    base::MutexLock lock(mutex_);
    marks_.clear();
    next_attempt_ = next_look_ = base::Nanos(0);
  }
  if (Now() >= next_attempt_) Report(term_ ? Write() : Follow());
  executor_.PostAfter(options_.mark_interval, [this] { Run(); });
}

void Archiver::Report(const absl::Status& status) {
  role_.AssertHeld();
  if (status.ok()) {
    if (failing_) KVD_LOG(kInfo, "the archive is written again", {"archive", target_.url()});
    failing_ = false;
    return;
  }
  if (stopping_ || absl::IsCancelled(status)) return;
  if (absl::IsOutOfRange(status)) {
    next_timeline_ = Now() + std::max(kAfterGap, kAfterGapTimes * base_took_);
    writing_.reset();
    KVD_LOG(
        kWarn,
        "the archive lacks entries that the log no longer has; a new timeline with a new base will follow",
        {"archive", target_.url()});
    return;
  }
  failures_.fetch_add(1, std::memory_order_relaxed);
  next_attempt_ = Now() + kRetry;
  if (failing_ && Now() < next_warning_) return;
  failing_ = true;
  next_warning_ = Now() + kWarnEvery;
  KVD_LOG(kWarn, "cannot write the archive; trying again", {"archive", target_.url()}, {"error", status},
          {"newest-restorable-seconds-ago", std::chrono::duration_cast<std::chrono::seconds>(age()).count()});
}

// On `timer`: the executor may be blocked by the target.
void Archiver::WarnIfBehind() {
  if (stopping_) return;
  if (source_.leads_in() && age() > std::max(kWarnEvery, 3 * options_.sync_interval)) {
    KVD_LOG(
        kWarn, "the archive is behind: the newest moments cannot be restored", {"archive", target_.url()},
        {"newest-restorable-seconds-ago", std::chrono::duration_cast<std::chrono::seconds>(age()).count()});
  }
  timer_.PostAfter(kWarnEvery, [this] { WarnIfBehind(); });
}

void Archiver::TakeMarks() {
  if (stopping_) return;
  if (source_.leads_in()) {
    source_.AskApplied([this](LogSource::Position applied) {
      const Mark mark{applied.index, applied.revision, WallNow()};
      base::MutexLock lock(mutex_);
      if (!marks_.empty() && marks_.back().index >= mark.index) return;
      marks_.push_back(mark);
      if (marks_.size() <= kMostMarks) return;
      // The target has been away for long: every other one goes.
      size_t kept = 0;
      for (size_t i = 0; i < marks_.size(); i += 2) marks_[kept++] = marks_[i];
      marks_.resize(kept);
    });
  }
  timer_.PostAfter(options_.mark_interval, [this] { TakeMarks(); });
}

std::optional<Mark> Archiver::FirstMark() {
  base::MutexLock lock(mutex_);
  return marks_.empty() ? std::nullopt : std::optional<Mark>(marks_.front());
}

void Archiver::RemoveMark() {
  base::MutexLock lock(mutex_);
  if (!marks_.empty()) marks_.pop_front();
}

// --- While another member writes. ---

absl::Status Archiver::Follow() {
  role_.AssertHeld();
  if (Now() < next_look_) return absl::OkStatus();
  next_look_ = Now() + options_.sync_interval;
  const absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(target_);
  if (!names.ok()) return names.status();
  const auto ours = std::find_if(names->rbegin(), names->rend(), [this](const TimelineName& name) {
    return name.cluster_id == options_.cluster_id;
  });
  if (ours == names->rend()) return absl::OkStatus();
  if (!following_ || following_->bases.empty() || following_->directory() != ours->ToString()) {
    absl::StatusOr<Timeline> timeline = ReadTimeline(target_, *ours);
    if (!timeline.ok()) return timeline.status();
    following_ = *std::move(timeline);
  } else if (absl::Status read = ReadNews(target_, *following_); !read.ok()) {
    return read;
  }
  if (following_->segments.empty()) return absl::OkStatus();
  const WallTime end = following_->end();
  if (!following_->bases.empty()) newest_.store(end, std::memory_order_relaxed);
  const bool given_up = WallNow() - end > kGivenUpMs;
  source_.KeepAfter(given_up ? std::nullopt
                             : std::optional<raft::Index>(BeforeLast(following_->segments.back().last)));
  // The names of old segments are of no use here.
  following_->segments.erase(following_->segments.begin(), following_->segments.end() - 1);
  return absl::OkStatus();
}

// --- While this member writes. ---

absl::Status Archiver::Write() {
  role_.AssertHeld();
  if (writing_ == nullptr) {
    if (Now() < next_timeline_) return absl::OkStatus();
    if (absl::Status begun = Begin(); !begun.ok()) return begun;
  }
  // First, since the target may be full.
  if (Now() >= writing_->next_clean) {
    if (absl::Status removed = RemoveOld(); !removed.ok()) return removed;
  }
  if (absl::Status pumped = Pump(); !pumped.ok()) return pumped;
  if (!BaseIsDue()) return absl::OkStatus();
  const base::Nanos start = Now();
  absl::Status made = MakeBase();
  writing_->next_clean = base::Nanos(0);
  // Each attempt reads the whole store, and a target that has room for segments may have none for a base.
  if (!made.ok()) next_base_attempt_ = Now() + std::max(kWarnEvery, kAfterGapTimes * (Now() - start));
  return made;
}

absl::Status Archiver::Begin() {
  role_.AssertHeld();
  const absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(target_);
  if (!names.ok()) return names.status();
  const auto newest = std::find_if(names->rbegin(), names->rend(), [this](const TimelineName& name) {
    return name.cluster_id == options_.cluster_id;
  });
  absl::StatusOr<std::unique_ptr<Writing>> writing = nullptr;
  if (newest != names->rend()) {
    const absl::StatusOr<Timeline> timeline = ReadTimeline(target_, *newest);
    if (!timeline.ok()) return timeline.status();
    writing = GoOnWith(*timeline);
    if (!writing.ok()) return writing.status();
  }
  if (*writing == nullptr) writing = NewTimeline(newest == names->rend() ? 0 : newest->begun + 1);
  if (!writing.ok()) return writing.status();
  writing_ = *std::move(writing);
  SetArchived(writing_->until);
  source_.KeepAfter(BeforeLast(writing_->archived));
  return absl::OkStatus();
}

// The timeline continues here if its last entry is also in this member's log. The number and the term are not
// enough: a restored cluster counts anew, under the same ID.
absl::StatusOr<std::unique_ptr<Archiver::Writing>> Archiver::GoOnWith(const Timeline& timeline) {
  role_.AssertHeld();
  if (timeline.segments.empty()) return nullptr;
  const SegmentName& name =
      *std::max_element(timeline.segments.begin(), timeline.segments.end(),
                        [](const SegmentName& a, const SegmentName& b) { return a.last < b.last; });
  const absl::StatusOr<std::string> bytes = GetBytes(target_, timeline.PathOf(name), kMaxSegmentBytes);
  const bool unreadable = IsUnreadable(bytes.status());
  if (!bytes.ok() && !unreadable) return bytes.status();
  const absl::StatusOr<Segment> segment = unreadable ? bytes.status() : ParseSegment(*bytes);
  if (!segment.ok() || segment->entries.empty()) {
    KVD_LOG(kWarn, "the last segment of the archive cannot be read; beginning a new timeline",
            {"path", base::StrCat(target_.url(), "/", timeline.PathOf(name))}, {"error", segment.status()});
    return nullptr;
  }
  const raft::Entry& last = segment->entries.back();
  Mark mark = segment->marks.empty() ? Mark{0, name.revision, name.latest} : segment->marks.back();
  const absl::StatusOr<std::vector<raft::Entry>> own = source_.Read(last.index, last.index);
  if (absl::IsOutOfRange(own.status())) {
    // After an orderly restart the log can begin just behind the entry.
    const absl::StatusOr<std::optional<raft::Term>> term = source_.TermAt(last.index);
    if (!term.ok()) return term.status();
    const LogSource::Position start = source_.AtStart();
    if (*term != last.term || start.index != last.index || mark.index != last.index ||
        start.revision != mark.revision) {
      return nullptr;
    }
  } else if (!own.ok() && !absl::IsNotFound(own.status())) {
    return own.status();
  } else if (!own.ok() || own->front() != last) {
    return nullptr;
  }
  auto writing = std::make_unique<Writing>(timeline.name, options_.cluster_id, mark, last.index + 1);
  if (!timeline.bases.empty()) {
    writing->has_base = true;
    const WallTime base_age = std::max<WallTime>(0, WallNow() - timeline.bases.back().mark.time);
    writing->next_base = Now() + options_.base_interval - std::chrono::milliseconds(base_age);
    writing->until = timeline.end();
  }
  if (absl::Status tidied = target_.Tidy(writing->directory); !tidied.ok()) return tidied;
  KVD_LOG(kInfo, "continuing the archive", {"archive", target_.url()}, {"timeline", writing->directory},
          {"index", writing->next});
  return writing;
}

absl::StatusOr<std::unique_ptr<Archiver::Writing>> Archiver::NewTimeline(WallTime earliest) {
  role_.AssertHeld();
  const absl::StatusOr<LogSource::Position> at = source_.Applied();
  if (!at.ok()) return at.status();
  const Mark mark{at->index, at->revision, WallNow()};
  // From the last entry on, if the log still has it: the next leader recognises the timeline by it.
  const bool has_last = at->index > 0 && source_.Read(at->index, at->index).ok();
  const TimelineName name{std::max(mark.time, earliest), options_.cluster_id, random_.Next()};
  auto writing =
      std::make_unique<Writing>(name, options_.cluster_id, mark, has_last ? at->index : at->index + 1);
  KVD_LOG(kInfo, "beginning a new timeline in the archive", {"archive", target_.url()},
          {"timeline", writing->directory}, {"index", writing->next});
  return writing;
}

absl::Status Archiver::Pump() {
  role_.AssertHeld();
  Writing& writing = *writing_;
  writing.looked_at = Now();
  if (!writing.finished.empty()) {
    if (absl::Status written = WriteSegment(); !written.ok()) return written;
  }
  while (const std::optional<Mark> mark = FirstMark()) {
    if (absl::Status pumped = PumpTo(*mark); !pumped.ok()) return pumped;
    RemoveMark();
  }
  const absl::StatusOr<LogSource::Position> applied = source_.Applied();
  if (!applied.ok()) return applied.status();
  const Mark now{applied->index, applied->revision, WallNow()};
  if (absl::Status pumped = PumpTo(now); !pumped.ok()) return pumped;
  if (now.index + 1 < writing.next) return absl::OkStatus();  // a new leader that has yet to catch up
  writing.mark = now;
  if (Now() - writing.written_at < options_.sync_interval) return absl::OkStatus();
  return writing.segment->empty() ? WriteNewest() : WriteSegment();
}

absl::Status Archiver::PumpTo(const Mark& mark) {
  role_.AssertHeld();
  Writing& writing = *writing_;
  while (writing.next <= mark.index) {
    const absl::StatusOr<std::vector<raft::Entry>> entries = source_.Read(writing.next, mark.index);
    if (!entries.ok()) return entries.status();
    for (const raft::Entry& entry : *entries) writing.segment->Add(entry);
    writing.next = entries->back().index + 1;
    if (writing.segment->bytes() < options_.segment_bytes) continue;
    if (writing.next > mark.index) writing.segment->Add(mark);
    if (absl::Status written = WriteSegment(); !written.ok()) return written;
  }
  if (mark.index + 1 == writing.next && mark.index > writing.segment->last_mark().index) {
    writing.segment->Add(mark);
  }
  return absl::OkStatus();
}

absl::Status Archiver::PumpMeanwhile() {
  role_.AssertHeld();
  if (Now() - writing_->looked_at < options_.mark_interval) return absl::OkStatus();
  if (stopping_) return absl::CancelledError("the member stops");
  if (source_.leads_in() != term_) return absl::CancelledError("another member leads");
  return Pump();
}

// While this fails, nothing is taken from the log, so the memory for it is limited.
absl::Status Archiver::WriteSegment() {
  role_.AssertHeld();
  Writing& writing = *writing_;
  if (writing.finished.empty()) {
    if (writing.mark.time > writing.segment->last_mark().time && writing.mark.index + 1 == writing.next) {
      writing.segment->Add(writing.mark);
    }
    writing.finished_name = writing.segment->name();
    const Mark last = writing.segment->last_mark();
    writing.finished = std::move(*writing.segment).Finish();
    writing.segment = std::make_unique<SegmentBuilder>(options_.cluster_id, last);
  }
  const std::string path = base::StrCat(writing.directory, "/", writing.finished_name.ToString());
  if (absl::Status put = PutBytes(target_, path, writing.finished); !put.ok()) return put;
  written_bytes_.fetch_add(writing.finished.size(), std::memory_order_relaxed);
  writing.bytes_since_base += writing.finished.size();
  writing.finished = std::string();
  writing.archived = writing.finished_name.last;
  SetArchived(writing.finished_name.latest);
  source_.KeepAfter(BeforeLast(writing.archived));
  return absl::OkStatus();
}

absl::Status Archiver::WriteNewest() {
  role_.AssertHeld();
  Writing& writing = *writing_;
  SegmentBuilder file(options_.cluster_id, writing.mark);
  file.Add(writing.mark);
  const std::string path = base::StrCat(writing.directory, "/", kNewestName);
  if (absl::Status put = PutBytes(target_, path, std::move(file).Finish()); !put.ok()) return put;
  SetArchived(writing.mark.time);
  return absl::OkStatus();
}

bool Archiver::BaseIsDue() const {
  role_.AssertHeld();
  const Writing& writing = *writing_;
  if (Now() < next_base_attempt_) return false;
  return !writing.has_base || Now() >= writing.next_base ||
         writing.bytes_since_base >
             std::max(options_.min_entry_bytes, options_.entries_per_base * writing.base_bytes);
}

absl::Status Archiver::MakeBase() {
  role_.AssertHeld();
  const base::Nanos start = Now();
  const WallTime time = WallNow();
  absl::StatusOr<LogSource::Image> image = source_.MakeImage([this] { return PumpMeanwhile(); });
  if (!image.ok()) return image.status();
  // The time at which the state was read, or one before.
  const BaseName name{{image->position.index, image->position.revision, time}};
  const auto next = [&]() -> absl::StatusOr<std::string> {
    role_.AssertHeld();
    if (absl::Status pumped = PumpMeanwhile(); !pumped.ok()) return pumped;
    return image->read(kPieceBytes);
  };
  absl::Status put = target_.Put(base::StrCat(writing_->directory, "/", name.ToString()), next);
  if (!put.ok()) return put;
  Writing& writing = *writing_;
  base_took_ = Now() - start;
  writing.has_base = true;
  writing.next_base = start + options_.base_interval;
  writing.base_bytes = image->bytes;
  writing.bytes_since_base = 0;
  written_bytes_.fetch_add(image->bytes, std::memory_order_relaxed);
  SetArchived(std::max(time, writing.until));
  KVD_LOG(kInfo, "the archive has a new base", {"archive", target_.url()}, {"timeline", writing.directory},
          {"revision", image->position.revision}, {"bytes", image->bytes},
          {"took-ms", Milliseconds(base_took_)});
  return absl::OkStatus();
}

absl::Status Archiver::RemoveFiles(const std::string& directory, const std::vector<std::string>& names) {
  role_.AssertHeld();
  size_t removed = 0;
  for (const std::string& name : names) {
    if (absl::Status done = target_.Remove(base::StrCat(directory, "/", name)); !done.ok()) return done;
    if (++removed % kRemoveAtOnce != 0 || failing_) continue;
    if (absl::Status pumped = PumpMeanwhile(); !pumped.ok()) return pumped;
  }
  return absl::OkStatus();
}

// Removes what is not needed for any moment within the retention. The timeline that is being written has a base,
// so something can be restored at any time.
absl::Status Archiver::RemoveOld() {
  role_.AssertHeld();
  writing_->next_clean = Now() + kCleanEvery;
  if (options_.retention <= base::Nanos(0) || !writing_->has_base) return absl::OkStatus();
  const WallTime oldest = WallNow() - Milliseconds(options_.retention);
  const absl::StatusOr<std::vector<TimelineName>> names = ListTimelines(target_);
  if (!names.ok()) return names.status();
  for (const TimelineName& name : *names) {
    if (name.cluster_id != options_.cluster_id) continue;
    const absl::StatusOr<Timeline> timeline = ReadTimeline(target_, name);
    if (!timeline.ok()) return timeline.status();
    const std::string directory = name.ToString();
    std::vector<std::string> old;
    if (directory != writing_->directory) {
      if (timeline->end() >= oldest) continue;
      // Bases come first by name: without them nobody takes the rest for complete.
      absl::StatusOr<std::vector<std::string>> all = target_.Files(directory, "");
      if (!all.ok()) return all.status();
      old = *std::move(all);
    } else {
      const auto needed = std::find_if(timeline->bases.rbegin(), timeline->bases.rend(),
                                       [&](const BaseName& base) { return base.mark.time <= oldest; });
      if (needed == timeline->bases.rend()) continue;
      for (const BaseName& base : timeline->bases) {
        if (base.mark.index < needed->mark.index) old.push_back(base.ToString());
      }
      for (const SegmentName& segment : timeline->segments) {
        if (segment.last <= needed->mark.index) old.push_back(segment.ToString());
      }
    }
    if (old.empty()) continue;
    KVD_LOG(kInfo, "removing what is older than the retention from the archive", {"archive", target_.url()},
            {"timeline", directory}, {"files", old.size()});
    if (absl::Status removed = RemoveFiles(directory, old); !removed.ok()) return removed;
    if (directory == writing_->directory) continue;
    if (absl::Status tidied = target_.Tidy(directory); !tidied.ok()) return tidied;
  }
  return absl::OkStatus();
}

}  // namespace kvd::server::archive
