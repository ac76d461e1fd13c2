#include "base/memory_budget.h"

#include <algorithm>

#include "base/check.h"
#include "base/strings.h"

namespace kvd::base {
namespace {

// The log names holders of at least this much.
constexpr size_t kNamedBytes = size_t{1} << 20;
// With this factor, a single holder gets three quarters of a pool.
constexpr double kShareFactor = 12;
// While responses wait, the share of a holder that has some is divided by this. Otherwise many holders of small
// responses would take each byte that becomes free, and a larger response would never fit.
constexpr uint64_t kYield = 16;

uint64_t Minus(uint64_t a, uint64_t b) {
  return a - std::min(a, b);
}

// What one holder may have of a pool in which `used` bytes are charged.
uint64_t ShareOf(uint64_t pool, uint64_t used) {
  if (used >= pool) return 0;
  const auto free = static_cast<double>(pool - used);
  const auto all = static_cast<double>(pool);
  return static_cast<uint64_t>(std::min(kShareFactor * free * free / all, all * 3 / 4));
}

std::string Mebibytes(uint64_t bytes) {
  return StrCat(bytes >> 20, " MiB");
}

}  // namespace

const char* MemoryBudget::NameOf(Refusal refusal) {
  switch (refusal) {
    case Refusal::kRequest:
      return "request";
    case Refusal::kAnswer:
      return "answer";
    case Refusal::kCall:
      return "call";
    case Refusal::kConnection:
      return "connection";
    case Refusal::kCount:
      break;
  }
  return "";
}

MemoryBudget& MemoryBudget::Unlimited() {
  static MemoryBudget& unlimited = *new MemoryBudget;
  return unlimited;
}

void MemoryBudget::SetLimit(uint64_t bytes, bool urgent) {
  limit_.store(bytes);
  urgent_.store(urgent, std::memory_order_relaxed);
  ServeWaits();
}

uint64_t MemoryBudget::RequestShare(size_t more) const {
  const uint64_t all = limit();
  return ShareOf(std::clamp(Minus(all, responses_ + other_), all / 4, all - all / 3), requests_ + more);
}

uint64_t MemoryBudget::ResponseShare(size_t more) const {
  const uint64_t all = limit();
  return ShareOf(std::clamp(Minus(all, requests_ + other_), all / 4, all / 2), responses_ + more);
}

bool MemoryBudget::FitsRequests(size_t held, size_t more) const {
  // A client can connect, call and leave again and again. Nothing else bounds the calls that it leaves behind.
  if (held + more <= kOwnBytes) return ended_ < limit();
  return held + more <= RequestShare(more);
}

bool MemoryBudget::FitsResponses(size_t held, size_t more) const {
  if (held + more <= kOwnBytes) return true;
  return held + more <= ResponseShare(more) / (held > 0 && waiting() > 0 ? kYield : 1);
}

size_t MemoryBudget::WriterShare() const {
  // A response that waits can keep events in memory, which are not charged as responses.
  return std::min(ResponseShare(0) / (waiting() > 0 ? kYield : 1), ShareOf(limit(), used()));
}

bool MemoryBudget::IsShort() const {
  return waiting() > 0 || std::min(RequestShare(0), ResponseShare(0)) < kHugeBytes;
}

std::optional<std::string> MemoryBudget::RefuseAnswer(size_t bytes, bool has_room) {
  if (bytes > kHugeBytes ? HasRoomForLarge(bytes) : has_room || FitsResponses(0, bytes)) return std::nullopt;
  return Refuse(Refusal::kAnswer);
}

std::string MemoryBudget::Refuse(Refusal what) {
  refusals_[static_cast<size_t>(what)].fetch_add(1, std::memory_order_relaxed);
  return StrCat("etcdserver: not enough memory: of --memory-limit=", Mebibytes(process_limit_), " there are ",
                Mebibytes(limit()), " for requests, and ", Mebibytes(used()),
                " are in use; try again later, ask for less at a time, or raise the limit");
}

uint64_t MemoryBudget::refusals() const {
  uint64_t all = 0;
  for (const auto& count : refusals_) all += count.load(std::memory_order_relaxed);
  return all;
}

std::vector<std::pair<std::string, uint64_t>> MemoryBudget::LargestHolders(size_t most) const {
  std::vector<std::pair<std::string, uint64_t>> holders;
  {
    MutexLock lock(mutex_);
    for (const MemoryCharge* charge : large_) holders.emplace_back(charge->holder_, charge->charged());
  }
  if (const uint64_t ended = ended_; ended >= kNamedBytes) holders.emplace_back("cancelled calls", ended);
  std::sort(holders.begin(), holders.end(), [](const auto& a, const auto& b) {
    return a.second != b.second ? a.second > b.second : a.first < b.first;
  });
  if (holders.size() > most) holders.resize(most);
  return holders;
}

void MemoryBudget::AddEnded(const MemoryBytes& bytes) {
  ended_ += bytes.requests;
  Change({}, bytes);
}

void MemoryBudget::RemoveEnded(const MemoryBytes& bytes) {
  ended_ -= bytes.requests;
  Change(bytes, {});
}

// A difference below 0 wraps around, and so does its sum.
void MemoryBudget::Change(const MemoryBytes& before, const MemoryBytes& after) {
  if (after.requests != before.requests) requests_ += after.requests - before.requests;
  if (after.responses != before.responses) responses_ += after.responses - before.responses;
  if (after.other != before.other) other_ += after.other - before.other;
  if (after.requests < before.requests || after.responses < before.responses || after.other < before.other) {
    ServeWaits();
  }
}

void MemoryBudget::ServeWaits() {
  if (waiting() == 0) return;
  const MutexLock lock(mutex_);
  while (!waits_.empty() && FitsResponses(0, waits_.front()->bytes_)) {
    MemoryWait& wait = *waits_.front();
    waits_.pop_front();
    --waiting_;
    responses_ += wait.bytes_;
    wait.granted_ = true;
    wait.on_granted_();
  }
}

void MemoryCharge::Move(const MemoryBytes& steps) {
  const MemoryBytes before = std::exchange(charged_, steps);
  sum_.store(steps.sum(), std::memory_order_relaxed);
  budget_.Change(before, steps);
  const bool is_named = steps.sum() >= kNamedBytes;
  if (is_named == (before.sum() >= kNamedBytes)) return;
  const MutexLock lock(budget_.mutex_);
  if (is_named) {
    budget_.large_.insert(this);
  } else {
    budget_.large_.erase(this);
  }
}

void MemoryWait::Begin(size_t bytes) {
  KVD_CHECK(bytes_ == 0 && bytes > 0 && bytes <= MemoryBudget::kHugeBytes,
            "one wait, for a response that can fit");
  {
    const MutexLock lock(budget_.mutex_);
    bytes_ = bytes;
    place_ = budget_.waits_.insert(budget_.waits_.end(), this);
    ++budget_.waiting_;
  }
  budget_.ServeWaits();
}

void MemoryWait::End() {
  if (bytes_ == 0) return;
  {
    const MutexLock lock(budget_.mutex_);
    if (granted_.exchange(false)) {
      budget_.responses_ -= bytes_;
    } else {
      budget_.waits_.erase(place_);
      --budget_.waiting_;
    }
    bytes_ = 0;
  }
  budget_.ServeWaits();
}

}  // namespace kvd::base
