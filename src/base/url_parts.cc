#include "base/url_parts.h"

#include <algorithm>
#include <charconv>

namespace kvd::base {

UrlParts::UrlParts(std::string_view text) {
  constexpr size_t kNone = std::string_view::npos;
  if (const size_t end = text.find("://"); end != kNone) {
    scheme = text.substr(0, end);
    text.remove_prefix(end + 3);
  }
  authority = text.substr(0, text.find_first_of("/?#"));
  rest = text.substr(authority.size());
  const size_t at = authority.rfind('@');
  if (at != kNone) user = authority.substr(0, at);
  text = authority.substr(at + 1);
  const bool has_brackets = text.starts_with('[') && text.find(']') != kNone;
  host = has_brackets ? text.substr(1, text.find(']') - 1) : text.substr(0, text.find(':'));
  text.remove_prefix(host.size() + (has_brackets ? 2 : 0));
  if (host.find_first_of("[]") != kNone) {
    flaw = Flaw::kBrackets;
  } else if (!has_brackets && std::count(text.begin(), text.end(), ':') > 1) {
    flaw = Flaw::kColons;
  } else if (!text.empty()) {
    const auto [end, error] = std::from_chars(text.data() + 1, text.data() + text.size(), port.emplace());
    if (text[0] != ':' || error != std::errc() || end != text.data() + text.size()) flaw = Flaw::kPort;
  }
  if (flaw != Flaw::kNone) port.reset();
}

}  // namespace kvd::base
