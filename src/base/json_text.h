// Writes strings as JSON.
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace kvd::base {

// The spellings of Go's two encoders, where the bytes have to equal etcd's.
struct JsonStyle {
  bool html = false;   // encoding/json: escapes <, >, &, U+2028 and U+2029
  bool proto = false;  // protojson: writes \b and \f, and does not escape U+FFFD
};

// Appends `text` with JSON's escapes, without quotes. If that takes more than `room` bytes, appends only the
// beginning that fits. Bytes that are not UTF-8 become U+FFFD. Returns how much of `text` was appended, in
// bytes.
size_t AppendJsonText(std::string& out, std::string_view text, size_t room = std::string::npos,
                      JsonStyle style = {});

// Appends `text` as a JSON string, with quotes.
inline void AppendJsonString(std::string& out, std::string_view text, JsonStyle style = {}) {
  out.push_back('"');
  AppendJsonText(out, text, std::string::npos, style);
  out.push_back('"');
}

}  // namespace kvd::base
