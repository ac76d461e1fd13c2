// The text of a local token. A member gives one for a login that no quorum has confirmed, so the majority may have
// changed the password since. Only that member knows the token, as a simple token, and forgets it when it applies
// such a change. The text has the time of the login, from which the gate knows the token's age.
//
// Thread-safety: a value.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"

namespace kvd::server {

struct LocalToken {
  // Nothing for a text of another form. The result does not prove that a member has given the token.
  static std::optional<LocalToken> Read(std::string_view token);
  // `random` is a text of letters.
  std::string Text(std::string_view random) const;

  // A recovery token, of a running member that has lost its leader. It permits only calls about the member itself,
  // and ends with the next leader.
  bool for_recovery = false;
  base::Nanos given_at{0};  // on the member's monotonic clock
};

}  // namespace kvd::server
