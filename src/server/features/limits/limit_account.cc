#include "server/features/limits/limit_account.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/escaping.h"
#include "base/binary_size.h"
#include "base/key_interval.h"
#include "base/log.h"
#include "kvdpb/usage.pb.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// For so long a refusal is reported, and no further one is logged.
constexpr base::Nanos kRecent = std::chrono::minutes(1);
constexpr double kNearFill = 0.8;

}  // namespace

LimitAccount::LimitAccount(WriteLimit limit, const storage::Store& store, LimitRates rates)
    : limit_(std::move(limit)),
      range_end_(base::PrefixRangeEnd(limit_.prefix)),
      store_(store),
      rates_(std::move(rates)) {
  MeasureAgain();
}

PrefixSpace LimitAccount::Measure(FreeSpace free) {
  PrefixSpace space{.max_bytes = limit_.max_bytes, .free = free};
  if (!limit_.user.empty()) return space;
  // Read first, so that a change in between counts twice rather than not at all.
  const int64_t written = written_;
  const base::KeyInterval keys = limit_.prefix.empty()
                                     ? base::KeyInterval::All()
                                     : base::KeyInterval::FromRequest(limit_.prefix, range_end_);
  space.live = store_.LiveBytes(keys);
  space.history = store_.HistoryBytes(keys);
  for (const std::string_view stored : WriteLimit::kKeys) {
    if (stored.starts_with(limit_.prefix))
      space.live -= store_.LiveBytes(base::KeyInterval::Between(stored, base::PrefixRangeEnd(stored)));
  }
  live_base_ = space.live - written;
  total_base_ = space.live + space.history - written;
  return space;
}

PrefixSpace LimitAccount::WithPutsUnderWay(PrefixSpace space) const {
  const int64_t bytes = bytes_under_way_, growth = growth_under_way_;
  space.live += growth;
  space.history += bytes - growth;
  space.free.bytes -= bytes;
  return space;
}

bool LimitAccount::HasAmpleSpace(const PutSizes& sizes, FreeSpace free) const {
  if (limit_.max_bytes == 0) return true;
  const int64_t live = live_base_;
  const PrefixSpace at_most = WithPutsUnderWay({limit_.max_bytes, live + written_, total_base_ - live, free});
  // Sizes that are too large count while their requests are under way. They must leave room for the other requests.
  return growth_under_way_ + sizes.growth <= (limit_.max_bytes - at_most.live) / 8 &&
         JudgeSpace(at_most, sizes, [] { return false; }) == SpaceVerdict::kFits;
}

LimitAccount::Refusal LimitAccount::RefuseForRate(std::string_view cause, base::Nanos now) {
  return Refuse({limit_.user.empty() ? Error::kTooManyWrites : Error::kUserWritesTooMuch,
                 base::StrCat(DescribeRate(), ", and ", cause), ""},
                now);
}

std::optional<LimitAccount::Refusal> LimitAccount::CheckSpace(const PutSizes& sizes, FreeSpace free,
                                                              absl::FunctionRef<bool()> marks_deletions,
                                                              base::Nanos now) {
  if (HasAmpleSpace(sizes, free)) return std::nullopt;
  const PrefixSpace space = Measure(free);
  const SpaceVerdict verdict = JudgeSpace(WithPutsUnderWay(space), sizes, marks_deletions);
  if (verdict == SpaceVerdict::kFits) return std::nullopt;
  return Refuse(Describe(space, verdict == SpaceVerdict::kHistoryIsFull), now);
}

std::string LimitAccount::Subject() const {
  return base::StrCat(limit_.user.empty() ? "the prefix \"" : "the user \"",
                      absl::Utf8SafeCHexEscape(limit_.user), absl::CHexEscape(limit_.prefix), "\"");
}

std::string LimitAccount::DescribeRate() const {
  std::string text = Subject() + " may have ";
  if (limit_.writes_per_second > 0) base::StrAppend(&text, limit_.writes_per_second, " writes");
  if (limit_.writes_per_second > 0 && limit_.bytes_per_second > 0) text += " and ";
  if (limit_.bytes_per_second > 0) text += base::ExactBinarySize(limit_.bytes_per_second);
  return text + " per second";
}

LimitAccount::Refusal LimitAccount::Describe(const PrefixSpace& space, bool by_history) const {
  std::string use = base::StrCat(", and has ", base::RoundedBinarySize(space.live), " of keys");
  if (by_history) {
    base::StrAppend(&use, " and ", base::RoundedBinarySize(space.history),
                    " of history, which counts until a compaction while the store is short of space");
  }
  return {Error::kPrefixFull, base::StrCat(Subject(), " may take ", base::ExactBinarySize(limit_.max_bytes)),
          std::move(use)};
}

LimitAccount::Refusal LimitAccount::Refuse(Refusal refusal, base::Nanos now) {
  const base::MutexLock lock(mutex_);
  ++refusals_;
  refused_at_ = now;
  last_reason_ = refusal.limit + refusal.use;
  if (now - kRecent >= logged_at_) {
    logged_at_ = now;
    KVD_LOG(kWarn, "a limit refuses writes",
            {limit_.user.empty() ? "prefix" : "user", limit_.user + limit_.prefix}, {"reason", last_reason_},
            {"refusals", refusals_});
  }
  return refusal;
}

void LimitAccount::Begin(const PutSizes& sizes, bool is_renewal) {
  if (rates_.all != nullptr) rates_.ToWaitFor(is_renewal)->Promise({sizes.puts, sizes.bytes});
  bytes_under_way_ += sizes.bytes;
  growth_under_way_ += sizes.growth;
}

void LimitAccount::End(const PutSizes& sizes, bool is_renewal) {
  Begin({-sizes.puts, -sizes.bytes, -sizes.growth}, is_renewal);
}

void LimitAccount::Count(int64_t bytes, WriteCost puts) {
  written_ += bytes;
  const base::MutexLock lock(mutex_);
  puts_ += puts;
}

int64_t LimitAccount::Promised() {
  return limit_.max_bytes > 0 ? std::max<int64_t>(-Measure({}).excess(), 0) : 0;
}

kvdpb::LimitUse LimitAccount::Report(FreeSpace free, base::Nanos now) {
  const PrefixSpace space = Measure(free);
  kvdpb::LimitUse use;
  use.set_prefix(limit_.prefix);
  use.set_user(limit_.user);
  use.set_max_bytes(limit_.max_bytes);
  use.set_writes_per_second(limit_.writes_per_second);
  use.set_bytes_per_second(limit_.bytes_per_second);
  if (rates_.all != nullptr)
    use.set_waiting(static_cast<uint32_t>(rates_.all->waiting() + rates_.renewals->waiting()));
  use.set_bytes(space.live);
  use.set_old_bytes(space.history);
  if (limit_.max_bytes > 0) use.set_fill(std::max(FillOfKeys(space), FillOfHistory(space)));
  if (use.fill() >= kNearFill) {
    use.set_state(use.fill() >= 1 ? kvdpb::LimitUse::REFUSING : kvdpb::LimitUse::NEAR);
    const Refusal coming = Describe(space, FillOfHistory(space) >= kNearFill);
    use.set_reason(coming.limit + coming.use);
  }
  const base::MutexLock lock(mutex_);
  use.set_puts(static_cast<uint64_t>(puts_.puts));
  use.set_put_bytes(static_cast<uint64_t>(puts_.bytes));
  use.set_refusals(refusals_);
  if (now - kRecent < refused_at_) {
    use.set_state(kvdpb::LimitUse::REFUSING);
    if (use.reason().empty()) use.set_reason(last_reason_);
  } else if (use.state() == kvdpb::LimitUse::OK && use.waiting() > 0) {
    use.set_state(kvdpb::LimitUse::NEAR);
    use.set_reason(DescribeRate() + ", so writes wait for their turn");
  }
  return use;
}

}  // namespace kvd::server
