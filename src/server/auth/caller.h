// Who makes a request.
#pragma once

#include <cstdint>
#include <string>

#include "common/errors/error.h"

namespace kvd::server {

// The user that a request was authenticated as, and the revision of the users and roles at that time. Empty
// while authentication is off.
struct Caller {
  std::string user = {};
  uint64_t auth_revision = 0;  // 0: the request names no user
  // Why what the request names is not valid, for example a token that has expired. Every check returns it.
  Error refused = Error::kOk;

  bool is_anonymous() const { return auth_revision == 0; }
};

}  // namespace kvd::server
