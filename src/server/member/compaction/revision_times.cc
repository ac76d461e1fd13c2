#include "server/member/compaction/revision_times.h"

#include <cstddef>

#include "base/bytes.h"
#include "base/crc32c.h"

namespace kvd::server {
namespace {

constexpr uint32_t kTimesFormat = 1;
constexpr size_t kTimesFileBytes = 4096;
constexpr size_t kSampleBytes = 16;  // also of the header
constexpr size_t kMostSamples = kTimesFileBytes / kSampleBytes - 1;
constexpr int kSamplesPerRetention = 100;

}  // namespace

RevisionTimes::RevisionTimes(const base::Clock& clock, std::string_view file) : clock_(clock) {
  if (file.size() != kTimesFileBytes ||
      base::LoadBigEndian32(file.data()) != base::Crc32c(0, file.substr(4)) ||
      base::LoadBigEndian32(&file[4]) != kTimesFormat)
    return;
  for (size_t at = kSampleBytes; at < file.size(); at += kSampleBytes) {
    const base::Nanos time =
        base::Nanos(static_cast<int64_t>(base::LoadBigEndian64(&file[at]))) - wall_offset_;
    const auto revision = static_cast<int64_t>(base::LoadBigEndian64(&file[at + 8]));
    if (revision <= 0 || time >= started_) break;
    samples_.push_back({time, revision});
  }
}

bool RevisionTimes::Record(int64_t revision, base::Nanos retention) {
  const base::Nanos jump = WallOffset() - wall_offset_;
  const bool has_jumped = std::chrono::abs(jump) > kClockTolerance;
  if (has_jumped) wall_offset_ += jump;
  if (jump < -kClockTolerance) ForgetInherited();
  const base::Nanos now = clock_.Monotonic();
  if (!samples_.empty() &&
      (revision <= samples_.back().revision || now - samples_.back().time < retention / kSamplesPerRetention))
    return has_jumped;
  samples_.push_back({now, revision});
  if (samples_.size() > kMostSamples) samples_.pop_front();
  return true;
}

int64_t RevisionTimes::Before(base::Nanos age) const {
  int64_t revision = 0;
  for (const Sample& sample : samples_) {
    if (clock_.Monotonic() - sample.time >= age) revision = sample.revision;
  }
  return revision;
}

void RevisionTimes::ForgetInherited() {
  while (!samples_.empty() && samples_.front().time < started_) samples_.pop_front();
}

std::string RevisionTimes::Encode() const {
  std::string file(4, '\0');
  base::AppendBigEndian32(file, kTimesFormat);
  file.resize(kSampleBytes);
  for (const Sample& sample : samples_) {
    base::AppendBigEndian64(file, static_cast<uint64_t>((sample.time + wall_offset_).count()));
    base::AppendBigEndian64(file, static_cast<uint64_t>(sample.revision));
  }
  file.resize(kTimesFileBytes);
  base::StoreBigEndian32(file.data(), base::Crc32c(0, std::string_view(file).substr(4)));
  return file;
}

}  // namespace kvd::server
