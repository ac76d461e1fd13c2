#include "server/node/integrity/file_scrub.h"

#include <algorithm>
#include <chrono>
#include <string_view>
#include <utility>
#include <vector>

#include "base/backoff.h"
#include "base/log.h"
#include "base/uncached_file.h"
#include "storage/engine/damage.h"
#include "storage/store.h"
#include "wal/synced_mark.h"
#include "wal/verify.h"

namespace kvd::server {
namespace {

// A member that has just started needs its disk to catch up.
constexpr base::Nanos kScrubStartDelay = std::chrono::seconds(10);
// A new member has only files that it has just written, and its first clients often load much data.
constexpr base::Nanos kScrubDelayOfNewMember = std::chrono::minutes(10);
// The wall clock may jump, so the scrub looks at it at least this often. Also the pause after an error.
constexpr base::Nanos kScrubLongestWait = std::chrono::minutes(1);
constexpr base::Nanos kScrubFirstRemovalPause = std::chrono::seconds(1);

// A position is one of these and the name of a file. The files of the log come last.
constexpr std::string_view kScrubDatabase = "database/";
constexpr std::string_view kScrubLog = "log/";

std::string ScrubFileName(const std::string& path) {
  return path.substr(path.rfind('/') + 1);
}

double ScrubSeconds(base::Nanos time) {
  return std::chrono::duration<double>(time).count();
}

}  // namespace

FileScrub::FileScrub(Options options, storage::Store& store, base::FileSystem& fs, base::Executor& executor)
    : options_(std::move(options)),
      store_(store),
      executor_(executor),
      start_delay_(store.applied().index == 0 ? kScrubDelayOfNewMember : kScrubStartDelay),
      fs_(fs),
      role_(executor) {}

void FileScrub::Start() {
  executor_.Post([this] {
    role_.AssertHeld();
    progress_ = ReadScrubProgress(fs_, options_.member_dir);
    executor_.PostAfter(std::min(options_.interval, start_delay_), [this] {
      VerifyKnownDamage();
      BeginPassIfDue();
    });
    base::MutexLock lock(mutex_);
    stats_.completed = progress_.completed;
  });
}

void FileScrub::Stop() {
  base::MutexLock lock(mutex_);
  stopped_ = true;
  stopping_.NotifyAll();
}

// Otherwise a restart would hide the damage until the next pass.
void FileScrub::VerifyKnownDamage() {
  role_.AssertHeld();
  const std::set<std::string> known = ReadDamagedFiles(fs_, options_.member_dir);
  if (known.empty()) return;
  for (const std::string& path : store_.Files()) {
    if (known.contains(ScrubFileName(path)) && absl::IsCancelled(VerifyDatabaseFile(path))) return;
  }
  PublishDamagedFiles();
}

absl::Status FileScrub::VerifyDatabaseFile(const std::string& path) {
  const base::CopyWatch::Own own(options_.copies, path);
  storage::DamageProbe probe;
  absl::Status verified = store_.VerifyFile(path, [this](size_t bytes) { return Pace(bytes); });
  const std::optional<std::string>& damage = probe.damage();
  if (!damage) {
    if (verified.ok() && damaged_files_.erase(ScrubFileName(path)) > 0) PublishDamagedFiles();
    return verified;
  }
  KVD_LOG(kError, "the scrub has found a damaged file of the database", {"path", path}, {"error", *damage},
          {"advice", "check the disk"});
  damaged_files_.insert(ScrubFileName(path));
  PublishDamagedFiles();
  return absl::OkStatus();
}

void FileScrub::ForgetUnusedFiles() {
  if (damaged_files_.empty()) return;
  std::set<std::string> used;
  for (const std::string& path : store_.Files()) used.insert(ScrubFileName(path));
  if (std::erase_if(damaged_files_, [&used](const std::string& name) { return !used.contains(name); }) > 0) {
    PublishDamagedFiles();
  }
}

void FileScrub::PublishDamagedFiles() {
  if (absl::Status saved = WriteDamagedFiles(fs_, options_.member_dir, damaged_files_); !saved.ok()) {
    KVD_LOG(kWarn, "cannot save the list of damaged files", {"error", saved});
  }
  if (damaged_files_.empty()) store_.ForgetDamage();
}

void FileScrub::BeginPassIfDue() {
  role_.AssertHeld();
  ForgetUnusedFiles();
  if (progress_.position.empty()) {
    const base::Nanos now = executor_.clock().Wall();
    const base::Nanos age = now - progress_.started;
    if (progress_.started != base::Nanos(0) && age >= base::Nanos(0) && age < options_.interval) {
      executor_.PostAfter(std::min(options_.interval - age, kScrubLongestWait), [this] { BeginPassIfDue(); });
      return;
    }
    progress_.started = now;
    progress_.position = kScrubDatabase;
  }
  if (absl::Status listed = ListFiles(); !listed.ok()) return RetryLater(listed);
  VerifyNext();
}

// A file that is created during a pass may sort before the position. The next pass reads it.
absl::Status FileScrub::ListFiles() {
  const absl::StatusOr<std::vector<wal::SegmentName>> segments = wal::ListSegments(fs_, options_.wal_dir);
  if (!segments.ok()) return segments.status();
  files_.clear();
  const auto add = [this](std::string_view kind, const std::string& path) {
    role_.AssertHeld();
    std::string position = std::string(kind) + ScrubFileName(path);
    if (position > progress_.position) files_.push_back({std::move(position), path});
  };
  for (const std::string& path : store_.Files()) add(kScrubDatabase, path);
  for (const wal::SegmentName& name : *segments)
    add(kScrubLog, base::JoinPath(options_.wal_dir, name.ToString()));
  std::sort(files_.begin(), files_.end(),
            [](const Item& a, const Item& b) { return a.position < b.position; });
  return absl::OkStatus();
}

void FileScrub::VerifyNext() {
  role_.AssertHeld();
  if (files_.empty()) {
    progress_.completed = executor_.clock().Wall();
    progress_.position.clear();
    SaveProgress();
    KVD_LOG(kInfo, "finished the scrub of the database and the log",
            {"took-seconds", ScrubSeconds(progress_.completed - progress_.started)});
    executor_.Post([this] { BeginPassIfDue(); });
    base::MutexLock lock(mutex_);
    stats_.completed = progress_.completed;
    ++stats_.passes;
    return;
  }
  const Item item = std::move(files_.front());
  files_.pop_front();
  const absl::Status verified =
      item.position.starts_with(kScrubLog) ? VerifyLogSegment(item.path) : VerifyDatabaseFile(item.path);
  if (absl::IsCancelled(verified)) return;
  if (!verified.ok()) return RetryLater(verified);
  progress_.position = item.position;
  SaveProgress();
  executor_.Post([this] { VerifyNext(); });
}

absl::Status FileScrub::VerifyLogSegment(const std::string& path) {
  wal::SegmentName name;
  wal::SegmentName::Parse(ScrubFileName(path), &name);
  if (damaged_segment_ && name.sequence <= *damaged_segment_) return absl::OkStatus();
  const auto pace = [this](size_t bytes) { return Pace(bytes); };
  const auto open = [this, &pace](const std::string& file) -> absl::StatusOr<std::unique_ptr<base::File>> {
    const base::CopyWatch::Own own(options_.copies, file);
    if (!fs_.is_real()) return fs_.Open(file, base::FileSystem::Mode::kRead);
    const absl::StatusOr<base::ResolvedPath> at = fs_.Resolve(file, base::FileSystem::Access::kRead);
    return at.ok() ? base::OpenUncached(at->name, pace) : at.status();
  };
  const base::CopyWatch::Own own_mark(options_.copies, wal::kSyncedMarkName);
  const auto verify = [&] { return wal::VerifySegment(fs_, options_.wal_dir, name, open); };
  absl::Status verified = verify();
  // The member may have cut the segment during the first read.
  if (absl::IsDataLoss(verified)) verified = verify();
  if (!absl::IsDataLoss(verified)) return verified;
  KVD_LOG(kError,
          "the scrub has found a damaged segment of the log; the member cannot restart until it has removed "
          "the segment",
          {"error", verified}, {"advice", "check the disk"});
  if (!std::exchange(damaged_segment_, name.sequence)) {
    executor_.Post([this] { RemoveDamagedSegment(kScrubFirstRemovalPause); });
  }
  base::MutexLock lock(mutex_);
  ++stats_.damaged_segments;
  stats_.log_damaged = true;
  return absl::OkStatus();
}

void FileScrub::RemoveDamagedSegment(base::Nanos pause) {
  role_.AssertHeld();
  const uint64_t damaged = damaged_segment_.value_or(0);
  const absl::StatusOr<std::vector<wal::SegmentName>> segments = wal::ListSegments(fs_, options_.wal_dir);
  if (!segments.ok() || segments->empty() || segments->front().sequence <= damaged) {
    options_.abandon_segment(damaged);
    executor_.PostAfter(pause, [this, pause] {
      RemoveDamagedSegment(base::Backoff{pause, kScrubLongestWait}.After(pause));
    });
    return;
  }
  KVD_LOG(kInfo, "removed the damaged segment of the log; the database has its entries",
          {"sequence", damaged});
  damaged_segment_.reset();
  base::MutexLock lock(mutex_);
  stats_.log_damaged = false;
}

void FileScrub::RetryLater(const absl::Status& error) {
  KVD_LOG(kWarn, "the scrub cannot read a file; it will try again", {"error", error});
  executor_.PostAfter(std::min(options_.interval, kScrubLongestWait), [this] { BeginPassIfDue(); });
  base::MutexLock lock(mutex_);
  ++stats_.errors;
}

void FileScrub::SaveProgress() {
  if (absl::Status saved = WriteScrubProgress(fs_, options_.member_dir, progress_); !saved.ok()) {
    KVD_LOG(kWarn, "cannot save the progress of the scrub", {"error", saved});
  }
}

bool FileScrub::Pace(size_t bytes) {
  base::MutexLock lock(mutex_);
  base::Nanos now = executor_.clock().Monotonic();
  for (; !stopped_ && now < next_read_; now = executor_.clock().Monotonic()) {
    stopping_.WaitFor(mutex_, next_read_ - now);
  }
  if (stopped_) return false;
  if (options_.bytes_per_second > 0) {
    next_read_ = now + base::Nanos(static_cast<int64_t>(bytes * 1'000'000'000 / options_.bytes_per_second));
  }
  stats_.bytes += bytes;
  return true;
}

void FileScrub::Collect(base::MetricSink& sink) const {
  base::MutexLock lock(mutex_);
  sink.Gauge("kvd_scrub_interval_seconds", "The time between the starts of two scrubs.",
             ScrubSeconds(options_.interval));
  sink.Gauge("kvd_scrub_last_complete_timestamp_seconds",
             "When the scrub last had read every file of the database and the log; 0: never.",
             ScrubSeconds(stats_.completed));
  sink.Counter("kvd_scrub_passes_total", "Complete passes of the scrub.", static_cast<double>(stats_.passes));
  sink.Counter("kvd_scrub_read_bytes_total", "Bytes that the scrub has requested from the disk.",
               static_cast<double>(stats_.bytes));
  sink.Counter("kvd_scrub_errors_total", "Files that the scrub could not open.",
               static_cast<double>(stats_.errors));
  sink.Counter("kvd_scrub_damaged_log_segments_total",
               "Damaged segments of the log that the scrub has found.",
               static_cast<double>(stats_.damaged_segments));
  sink.Gauge("kvd_scrub_log_damaged",
             "1 while the log has a damaged segment, with which the member could not restart.",
             stats_.log_damaged ? 1 : 0);
}

}  // namespace kvd::server
