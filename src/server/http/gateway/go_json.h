// JSON as Go's packages read and write it, and etcd's gateway with them. The error texts are those of
// encoding/json.
//
// Thread-safety: pure functions. They need no more stack for deeply nested values.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace kvd::server {

// Removes the first JSON value from the front of *text and returns it without surrounding blanks; "" if only
// blanks are left. The syntax of the value is correct, but its strings may contain invalid UTF-8.
// Errors: kInvalidArgument, with *text unchanged.
absl::StatusOr<std::string_view> TakeJsonValue(std::string_view* text);

// Appends `text` as a JSON string with quotes. Bytes that are no UTF-8 are replaced by U+FFFD.
// `for_html`: also escapes the characters that encoding/json escapes for HTML. For other JSON there is
// base/json_text.h.
void AppendGoJsonString(std::string* out, std::string_view text, bool for_html);

}  // namespace kvd::server
