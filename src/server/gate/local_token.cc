#include "server/gate/local_token.h"

#include <cstdint>

#include "absl/strings/numbers.h"
#include "base/strings.h"
#include "server/auth/simple_tokens.h"

namespace kvd::server {
namespace {

constexpr std::string_view kLocalPrefix = "local-";
constexpr std::string_view kRecoveryPrefix = "recovery-";

}  // namespace

std::optional<LocalToken> LocalToken::Read(std::string_view token) {
  const bool recovery = token.starts_with(kRecoveryPrefix);
  if (!recovery && !token.starts_with(kLocalPrefix)) return std::nullopt;
  token.remove_prefix((recovery ? kRecoveryPrefix : kLocalPrefix).size());
  int64_t nanos = 0;
  if (!absl::SimpleAtoi(base::ToAbsl(token.substr(0, token.find('-'))), &nanos)) return std::nullopt;
  return LocalToken{.for_recovery = recovery, .given_at = base::Nanos(nanos)};
}

// With the first index of the log, other members refuse the token without waiting for its login.
std::string LocalToken::Text(std::string_view random) const {
  return SimpleTokens::Name(
      base::StrCat(for_recovery ? kRecoveryPrefix : kLocalPrefix, given_at.count(), "-", random),
      /*index=*/1);
}

}  // namespace kvd::server
