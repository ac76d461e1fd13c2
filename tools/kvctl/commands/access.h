// What the roles of a user allow, decided as members decide it while authentication is on.
//
// Thread-safety: a pure function of its arguments.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "authpb/auth.pb.h"

namespace kvd::ctl {

// Whether a user may use an interval of keys, and why.
struct AccessAnswer {
  // A permission, and the role that has it.
  struct Grant {
    std::string role;
    authpb::Permission permission;
  };

  std::string user;
  authpb::Permission::Type needed = authpb::Permission::READ;  // or WRITE
  std::vector<Grant> grants;               // if allowed: permissions that together cover the interval
  std::optional<std::string> refused_key;  // if not: the first key of the interval without a permission

  bool allowed() const { return !refused_key.has_value(); }
};

// Looks for permissions among `all` that cover `key` and `range_end`, which are those of a request. Sets
// `grants` or `refused_key` of *answer.
void FindGrants(const std::vector<AccessAnswer::Grant>& all, const std::string& key,
                const std::string& range_end, AccessAnswer* answer);

}  // namespace kvd::ctl
