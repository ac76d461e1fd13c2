// What the audit log says about a request: the keys and names that it is about. Values, passwords, hashes and
// tokens never get out: a method's row (server/requests/methods.h) names the fields that do.
//
// Thread-safety: pure functions of the encoded request. The time that they take grows with the number of its
// fields, not with their length.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/key_interval.h"
#include "server/requests/methods.h"

namespace kvd::server {

// Whether the request changes something.
bool IsWrite(const ApiMethod& method, std::string_view request);

// Appends members of a JSON object, such as `"key":"a","range_end":"b"`. They are at most `room` bytes, and each
// text at most kShownTextBytes. A text that is not UTF-8 is in base64, under its name with "_base64". For a text
// that is cut, a member with "_bytes" has the whole length. "more":true stands for operations that are left out.
void AppendFacts(const ApiMethod& method, std::string_view request, size_t room, std::string& out);
void AppendKeys(const base::KeyInterval& keys, std::string& out);
// One text, under the same rules.
void AppendText(std::string_view name, std::string_view text, std::string& out);

inline constexpr size_t kShownTextBytes = 300;  // with its escapes

}  // namespace kvd::server
