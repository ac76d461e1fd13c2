#include "progress.h"

#include <algorithm>
#include <utility>

#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "go_format.h"

namespace kvd::ctl {
namespace {

constexpr absl::Duration kBetween = absl::Milliseconds(200);
constexpr char kClearLine[] = "\r\x1b[K";

}  // namespace

Progress::Progress(std::ostream* terminal, std::string what, uint64_t total_bytes)
    : terminal_(terminal),
      what_(std::move(what)),
      total_bytes_(total_bytes),
      start_(base::SteadyNow()),
      shown_(start_) {}

Progress::~Progress() {
  if (terminal_ != nullptr && shown_ != start_) *terminal_ << kClearLine << std::flush;
}

void Progress::Advance(uint64_t bytes) {
  done_ += bytes;
  if (terminal_ == nullptr) return;
  const absl::Time now = base::SteadyNow();
  if (now - shown_ >= kBetween) Show(now);
}

void Progress::Show(absl::Time now) {
  shown_ = now;
  const double seconds = absl::ToDoubleSeconds(now - start_);
  const double rate = static_cast<double>(done_) / seconds;
  std::string line = base::StrCat(kClearLine, what_);
  if (total_bytes_ > 0) {
    // The end comes after the last byte: files have to be written to the disk.
    const uint64_t done = std::min(done_, total_bytes_);
    base::StrAppend(&line, "  ", done * 100 / total_bytes_, " %");
    base::StrAppend(&line, "  ", HumanBytes(static_cast<uint64_t>(rate)), "/s  ",
                    static_cast<int64_t>(static_cast<double>(total_bytes_ - done) / rate + 1), " s left");
  } else {
    base::StrAppend(&line, "  ", HumanBytes(done_), "  ", HumanBytes(static_cast<uint64_t>(rate)), "/s");
  }
  *terminal_ << line << std::flush;
}

}  // namespace kvd::ctl
