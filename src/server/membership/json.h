// Writing the JSON that members keep and send about themselves. Only this folder includes it.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace kvd::server::json_internal {

// Appends a string in quotes, byte for byte as Go's encoder writes it: <, > and & are escaped, and bytes that
// are not UTF-8 become U+FFFD.
void AppendString(std::string* out, std::string_view text);
// Appends ["a","b"], or null for an empty list, as Go writes a nil slice.
void AppendStrings(std::string* out, const std::vector<std::string>& texts);

}  // namespace kvd::server::json_internal
