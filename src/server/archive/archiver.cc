#include "server/archive/archiver.h"

#include <algorithm>
#include <cmath>
#include <future>
#include <set>
#include <string>
#include <utility>

#include "base/backoff.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/archive/encryption.h"
#include "server/archive/files.h"
#include "server/archive/retention.h"
#include "server/archive/scrubber.h"
#include "server/archive/segment_writer.h"

namespace kvd::server::archive {
namespace {

constexpr WallTime kLongestMarkReadMs = 1000;
constexpr base::Nanos kRetry = std::chrono::seconds(5);
constexpr base::Nanos kWarnEvery = std::chrono::minutes(1);
constexpr base::Nanos kCleanEvery = std::chrono::hours(1);
// After a gap, a timeline costs a new base. Where the target is too slow for the cluster, the gaps follow one
// another, and the member shall not write bases all the time.
constexpr base::Nanos kAfterGap = std::chrono::seconds(10);
constexpr int kAfterGapTimes = 4;
// The same holds for a target that loses or hides each base. The pause doubles up to this.
constexpr base::Nanos kLongestRepairPause = std::chrono::minutes(10);
// Between two hashes of the store for one base. The second one is needed only if the first one was lost.
constexpr base::Nanos kHashAgain = std::chrono::minutes(10);
// A new epoch gets its ID just after the first election. A cluster with members of etcd may have none for a
// long time.
constexpr base::Nanos kWaitForEpoch = std::chrono::seconds(3);
// Until its timeline has begun, nothing shows a further restore which revisions a restored cluster uses.
constexpr base::Nanos kLookSoon = std::chrono::milliseconds(100);
// A follower keeps entries for the archive unless it seems to be given up, or is not the leader's.
constexpr WallTime kGivenUpMs = 300'000;
// For a check, beyond its interval.
constexpr base::Nanos kCheckTime = std::chrono::seconds(2);
// A slow link must have time for a part of a base, which the next leader would begin anew.
constexpr base::Nanos kLongestCall = std::chrono::minutes(5);
// While the leader writes. Each probe leaves a version in a bucket that keeps them.
constexpr base::Nanos kProbeEvery = std::chrono::hours(1);
constexpr std::string_view kProbePrefix = "probe-";

WallTime Milliseconds(base::Nanos time) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
}

}  // namespace

// The state of a leader for one timeline.
struct Archiver::Writing {
  Writing(Target& target, std::unique_ptr<SegmentWriter> opened)
      : segments(std::move(opened)),
        scrubber(target, segments->archived()),
        retention(target, scrubber, segments->timeline()) {}

  const std::unique_ptr<SegmentWriter> segments;
  Scrubber scrubber;
  Retention retention;

  base::Nanos pumped_at{0};
  bool has_gap = false;  // the log no longer has the next entry
  bool scrub_is_due = false;
  base::Nanos next_clean{0};
  base::Nanos next_hash{0};

  bool found_damage = false;             // since the last base
  std::optional<base::Nanos> next_base;  // nothing until a check has found a base
  uint64_t base_bytes = 0;
  uint64_t bytes_since_base = 0;

  // A later timeline of the same cluster: its end, and since when it has had that end.
  std::optional<WallTime> later_end;
  base::Nanos later_end_since{0};

  std::set<std::string> warned_of;  // the directories of rivals
};

Archiver::Archiver(const ArchiverOptions& options, Target& target, LogSource& source,
                   base::Executor& executor, base::Executor& timer)
    : options_(options),
      target_(target),
      source_(source),
      executor_(executor),
      timer_(timer),
      role_(executor),
      random_(options.seed),
      before_term_(WallNow()),
      watch_(target, options.cluster_id) {}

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
  if (const std::optional<raft::Term> term = source_.leads_in(); term && writing_ == nullptr) {
    // Even a restored cluster that stops at once leaves its revision in the archive.
    term_ = term;
    Write();
  }
  if (writing_ == nullptr || source_.leads_in() != term_) return;
  const std::optional<RecordedHash> hash = ReadyHash();
  absl::Status written = writing_->segments->Flush();
  if (written.ok() && hash) written = WriteHash(*hash);
  if (written.ok()) return MakeMissingBase();
  KVD_LOG(kWarn, "the archive misses the last entries", {"archive", target_.url()}, {"error", written});
}

// A short program may never run for long enough to reach Maintain.
void Archiver::MakeMissingBase() {
  role_.AssertHeld();
  CheckNow();
  if (!found_ || found_->own->problem.ok()) return;
  writing_->pumped_at = Now();  // WriteMeanwhile cancels the base after one mark_interval
  const absl::Status made = MakeBase();
  if (made.ok()) return;
  KVD_LOG(kWarn,
          "the archive cannot restore the newest state; run the member until it has written a base backup",
          {"archive", target_.url()}, {"error", made});
}

base::Nanos Archiver::age() const {
  const WallTime newest = newest_.load(std::memory_order_relaxed);
  if (newest == 0) return Now() - started_;
  // The stored time may come from a clock that was ahead.
  return std::max<base::Nanos>(Now() - newest_seen_.load(), std::chrono::milliseconds(WallNow() - newest));
}

bool Archiver::restorable() const {
  return Now().count() < restorable_until_ns_.load(std::memory_order_relaxed);
}

Archiver::Ability Archiver::ability() const {
  if (has_wrong_key_) return Ability::kWrongKey;
  const base::Nanos now = Now();
  const base::Nanos fails_since = std::min(checks_fail_since_.load(), writes_fail_since_.load());
  if (now - UsualAge() >= fails_since || now - kLongestCall >= checked_until_.load())
    return Ability::kFailing;
  return now >= able_from_.load() && now < checked_until_.load() ? Ability::kAble : Ability::kUnsure;
}

std::string Archiver::error() const {
  const base::MutexLock lock(mutex_);
  return error_;
}

void Archiver::SetError(const absl::Status& status) {
  const base::MutexLock lock(mutex_);
  error_ = std::string(status.message());
}

base::Nanos Archiver::UsualAge() const {
  return 3 * std::max(options_.sync_interval, options_.mark_interval) + kRetry;
}

base::Nanos Archiver::Patience() const {
  return std::max(kWarnEvery, 3 * options_.sync_interval);
}

void Archiver::Run() {
  role_.AssertHeld();
  if (stopping_) return;
  const WallTime time = WallNow();
  CautiousWallNow();
  if (const std::optional<raft::Term> term = source_.leads_in(); term != term_) {
    // Another member may have written meanwhile.
    term_ = term;
    leads_since_ = Now();
    writing_.reset();
    next_attempt_ = next_check_ = base::Nanos(0);
  }
  const uint64_t epoch = source_.State().epoch;
  if (epoch != checked_epoch_) {
    next_check_ = base::Nanos(0);
    was_whole_ = false;
  }
  // The log of a forced cluster continues that of the epoch before.
  const uint64_t written = writing_ == nullptr ? 0 : writing_->segments->epoch();
  if (epoch != 0 && written != 0 && epoch != written) writing_.reset();
  if (term_) {
    Write();
  } else {
    before_term_ = time;
  }
  Check();
  if (!term_) ProbeIfDue();
  if (writing_ != nullptr) Maintain();
  const bool may_begin_soon = !source_.has_leader() || AwaitsEpoch() ||
                              (term_ && writing_ == nullptr && source_.other_writers().incomplete);
  executor_.PostAfter(may_begin_soon ? std::min(kLookSoon, options_.mark_interval) : options_.mark_interval,
                      [this] { Run(); });
}

bool Archiver::AwaitsEpoch() const {
  role_.AssertHeld();
  return term_ && writing_ == nullptr && Now() - leads_since_ < kWaitForEpoch && source_.State().epoch == 0;
}

void Archiver::WarnIfBehind() {
  if (stopping_) return;
  if (source_.leads_in() && age() > Patience()) {
    KVD_LOG(
        kWarn, "the archive is behind: the newest states cannot be restored", {"archive", target_.url()},
        {"newest-restorable-seconds-ago", std::chrono::duration_cast<std::chrono::seconds>(age()).count()});
  }
  timer_.PostAfter(kWarnEvery, [this] { WarnIfBehind(); });
}

void Archiver::TakeMarks() {
  if (stopping_) return;
  // A member that is behind would give its old state the time of now. So would a read that has taken long.
  if (source_.has_leader()) {
    source_.AskCurrent([this, asked = WallNow(), begun = Now()](LogSource::Position applied) {
      if (Milliseconds(Now() - begun) <= kLongestMarkReadMs)
        marks_.Record(applied, WallNow(), std::min(asked, WallNow()));
    });
  }
  timer_.PostAfter(options_.mark_interval, [this] { TakeMarks(); });
}

// --- Every member. ---

void Archiver::Check() {
  role_.AssertHeld();
  if (!stopping_ && Now() >= next_check_) CheckNow();
}

void Archiver::MeasureRoom() {
  role_.AssertHeld();
  const base::Nanos now = Now();
  const std::chrono::duration<double, std::chrono::hours::period> passed =
      now - std::exchange(measured_at_, now);
  hourly_bytes_ *= std::exp(-passed.count());
  const std::optional<uint64_t> free = target_.FreeBytes();
  const base::MutexLock lock(mutex_);
  room_ = free ? std::optional(Room{*free, static_cast<uint64_t>(hourly_bytes_)}) : std::nullopt;
}

std::optional<Archiver::Room> Archiver::room() const {
  const base::MutexLock lock(mutex_);
  return room_;
}

void Archiver::CheckNow() {
  role_.AssertHeld();
  MeasureRoom();
  std::optional<ChainWatch::Written> written;
  if (writing_ != nullptr) {
    written = ChainWatch::Written{writing_->segments->timeline(), writing_->segments->archived(),
                                  writing_->scrubber.damaged()};
  }
  checked_epoch_ = source_.State().epoch;
  absl::StatusOr<ChainWatch::Found> found = watch_.Check(written, checked_epoch_);
  next_check_ = Now() + options_.sync_interval;
  if (!found.ok()) {
    found_.reset();
    restorable_until_ns_.store(0, std::memory_order_relaxed);
    checks_fail_since_ = std::min(checks_fail_since_.load(), Now());
    able_from_ = base::Nanos::max();
    ReportUpkeep(found.status());
    return;
  }
  found_ = *std::move(found);
  // If the whole target was away, failed writes say nothing about the next ones.
  if (checks_fail_since_.exchange(base::Nanos::max()) != base::Nanos::max())
    writes_fail_since_ = base::Nanos::max();
  const bool key_fits = writing_ != nullptr || (found_->newest != nullptr && found_->newest->timeline.newest);
  if (key_fits) has_wrong_key_ = false;
  const absl::Status key = key_fits ? absl::OkStatus() : CheckKey();
  if (key.ok())
    checked_until_ = Now() + 2 * std::max(options_.sync_interval, options_.mark_interval) + kCheckTime;
  if (!term_) ReportUpkeep(key);
  const absl::Status problem =
      found_->newest == nullptr ? absl::NotFoundError("the archive is empty") : found_->newest->problem;
  if (newest_.exchange(found_->restorable_until) != found_->restorable_until && newest_ != 0)
    newest_seen_ = Now();
  restorable_until_ns_.store(problem.ok() ? (Now() + Patience()).count() : 0, std::memory_order_relaxed);
  if (was_whole_ && !problem.ok()) {
    KVD_LOG(kWarn, "the newest state cannot be restored from the archive until it has a new base backup",
            {"archive", target_.url()}, {"error", problem});
    CountBreak();
  }
  was_whole_ = problem.ok();
  if (was_whole_ && key.ok() && writes_fail_since_.load() == base::Nanos::max()) SetError(absl::OkStatus());
  if (writing_ != nullptr) writing_->scrub_is_due = true;
  if (!term_) Follow();
}

absl::Status Archiver::CheckKey() {
  const absl::StatusOr<Encryption> found =
      FindEncryption(target_, options_.cluster_id, source_.State().epoch);
  if (!found.ok()) return found.status();
  const bool has_key = !target_.key_id().empty();
  const LogSource::OtherWriters others = source_.other_writers();
  std::string_view refusal;
  if (*found == Encryption::kOtherKey) {
    refusal =
        "the archive is encrypted with a key that this member does not have: name that key in "
        "--backup-encryption-key-file. To use another key, or none, give all members a new --backup-to";
  } else if (*found == Encryption::kNone || (*found == Encryption::kUndecided && !has_key)) {
    // This member would decide whether the archive is encrypted from now on.
    if (others.incomplete) return absl::CancelledError("the settings of a voter are not known yet");
    if (has_key ? others.some_without_key : others.some_with_key)
      refusal = "only some voters have --backup-encryption-key-file: give it to all of them";
  }
  has_wrong_key_ = !refusal.empty();
  return refusal.empty() ? absl::OkStatus() : absl::FailedPreconditionError(std::string(refusal));
}

void Archiver::CheckAllNames() {
  role_.AssertHeld();
  watch_.Forget();
  next_check_ = base::Nanos(0);
  Check();
}

void Archiver::CountBreak() {
  role_.AssertHeld();
  was_whole_ = false;
  breaks_.fetch_add(1, std::memory_order_relaxed);
}

void Archiver::Follow() {
  role_.AssertHeld();
  if (found_->newest == nullptr || found_->newest->timeline.segments.empty()) return;
  const Timeline& timeline = found_->newest->timeline;
  if (WallNow() - timeline.end() > kGivenUpMs) {
    source_.KeepAfter(std::nullopt);
    return;
  }
  KeepLogFor(source_, timeline.segments.back().last);
  marks_.RemoveThrough(timeline.segments.back().last);
}

void Archiver::ProbeIfDue() {
  role_.AssertHeld();
  const base::Nanos interval = std::max(options_.sync_interval, options_.mark_interval);
  if (stopping_ || Now() < probed_at_ + interval || !found_ || has_wrong_key_ ||
      Now() >= checked_until_.load() || !source_.has_leader() || !source_.votes())
    return;
  const uint64_t refused = std::max(refused_bytes_.load(), source_.other_writers().refused_bytes);
  const bool may_be_needed = refused > 0 || Now() > newest_seen_.load() + 2 * interval;
  if (!may_be_needed && able_from_.load() != base::Nanos::max() && Now() < probed_at_ + kProbeEvery) return;
  const bool is_first = probed_at_ == base::Nanos::min();
  const absl::Status written = Probe(std::clamp<uint64_t>(refused, 1, 2 * options_.segment_bytes));
  probed_at_ = Now();
  if (!written.ok()) {
    NoteFailedWrite();
    return ReportUpkeep(written);
  }
  refused_bytes_ = 0;
  writes_fail_since_ = base::Nanos::max();
  // If the target has failed for all members, the leader gets the time to notice that it is back.
  able_from_ = std::min(able_from_.load(), is_first ? Now() : Now() + 2 * kRetry);
}

// In the timeline, whose directory may belong to the user of another member.
absl::Status Archiver::Probe(uint64_t bytes) {
  role_.AssertHeld();
  const std::string name = NameWithNumber(kProbePrefix, options_.member_id);
  const bool has_timeline = found_->newest != nullptr;
  const std::string directory = has_timeline ? found_->newest->timeline.directory() : "." + name;
  const std::string path = base::StrCat(directory, "/", name);
  absl::Status written = PutBytes(target_, path, std::string(bytes, '\n'));
  // A writer needs no permission to delete. The next probe replaces one that stays.
  if (written.ok()) target_.Remove(path).IgnoreError();
  if (!has_timeline) target_.Tidy(directory).IgnoreError();
  return written;
}

// --- The leader. ---

void Archiver::Write() {
  role_.AssertHeld();
  if (Now() < next_attempt_) return;
  if (writing_ == nullptr) {
    if (Now() < next_timeline_) return;
    if (AwaitsEpoch() && !stopping_) return;
    if (const absl::Status key = CheckKey(); !key.ok()) return ReportWrite(key);
    absl::StatusOr<std::unique_ptr<SegmentWriter>> opened =
        SegmentWriter::Open({target_, source_, marks_, executor_.clock(), options_.cluster_id,
                             options_.sync_interval, options_.segment_bytes, *term_, before_term_},
                            random_.Next());
    if (!opened.ok()) return ReportWrite(opened.status());
    writing_ = std::make_unique<Writing>(target_, *std::move(opened));
    found_.reset();
    next_check_ = base::Nanos(0);
  }
  Writing& writing = *writing_;
  if (writing.has_gap) return;
  const uint64_t files = writing.segments->files_written();
  // A hash is of use only with the entries up to it.
  const std::optional<RecordedHash> hash = ReadyHash();
  const absl::Status pumped = hash && hash->index > writing.segments->archived() ? writing.segments->Flush()
                                                                                 : writing.segments->Pump();
  const uint64_t bytes = writing.segments->TakeWrittenBytes();
  written_bytes_.fetch_add(bytes, std::memory_order_relaxed);
  writing.bytes_since_base += bytes;
  hourly_bytes_ += static_cast<double>(bytes);
  if (writing.segments->files_written() != files) next_check_ = base::Nanos(0);
  writing.has_gap = absl::IsOutOfRange(pumped);
  if (!writing.has_gap) ReportWrite(pumped.ok() && hash ? WriteHash(*hash) : pumped);
}

// A segment that fails, even for good, does not end the work: a base is useful without the segments after it.
absl::Status Archiver::WriteMeanwhile() {
  role_.AssertHeld();
  if (Now() - writing_->pumped_at < options_.mark_interval) return absl::OkStatus();
  if (stopping_) return absl::CancelledError("the member stops");
  if (source_.leads_in() != term_) return absl::CancelledError("another member leads");
  Write();
  Check();
  writing_->pumped_at = Now();
  return absl::OkStatus();
}

absl::Status Archiver::WriteWhileWhole() {
  role_.AssertHeld();
  if (absl::Status go_on = WriteMeanwhile(); !go_on.ok()) return go_on;
  const bool broken = writing_->has_gap || (found_ && !found_->own->problem.ok());
  return broken ? absl::CancelledError("the archive needs a new base backup") : absl::OkStatus();
}

void Archiver::Maintain() {
  role_.AssertHeld();
  Writing& writing = *writing_;
  writing.pumped_at = Now();
  if (writing.has_gap || IsSuperseded()) {
    KVD_LOG(kWarn, "the timeline of the archive has ended; a new timeline with a new base backup will follow",
            {"archive", target_.url()},
            {"reason", writing.has_gap ? "the archive lacks entries that the log no longer has"
                                       : "a later timeline exists, and nobody writes it"});
    if (was_whole_) CountBreak();
    next_timeline_ = Now() + std::max(kAfterGap, kAfterGapTimes * base_took_);
    writing_.reset();
    return;
  }
  if (writing.scrub_is_due) RecordRivals();
  Scrub();
  RemoveOld();  // before a base, since the target may be full
  if (!BaseIsDue()) return AskHash();

  const base::Nanos start = Now();
  const bool repairs = writing.found_damage || !found_->own->problem.ok();
  const absl::Status made = MakeBase();
  writing.next_clean = base::Nanos(0);
  // Each attempt reads the whole store, and a target that has space for segments may have none for a base.
  base::Nanos pause = made.ok() ? base::Nanos(0) : kWarnEvery;
  if (repairs) {
    pause = base::Backoff{3 * options_.sync_interval, kLongestRepairPause}.Nth(repairs_++);
  }
  if (repairs || !made.ok()) next_base_attempt_ = Now() + std::max(pause, kAfterGapTimes * (Now() - start));
  if (!made.ok()) ReportWrite(made);
}

// A restore takes the timeline that was begun last. That can be one of a leader that was deposed at once.
bool Archiver::IsSuperseded() {
  role_.AssertHeld();
  if (!found_) return false;
  std::optional<WallTime> end;
  if (found_->newest != found_->own) end = found_->newest->timeline.end();
  if (std::exchange(writing_->later_end, end) != end) writing_->later_end_since = Now();
  return end && Now() - writing_->later_end_since > Patience();
}

// The epoch that came first finds the other one, and tells it through a file in its timeline.
void Archiver::RecordRivals() {
  role_.AssertHeld();
  if (!found_) return;
  const Timeline& own = found_->own->timeline;
  std::set<std::string> rivals = found_->rivals;
  for (const TimelineName& other : found_->later_others) {
    const std::string directory = other.ToString();
    if (rivals.contains(directory)) continue;
    absl::Status put = PutMarker(target_, own.directory(), base::StrCat(kRivalPrefix, directory));
    if (!put.ok()) return ReportUpkeep(put);
    ReportUpkeep(PutMarker(target_, directory, base::StrCat(kRivalPrefix, own.directory())));
    rivals.insert(directory);
  }
  for (const std::string& rival : rivals) {
    if (!writing_->warned_of.insert(rival).second) continue;
    KVD_LOG(kWarn,
            "another cluster with the same cluster ID has written to the archive, such as a trial restore; "
            "give it another --backup-to. A restore needs --timeline while the archive has both timelines",
            {"archive", target_.url()}, {"timeline", own.directory()}, {"other-timeline", rival});
  }
}

void Archiver::Scrub() {
  role_.AssertHeld();
  if (!found_ || !found_->own->problem.ok() || !writing_->scrub_is_due) return;
  const std::shared_ptr<const Chain> chain = found_->own;
  if (!writing_->next_base) {
    const WallTime age = std::max<WallTime>(0, WallNow() - chain->timeline.bases.back().mark.time);
    writing_->next_base = Now() + options_.base_interval - std::chrono::milliseconds(age);
  }
  const absl::StatusOr<bool> intact =
      writing_->scrubber.Step(chain->timeline, [this] { return WriteWhileWhole(); });
  writing_->scrub_is_due = false;
  if (!intact.ok()) return ReportUpkeep(intact.status());
  if (*intact) {
    if (!writing_->found_damage) repairs_ = 0;
    return;
  }
  writing_->found_damage = true;
  CountBreak();
  CheckAllNames();
}

// A clock that jumps ahead would make all files look expired. So a jump counts only when it has lasted for the retention.
WallTime Archiver::CautiousWallNow() {
  role_.AssertHeld();
  constexpr WallTime kJumpMs = 60'000;
  const WallTime offset = WallNow() - Milliseconds(Now());
  if (offset < wall_offset_ + kJumpMs || Now() - wall_trusted_at_ >= options_.retention) {
    wall_offset_ = offset;
    wall_trusted_at_ = Now();
  }
  return wall_offset_ + Milliseconds(Now());
}

void Archiver::RemoveOld() {
  role_.AssertHeld();
  if (Now() < writing_->next_clean || !found_ || !found_->own->problem.ok()) return;
  if (!is_full_ && Now() < started_ + std::min(options_.clock_wait, options_.retention)) return;
  LogSource::OtherWriters others = source_.other_writers();
  if (others.incomplete) return;
  others.retentions.push_back(options_.retention);
  const auto [shortest, longest] = std::ranges::minmax(others.retentions);
  writing_->next_clean = Now() + kCleanEvery;
  if (shortest <= base::Nanos(0)) return;
  const WallTime now = CautiousWallNow();
  ReportUpkeep(writing_->retention.RemoveBefore(now - Milliseconds(longest), now,
                                                [this] { return WriteWhileWhole(); }));
  CheckAllNames();
}

bool Archiver::BaseIsDue() const {
  role_.AssertHeld();
  const Writing& writing = *writing_;
  if (!found_ || stopping_ || Now() < std::max(next_base_attempt_, next_attempt_)) return false;
  return !found_->own->problem.ok() || writing.found_damage ||
         source_.differences() != differences_at_base_ ||
         (writing.next_base && Now() >= *writing.next_base) ||
         writing.bytes_since_base >
             std::max(options_.min_entry_bytes, options_.entries_per_base * writing.base_bytes);
}

absl::Status Archiver::MakeBase() {
  role_.AssertHeld();
  Writing& writing = *writing_;
  const base::Nanos start = Now();
  const WallTime time = WallNow();
  const uint64_t differences = source_.differences();
  absl::StatusOr<LogSource::Image> image = source_.MakeImage([this] { return WriteMeanwhile(); });
  if (!image.ok()) return image.status();
  // A base beyond the last segment would look like a gap. The next Write reports a failure.
  if (!writing.has_gap && writing.segments->archived() < image->position.index)
    writing.segments->Flush().IgnoreError();
  // The time at which the state was read, or one before.
  const BaseName name{{image->position.index, image->position.revision, time}};
  const auto next = [&]() -> absl::StatusOr<std::string> {
    if (absl::Status go_on = WriteMeanwhile(); !go_on.ok()) return go_on;
    return image->read(kPieceBytes);
  };
  const std::string& directory = writing.segments->directory();
  absl::Status put = target_.PutSized(base::StrCat(directory, "/", name.ToString()), image->bytes, next);
  if (!put.ok()) return put;
  base_took_ = Now() - start;
  differences_at_base_ = differences;
  writing.found_damage = false;
  writing.next_base = start + options_.base_interval;
  writing.base_bytes = image->bytes;
  writing.bytes_since_base = 0;
  writing.next_hash = base::Nanos(0);
  written_bytes_.fetch_add(image->bytes, std::memory_order_relaxed);
  CheckAllNames();
  AskHash();
  KVD_LOG(kInfo, "the archive has a new base backup", {"archive", target_.url()}, {"timeline", directory},
          {"revision", image->position.revision}, {"bytes", image->bytes},
          {"took-ms", Milliseconds(base_took_)});
  return absl::OkStatus();
}

// The newest base gets one hash of the whole store, of its own state or a later one.
void Archiver::AskHash() {
  role_.AssertHeld();
  if (!found_ || !found_->own->problem.ok() || Now() < writing_->next_hash) return;
  const Timeline& timeline = found_->own->timeline;
  if (!timeline.hashes.empty() && timeline.hashes.back().mark.index >= timeline.bases.back().mark.index)
    return;
  {
    base::MutexLock lock(mutex_);
    if (hash_ || std::exchange(hashing_, true)) return;
  }
  writing_->next_hash = Now() + Patience();
  source_.AskStoreHash([this](std::optional<RecordedHash> hash) {
    {
      base::MutexLock lock(mutex_);
      hashing_ = false;
      hash_ = hash;
    }
    executor_.Post([this] {
      role_.AssertHeld();
      if (!stopping_ && writing_ != nullptr) Write();
    });
  });
}

std::optional<RecordedHash> Archiver::ReadyHash() {
  base::MutexLock lock(mutex_);
  return hash_;
}

absl::Status Archiver::WriteHash(const RecordedHash& hash) {
  role_.AssertHeld();
  const HashName name{{hash.index, hash.revision, WallNow()}};
  SegmentBuilder file(options_.cluster_id, name.mark);
  file.Add(hash);
  const std::string path = base::StrCat(writing_->segments->directory(), "/", name.ToString());
  if (absl::Status put = PutBytes(target_, path, std::move(file).Finish()); !put.ok()) return put;
  // Under load, a base that was made meanwhile needs another hash, and has set the time for it.
  if (writing_->next_hash > base::Nanos(0)) writing_->next_hash = Now() + kHashAgain;
  watch_.Forget();
  next_check_ = base::Nanos(0);
  base::MutexLock lock(mutex_);
  hash_.reset();
  return absl::OkStatus();
}

void Archiver::ReportWrite(const absl::Status& status) {
  role_.AssertHeld();
  if (status.ok()) {
    if (failing_) KVD_LOG(kInfo, "the archive is written again", {"archive", target_.url()});
    failing_ = false;
    refused_bytes_ = 0;
    writes_fail_since_ = base::Nanos::max();
    able_from_ = std::min(able_from_.load(), Now());
    return;
  }
  if (stopping_ || absl::IsCancelled(status)) return;
  failures_.fetch_add(1, std::memory_order_relaxed);
  next_attempt_ = Now() + kRetry;
  SetError(status);
  is_full_ |= absl::IsResourceExhausted(status);
  if (!has_wrong_key_) {
    NoteFailedWrite();
    refused_bytes_ = std::max<uint64_t>(writing_ == nullptr ? 0 : writing_->segments->refused_bytes(), 1);
  }
  if (failing_ && Now() < next_warning_) return;
  failing_ = true;
  next_warning_ = Now() + kWarnEvery;
  KVD_LOG(kWarn, "cannot write the archive; trying again", {"archive", target_.url()}, {"error", status},
          {"newest-restorable-seconds-ago", std::chrono::duration_cast<std::chrono::seconds>(age()).count()});
}

void Archiver::NoteFailedWrite() {
  writes_fail_since_ = std::min(writes_fail_since_.load(), Now());
  able_from_ = base::Nanos::max();
}

void Archiver::ReportUpkeep(const absl::Status& status) {
  role_.AssertHeld();
  if (status.ok() || stopping_ || absl::IsCancelled(status)) return;
  SetError(status);
  failures_.fetch_add(1, std::memory_order_relaxed);
  if (Now() < next_upkeep_warning_) return;
  next_upkeep_warning_ = Now() + kWarnEvery;
  KVD_LOG(kWarn, "cannot check the archive, or remove its old files; trying again",
          {"archive", target_.url()}, {"error", status});
}

}  // namespace kvd::server::archive
