#include "embed/shared_history.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <string>
#include <tuple>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "embed/byte_locks.h"

namespace kvd::embed {
namespace {

// The areas do not touch, because the kernel joins the adjacent locks of one file.
constexpr int64_t kAlsoWithoutSpaceByte = SharedHistory::kFirstByte;
constexpr int64_t kRevisionsArea = int64_t{1} << 60;
constexpr int64_t kSecondsArea = int64_t{2} << 60;
constexpr int64_t kAllHistory = int64_t{1} << 59;  // the highest number in an area

constexpr int kSamplesPerHistory = 100;

}  // namespace

absl::Status SharedHistory::Announce(const server::Config& config) {
  const int64_t seconds = std::chrono::ceil<std::chrono::seconds>(config.auto_compaction_period).count();
  own_seconds_ = seconds;
  compacts_for_space_ = config.no_space_compaction;
  const int64_t revisions = config.auto_compaction_revisions;
  const int64_t byte =
      seconds > 0 ? kSecondsArea + seconds
                  : kRevisionsArea + (revisions > 0 ? std::min(revisions, kAllHistory) : kAllHistory);
  const bool is_locked = LockBytes(file_, F_RDLCK, {byte}) &&
                         (config.no_space_compaction || LockBytes(file_, F_RDLCK, {kAlsoWithoutSpaceByte}));
  if (!is_locked) return absl::ErrnoToStatus(errno, "cannot lock shared/tuning");
  server::KeyRetention stated{config.auto_compaction_period, revisions};
  if (!stated.is_set()) return absl::OkStatus();
  stated.Cover(OfOthers());
  std::string note;
  base::AppendBigEndian64(note, static_cast<uint64_t>(stated.time.count()));
  base::AppendBigEndian64(note, static_cast<uint64_t>(stated.revisions));
  // A store on a full volume must open. The lock still counts then.
  std::ignore = pwrite(file_.fd, note.data(), note.size(), 0);
  return absl::OkStatus();
}

server::KeyRetention SharedHistory::OfOthers() const {
  constexpr int64_t kMostSeconds = base::Nanos::max() / std::chrono::seconds(2);
  return {std::chrono::seconds(std::min(Longest(kSecondsArea, kAllHistory), kMostSeconds)),
          Longest(kRevisionsArea, kAllHistory - 1)};
}

server::KeyRetention SharedHistory::TakeStated() {
  server::KeyRetention stated = OfOthers();
  std::array<char, 16> note{};
  if (pread(file_.fd, note.data(), note.size(), 0) != std::ssize(note)) return stated;
  std::ignore = ftruncate(file_.fd, 0);
  stated.Cover({base::Nanos(static_cast<int64_t>(base::LoadBigEndian64(note.data()))),
                static_cast<int64_t>(base::LoadBigEndian64(&note[8]))});
  return stated;
}

int64_t SharedHistory::OldestWanted(const server::PlannedCompaction& plan) {
  const bool only_stated = plan.is_short_of_space && compacts_for_space_ &&
                           !WouldConflict(file_, F_WRLCK, {kAlsoWithoutSpaceByte});
  const std::lock_guard lock(mutex_);
  const int64_t revisions = Longest(kRevisionsArea, only_stated ? kAllHistory - 1 : kAllHistory);
  const std::chrono::seconds age(Longest(kSecondsArea, kAllHistory));
  int64_t oldest = std::min(plan.revision, plan.current_revision - revisions);
  if (age.count() > own_seconds_) oldest = std::min(oldest, RevisionBefore(age, plan.current_revision));
  if (plan.is_offer) {
    // The member applies its own time by itself.
    return only_stated && own_seconds_ == 0 && (revisions > 0 || age.count() > 0) ? oldest : 0;
  }
  if (plan.revision > 0 && revisions == kAllHistory && !std::exchange(has_warned_, true))
    KVD_LOG(kWarn,
            "while a process without the option `history` has the shared store open, all old revisions are "
            "kept until space runs short");
  return oldest;
}

int64_t SharedHistory::Longest(int64_t first, int64_t most) const {
  int64_t longest = 0;
  while (longest < most) {
    const auto higher = ConflictingLock(file_, F_WRLCK, {first + longest + 1, most - longest});
    if (!higher) break;
    longest = std::max(longest + 1, higher->first - first);
    if (higher->length != 1) return kAllHistory;  // no lock of this class
  }
  return longest;
}

int64_t SharedHistory::RevisionBefore(std::chrono::seconds age, int64_t current_revision) {
  const Time now = Now();
  const auto age_of = [now](const Sample& sample) { return now - sample.time; };
  const std::chrono::duration<double> wanted = age;  // the longest one does not fit into nanoseconds
  if (samples_.empty() || age_of(samples_.back()) >= wanted / kSamplesPerHistory)
    samples_.push_back({now, current_revision});
  while (samples_.size() > 1 && age_of(samples_[1]) >= wanted) samples_.pop_front();
  return age_of(samples_.front()) >= wanted ? samples_.front().revision : 0;
}

}  // namespace kvd::embed
