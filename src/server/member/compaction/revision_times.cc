#include "server/member/compaction/revision_times.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"

namespace kvd::server {
namespace {

constexpr uint32_t kTimesFormat = 1;
constexpr size_t kTimesFileBytes = 4096;
constexpr size_t kPairBytes = 16;  // the header, a sample, the end of the samples, and the retention
constexpr size_t kRunBytes = 4;
constexpr size_t kMostSamples = (kTimesFileBytes - 3 * kPairBytes) / (kPairBytes + kRunBytes);
constexpr int kSamplesPerRetention = 100;

std::pair<base::Nanos, int64_t> LoadTimeAndRevision(const char* bytes) {
  return {base::Nanos(static_cast<int64_t>(base::LoadBigEndian64(bytes))),
          static_cast<int64_t>(base::LoadBigEndian64(bytes + 8))};
}

void AppendTimeAndRevision(std::string& file, base::Nanos time, int64_t revision) {
  base::AppendBigEndian64(file, static_cast<uint64_t>(time.count()));
  base::AppendBigEndian64(file, static_cast<uint64_t>(revision));
}

}  // namespace

RevisionTimes::RevisionTimes(const base::Clock& clock, std::string_view file) : clock_(clock) {
  if (file.size() != kTimesFileBytes ||
      base::LoadBigEndian32(file.data()) != base::Crc32c(0, file.substr(4)) ||
      base::LoadBigEndian32(&file[4]) != kTimesFormat)
    return;
  base::Nanos time = clock_.Monotonic();
  for (size_t at = kPairBytes; at < file.size(); at += kPairBytes) {
    const auto [wall, revision] = LoadTimeAndRevision(&file[at]);
    if (revision <= 0) break;
    samples_.push_back({time, revision, wall});
  }
  if (base::LoadBigEndian64(&file[8]) == 0 || samples_.size() > kMostSamples) {
    while (samples_.size() > kMostSamples) samples_.pop_front();
    return;
  }
  const std::string_view rest = file.substr((samples_.size() + 2) * kPairBytes);
  const auto [kept_time, kept_revisions] = LoadTimeAndRevision(rest.data());
  retention_ = {kept_time, kept_revisions};
  for (size_t i = samples_.size(); i-- > 0;) {
    time -= std::chrono::milliseconds(base::LoadBigEndian32(&rest[kPairBytes + i * kRunBytes]));
    samples_[i].time = time;
  }
}

bool RevisionTimes::Record(int64_t revision, base::Nanos kept, const KeyRetention& retention) {
  bool has_changed = std::exchange(retention_, retention) != retention;
  if (std::chrono::abs(WallOffset() - wall_offset_) > kClockTolerance) {
    wall_offset_ = WallOffset();
    has_changed = true;
  }
  if (!samples_.empty()) {
    const Sample& last = samples_.back();
    // The clock of an earlier run was ahead. Such a sample ages only within a run, and the runs may all be short.
    // A clock that is behind all samples may be the wrong one itself.
    const bool is_from_future =
        stop_offset_ && last.wall > clock_.Wall() + kClockTolerance && samples_.front().wall <= clock_.Wall();
    if (revision <= last.revision || (AgeOf(last) < kept / kSamplesPerRetention && !is_from_future))
      return has_changed;
  }
  samples_.push_back({clock_.Monotonic(), revision});
  if (samples_.size() > kMostSamples) samples_.pop_front();
  return true;
}

void RevisionTimes::CountStops(bool counts) {
  stop_offset_ = counts ? std::optional(std::min(stop_offset_.value_or(base::Nanos::max()), WallOffset()))
                        : std::nullopt;
}

base::Nanos RevisionTimes::AgeOf(const Sample& sample) const {
  const base::Nanos time =
      sample.wall && stop_offset_ ? std::min(sample.time, *sample.wall - *stop_offset_) : sample.time;
  return clock_.Monotonic() - time;
}

int64_t RevisionTimes::Before(base::Nanos age) const {
  int64_t revision = 0;
  for (const Sample& sample : samples_) {
    if (AgeOf(sample) >= age) revision = sample.revision;
  }
  return revision;
}

std::string RevisionTimes::Encode() const {
  std::string file(4, '\0');
  base::AppendBigEndian32(file, kTimesFormat);
  base::AppendBigEndian64(file, 1);
  for (const Sample& sample : samples_)
    AppendTimeAndRevision(file, sample.wall.value_or(sample.time + wall_offset_), sample.revision);
  file.append(kPairBytes, '\0');
  AppendTimeAndRevision(file, retention_.time, retention_.revisions);
  for (size_t i = 0; i < samples_.size(); ++i) {
    const base::Nanos next = i + 1 < samples_.size() ? samples_[i + 1].time : clock_.Monotonic();
    const int64_t run = (next - samples_[i].time) / std::chrono::milliseconds(1);
    base::AppendBigEndian32(file, static_cast<uint32_t>(std::min<int64_t>(run, UINT32_MAX)));
  }
  file.resize(kTimesFileBytes);
  base::StoreBigEndian32(file.data(), base::Crc32c(0, std::string_view(file).substr(4)));
  return file;
}

}  // namespace kvd::server
