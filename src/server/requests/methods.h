// The table of all gRPC methods. A row has what the layers around a handler need to know about its method: the JSON
// gateway, the admission, the audit log and the usage meter.
//
// Thread-safety: immutable.
#pragma once

#include <cstdint>
#include <string_view>

#include "absl/types/span.h"

namespace kvd::server {

// A field of a request that the audit log shows. Values, passwords, hashes and tokens must not be among them.
struct ShownField {
  enum class Kind {
    kBytes,    // a string, or bytes that need not be text
    kList,     // of strings
    kNumber,   // in decimal
    kId,       // of a member or lease, in hexadecimal
    kChoice,   // an enum; `choices` has the names
    kMessage,  // its fields are `inner`
  };
  uint32_t number;  // in the proto file
  std::string_view name;
  Kind kind = Kind::kBytes;
  absl::Span<const std::string_view> choices = {};
  absl::Span<const ShownField> inner = {};
};

struct ApiMethod {
  // Which members serve the method. The gate checks the caller's permission in each of its operations.
  struct Access {
    bool admitted = true;         // false: the call does not pass Gate::Admit
    bool on_learner = false;      // a serializable Range is also served by a learner
    bool without_quorum = false;  // it is about the member that is asked; see also api/out_of_service.h
  };
  enum class Effect {
    kUnrecorded,  // health checks
    kRead,
    kWrite,         // also logins, and backups, which contain everything
    kByAction,      // a read if the field 1, the action, is 0
    kByOperations,  // a transaction: a write unless all operations are ranges
  };

  std::string_view name;   // "/package.Service/Method"
  std::string_view route;  // of the JSON gateway; empty: none
  Access access;
  Effect effect;
  absl::Span<const ShownField> fields = {};
  std::string_view older_route = {};
};

absl::Span<const ApiMethod> ApiMethods();
// Null if there is no method of this name.
const ApiMethod* FindApiMethod(std::string_view name);

}  // namespace kvd::server
