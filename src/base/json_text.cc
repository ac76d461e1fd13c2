#include "base/json_text.h"

#include <array>

#include "base/utf8.h"

namespace kvd::base {
namespace {

constexpr std::string_view kReplacement = "\\ufffd";

}  // namespace

size_t AppendJsonText(std::string& out, std::string_view text, size_t room, JsonStyle style) {
  constexpr char kHex[] = "0123456789abcdef";
  const size_t before = out.size();
  size_t i = 0;
  while (i < text.size()) {
    const size_t length = Utf8SequenceLength(text, i);
    const auto c = static_cast<unsigned char>(text[i]);
    std::array<char, 6> escape = {'\\', 'u', '0', '0', kHex[c >> 4], kHex[c & 15]};
    std::string_view piece = text.substr(i, length);
    if (length == 0) {
      piece = style.proto ? "\xef\xbf\xbd" : kReplacement;
    } else if (c == '"' || c == '\\') {
      escape[1] = text[i];
      piece = {escape.data(), 2};
    } else if (c == '\n' || c == '\r' || c == '\t') {
      escape[1] = c == '\n' ? 'n' : c == '\r' ? 'r' : 't';
      piece = {escape.data(), 2};
    } else if (style.proto && (c == '\b' || c == '\f')) {
      piece = c == '\b' ? "\\b" : "\\f";
    } else if (style.html && (piece == "\xe2\x80\xa8" || piece == "\xe2\x80\xa9")) {
      piece = piece.back() == '\xa8' ? "\\u2028" : "\\u2029";
    } else if (c < 0x20 || (style.html && (c == '<' || c == '>' || c == '&'))) {
      piece = {escape.data(), escape.size()};
    }
    if (piece.size() > room - (out.size() - before)) break;
    out.append(piece);
    i += length == 0 ? 1 : length;
  }
  return i;
}

}  // namespace kvd::base
