#include "server/archive/s3/aws_credentials.h"

#include <algorithm>
#include <utility>

#include "base/log.h"

namespace kvd::server::archive {
namespace {

constexpr absl::Duration kRenewAhead = absl::Minutes(5);
// For credentials that seem to be expired when they arrive, because this machine's clock is ahead.
constexpr absl::Duration kShortestUse = absl::Seconds(1);
constexpr absl::Duration kAfterFailedRenewal = absl::Seconds(10);

}  // namespace

CredentialCache::CredentialCache(CredentialSource source, const base::Clock& clock)
    : source_(std::move(source)), clock_(clock) {}

absl::StatusOr<AwsCredentials> CredentialCache::Get() {
  if (current_ && absl::FromChrono(clock_.Monotonic()) < renew_at_) return *current_;
  absl::StatusOr<AwsCredentials> fetched = source_.fetch();
  const absl::Time now = absl::FromUnixNanos(clock_.Wall().count());
  if (fetched.ok()) {
    const absl::Duration left = fetched->expiration.value_or(absl::InfiniteFuture()) - now;
    absl::Duration use = std::max({left - kRenewAhead, left / 2, kShortestUse});
    if (source_.max_age) use = std::min(use, absl::FromChrono(*source_.max_age));
    current_ = *fetched;
    fetched_at_ = clock_.Monotonic();
    renew_at_ = absl::FromChrono(clock_.Monotonic()) + use;
    failing_ = false;
    return fetched;
  }
  if (!current_ || absl::IsCancelled(fetched.status())) return fetched;
  const absl::Time expiration = current_->expiration.value_or(absl::InfiniteFuture());
  if (now >= expiration) return fetched;
  if (!std::exchange(failing_, true)) {
    KVD_LOG(kWarn, "cannot renew the credentials for the archive; those in use stay",
            {"error", fetched.status()});
  }
  renew_at_ = absl::FromChrono(clock_.Monotonic()) + std::min(kAfterFailedRenewal, expiration - now);
  return *current_;
}

bool CredentialCache::Invalidate(base::Nanos min_age) {
  if (!source_.max_age || clock_.Monotonic() - fetched_at_ < min_age) return false;
  renew_at_ = -absl::InfiniteDuration();
  return true;
}

}  // namespace kvd::server::archive
