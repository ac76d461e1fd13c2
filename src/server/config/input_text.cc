#include "server/config/input_text.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "base/strings.h"
#include "base/user_text.h"

namespace kvd::server {
namespace {

using base::kByteOrderMark;
constexpr std::string_view kNoBreakSpace = "\xc2\xa0";
constexpr std::string_view kZeroWidthSpace = "\xe2\x80\x8b";

}  // namespace

std::string_view WithoutBlanks(std::string_view text) {
  constexpr std::string_view kBlanks[] = {" ",           "\t",           "\r", "\n", kByteOrderMark,
                                          kNoBreakSpace, kZeroWidthSpace};
  for (size_t before = text.size() + 1; text.size() < before;) {
    before = text.size();
    for (const std::string_view blank : kBlanks) {
      if (text.starts_with(blank)) text.remove_prefix(blank.size());
      if (text.ends_with(blank)) text.remove_suffix(blank.size());
    }
  }
  return text;
}

std::string Quoted(std::string_view text) {
  const std::string escaped = absl::StrReplaceAll(absl::Utf8SafeCHexEscape(base::ToAbsl(text)),
                                                  {{"\\'", "'"},
                                                   {base::ToAbsl(kByteOrderMark), "\\ufeff"},
                                                   {base::ToAbsl(kNoBreakSpace), "\\u00a0"},
                                                   {base::ToAbsl(kZeroWidthSpace), "\\u200b"}});
  return base::StrCat("\"", escaped, "\"");
}

std::string WithoutUrlPasswords(std::string text) {
  constexpr std::string_view kHidden = "<hidden>";
  for (size_t at = text.find('@'); at != std::string::npos; at = text.find('@', at + 1)) {
    size_t start = text.find_last_of(" \"", at) + 1;
    if (const size_t scheme = text.rfind("://", at); scheme != std::string::npos && scheme >= start) {
      start = scheme + 3;
    }
    const size_t colon = text.find(':', start);
    if (colon >= at) continue;
    text.replace(colon + 1, at - colon - 1, kHidden);
    at = colon + 1 + kHidden.size();
  }
  return text;
}

}  // namespace kvd::server
