#include "server/http/gateway/go_json.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "base/json_text.h"
#include "base/strings.h"
#include "base/utf8.h"

namespace kvd::server {
namespace {

constexpr size_t kMaxDepth = 10'000;

bool IsBlank(char c) {
  return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

bool IsDigit(char c) {
  return c >= '0' && c <= '9';
}

// A byte in single quotes, as encoding/json names it in its errors: like a code point of Latin-1.
std::string QuoteByte(char c) {
  const auto byte = static_cast<unsigned char>(c);
  if (c == '\'') return R"('\'')";
  if (c == '\\') return R"('\\')";
  if (byte >= 0x20 && byte < 0x7f) return absl::StrFormat("'%c'", c);
  constexpr std::string_view kLetters = "abtnvfr";  // the escapes of the bytes 7 to 13
  if (byte >= 7 && byte <= 13) return absl::StrFormat("'\\%c'", kLetters[byte - 7U]);
  if (byte < 0x80) return absl::StrFormat("'\\x%02x'", byte);
  if (byte <= 0xa0 || byte == 0xad) return absl::StrFormat("'\\u%04x'", byte);
  return absl::StrFormat("'%c%c'", 0xc0 | byte >> 6, 0x80 | (byte & 0x3f));
}

class SyntaxCheck {
 public:
  explicit SyntaxCheck(std::string_view text) : text_(text) {}

  // Moves past one value. Sets error() and returns false if there is none.
  bool PassValue() {
    enum class Next { kValue, kValueOrEnd, kKey, kKeyOrEnd, kColon, kCommaOrEnd } next = Next::kValue;
    std::vector<char> ends;  // the closing brackets of what is open, the innermost last
    for (;;) {
      SkipBlanks();
      if (at_end()) return Fail();
      const char c = text_[at_];
      const bool may_end = next == Next::kValueOrEnd || next == Next::kKeyOrEnd || next == Next::kCommaOrEnd;
      if (may_end && c == ends.back()) {
        ++at_;
        ends.pop_back();
      } else if (next == Next::kCommaOrEnd) {
        const bool object = ends.back() == '}';
        if (c != ',') return Fail(object ? "after object key:value pair" : "after array element");
        ++at_;
        next = object ? Next::kKey : Next::kValue;
        continue;
      } else if (next == Next::kColon) {
        if (c != ':') return Fail("after object key");
        ++at_;
        next = Next::kValue;
        continue;
      } else if (next == Next::kKey || next == Next::kKeyOrEnd) {
        if (c != '"') return Fail("looking for beginning of object key string");
        if (!PassString()) return false;
        next = Next::kColon;
        continue;
      } else if (c == '{' || c == '[') {
        if (ends.size() == kMaxDepth) return Fail("exceeded max depth");
        ++at_;
        ends.push_back(c == '{' ? '}' : ']');
        next = c == '{' ? Next::kKeyOrEnd : Next::kValueOrEnd;
        continue;
      } else if (!PassScalar(c)) {
        return false;
      }
      if (ends.empty()) return true;
      next = Next::kCommaOrEnd;
    }
  }

  void SkipBlanks() {
    while (!at_end() && IsBlank(text_[at_])) ++at_;
  }
  bool at_end() const { return at_ == text_.size(); }
  size_t at() const { return at_; }
  const std::string& error() const { return error_; }

 private:
  // The current character is wrong, or missing.
  bool Fail(std::string_view where = "") {
    error_ =
        at_end() ? "unexpected EOF" : base::StrCat("invalid character ", QuoteByte(text_[at_]), " ", where);
    return false;
  }

  bool PassScalar(char first) {
    switch (first) {
      case '"':
        return PassString();
      case 't':
        return PassWord("true");
      case 'f':
        return PassWord("false");
      case 'n':
        return PassWord("null");
      default:
        return first == '-' || IsDigit(first) ? PassNumber() : Fail("looking for beginning of value");
    }
  }

  bool PassWord(std::string_view word) {
    for (const char expected : word) {
      if (at_end() || text_[at_] != expected) {
        return Fail(base::StrCat("in literal ", word, " (expecting ", QuoteByte(expected), ")"));
      }
      ++at_;
    }
    return true;
  }

  bool PassDigits(std::string_view where) {
    if (at_end() || !IsDigit(text_[at_])) return Fail(where);
    while (!at_end() && IsDigit(text_[at_])) ++at_;
    return true;
  }

  bool PassNumber() {
    if (text_[at_] == '-') ++at_;
    if (!at_end() && text_[at_] == '0') {
      ++at_;
    } else if (!PassDigits("in numeric literal")) {
      return false;
    }
    if (!at_end() && text_[at_] == '.') {
      ++at_;
      if (!PassDigits("after decimal point in numeric literal")) return false;
    }
    if (at_end() || (text_[at_] != 'e' && text_[at_] != 'E')) return true;
    ++at_;
    if (!at_end() && (text_[at_] == '+' || text_[at_] == '-')) ++at_;
    return PassDigits("in exponent of numeric literal");
  }

  bool PassString() {
    const auto is_plain = [](unsigned char c) { return c >= 0x20 && c != '"' && c != '\\'; };
    for (++at_; !at_end(); ++at_) {
      at_ = static_cast<size_t>(std::find_if_not(text_.begin() + at_, text_.end(), is_plain) - text_.begin());
      if (at_end()) break;
      const char c = text_[at_];
      if (c == '"') {
        ++at_;
        return true;
      }
      if (static_cast<unsigned char>(c) < 0x20) return Fail("in string literal");
      if (c == '\\' && !PassEscape()) return false;
    }
    return Fail();
  }

  // Moves to the last character of the escape.
  bool PassEscape() {
    ++at_;
    if (at_end()) return Fail();
    if (text_[at_] != 'u') {
      return std::string_view("bfnrt\\/\"").find(text_[at_]) != std::string_view::npos ||
             Fail("in string escape code");
    }
    for (int i = 0; i < 4; ++i) {
      ++at_;
      if (at_end() || !absl::ascii_isxdigit(static_cast<unsigned char>(text_[at_]))) {
        return Fail("in \\u hexadecimal character escape");
      }
    }
    return true;
  }

  const std::string_view text_;
  size_t at_ = 0;
  std::string error_;
};

}  // namespace

absl::StatusOr<std::string_view> TakeJsonValue(std::string_view* text) {
  SyntaxCheck check(*text);
  check.SkipBlanks();
  const size_t begin = check.at();
  if (!check.at_end() && !check.PassValue()) return absl::InvalidArgumentError(check.error());
  const std::string_view value = text->substr(begin, check.at() - begin);
  text->remove_prefix(check.at());
  return value;
}

void AppendGoJsonString(std::string* out, std::string_view text, bool for_html) {
  base::AppendJsonString(*out, text, {.html = for_html, .proto = true});
}

}  // namespace kvd::server
