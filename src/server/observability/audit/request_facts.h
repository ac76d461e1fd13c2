// What the audit log says about a request: the keys and names that it is about. Values, passwords, hashes and
// tokens never get out: a method's row in the table names the fields that do.
//
// Thread-safety: pure functions of the encoded request. The time that they take grows with the number of its
// fields, not with their length.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/types/span.h"
#include "base/key_interval.h"

namespace kvd::server {

// A field of a request that is shown.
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

struct AuditedMethod {
  enum class Access {
    kNone,  // health checks, which are never recorded
    kRead,
    kWrite,          // also logins, and backups, which contain everything
    kWriteByAction,  // a read if the field 1, the action, is 0
    kTxn,            // a write unless all operations are ranges
  };
  std::string_view name;  // "/package.Service/Method"
  Access access;
  absl::Span<const ShownField> fields;
};

// All methods that kvd serves.
absl::Span<const AuditedMethod> AuditedMethods();
// Null if kvd does not serve a method of this name.
const AuditedMethod* FindAuditedMethod(std::string_view name);

// Whether the request changes something.
bool IsWrite(const AuditedMethod& method, std::string_view request);

// Appends members of a JSON object, such as `"key":"a","range_end":"b"`. They are at most `room` bytes, and each
// text at most kShownTextBytes. A text that is not UTF-8 is in base64, under its name with "_base64". For a text
// that is cut, a member with "_bytes" has the whole length. "more":true stands for operations that are left out.
void AppendFacts(const AuditedMethod& method, std::string_view request, size_t room, std::string& out);
void AppendKeys(const base::KeyInterval& keys, std::string& out);
// One text, under the same rules.
void AppendText(std::string_view name, std::string_view text, std::string& out);

inline constexpr size_t kShownTextBytes = 300;  // with its escapes

}  // namespace kvd::server
