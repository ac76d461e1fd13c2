// Quotes names and paths for the commands that messages suggest.
//
// Thread-safety: a pure function.
#pragma once

#include <string>
#include <string_view>

namespace kvd::base {

// `text` as one word of a POSIX shell. It has quotes only if it needs them.
inline std::string ShellWord(std::string_view text) {
  constexpr std::string_view kPlain =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=.,:/@%";
  if (!text.empty() && text.find_first_not_of(kPlain) == std::string_view::npos) return std::string(text);
  std::string word = "'";
  for (const char c : text) word += c == '\'' ? std::string_view("'\\''") : std::string_view(&c, 1);
  return word + "'";
}

}  // namespace kvd::base
