#include "terminal_text.h"

#include <unistd.h>

#include <algorithm>
#include <string_view>

#include "common/kubernetes/tree.h"

namespace kvd::ctl {

TerminalText::TerminalText(std::ostream& to, int descriptor)
    : to_(to), is_terminal_(isatty(descriptor) == 1) {}

std::streamsize TerminalText::xsputn(const char* text, std::streamsize size) {
  const std::string_view all(text, static_cast<size_t>(size));
  for (size_t at = 0; at < all.size();) {
    const size_t end = std::min(all.find_first_of("\n\t", at), all.size());
    to_ << k8s::Printable(all.substr(at, end - at)) << all.substr(end, 1);
    at = end + 1;
  }
  return to_ ? size : 0;
}

TerminalText::int_type TerminalText::overflow(int_type character) {
  if (character == traits_type::eof()) return 0;
  const char byte = traits_type::to_char_type(character);
  return xsputn(&byte, 1) == 1 ? character : traits_type::eof();
}

int TerminalText::sync() {
  return to_.flush() ? 0 : -1;
}

}  // namespace kvd::ctl
