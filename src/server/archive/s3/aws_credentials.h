// The credentials that sign requests, and their renewal.
//
// Thread-compatible.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/clock.h"

namespace kvd::server::archive {

struct AwsCredentials {
  std::string access_key_id;
  std::string secret_access_key;
  std::string session_token;  // empty: none
  std::optional<absl::Time> expiration = std::nullopt;
};

struct CredentialSource {
  // May block. Errors: kUnavailable and kDeadlineExceeded if another attempt may succeed; kCancelled;
  // kPermissionDenied for all others.
  std::function<absl::StatusOr<AwsCredentials>()> fetch;
  // How long credentials are used at most before they are fetched again. Nothing: they never change.
  std::optional<base::Nanos> max_age;
};

// Fetches credentials at their first use, and again some minutes before they expire. If that fails, those in
// use stay until they expire.
class CredentialCache {
 public:
  // `clock` must outlive the object.
  CredentialCache(CredentialSource source, const base::Clock& clock);

  // Errors: those of the source.
  absl::StatusOr<AwsCredentials> Get();
  // Makes the next Get fetch, because a server has refused the credentials. Does nothing and returns false if
  // they never change, or were fetched less than `min_age` ago.
  bool Invalidate(base::Nanos min_age);

 private:
  const CredentialSource source_;
  const base::Clock& clock_;
  std::optional<AwsCredentials> current_;
  base::Nanos fetched_at_{0};  // monotonic
  // On the monotonic clock. After a suspension the store refuses the credentials, which renews them too.
  absl::Duration renew_at_;
  bool failing_ = false;
};

}  // namespace kvd::server::archive
