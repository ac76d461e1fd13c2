// Finds the end of a JSON object in a text that grows, and looks at each byte only once. It does not check the syntax:
// TakeJsonValue (go_json.h) does that for the complete object.
//
// Thread-compatible.
#pragma once

#include <cstddef>
#include <string_view>
#include <utility>

namespace kvd::server {

class JsonSplitter {
 public:
  // The length of the object that `text` begins with; 0 while it is incomplete. The next call then needs a text that
  // begins with this one. A text that begins with anything but an object has its whole length.
  size_t LengthOfFirst(std::string_view text) {
    if (!text.starts_with('{')) return text.size();
    while (seen_ < text.size()) {
      const char c = text[seen_++];
      if (in_string_) {
        if (c == '\\') ++seen_;
        in_string_ = c != '"';
      } else if (c == '"') {
        in_string_ = true;
      } else if (c == '{') {
        ++depth_;
      } else if (c == '}' && --depth_ == 0) {
        return std::exchange(seen_, 0);
      }
    }
    return 0;
  }

 private:
  size_t seen_ = 0;  // beyond the text after a backslash at its end
  size_t depth_ = 0;
  bool in_string_ = false;
};

}  // namespace kvd::server
