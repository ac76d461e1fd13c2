#include "base/user_text.h"

#include <cstdint>
#include <utility>

#include "absl/strings/str_replace.h"
#include "base/strings.h"
#include "base/user_file.h"

namespace kvd::base {
namespace {

struct Encoding {
  size_t unit_bytes = 1;
  bool big_endian = false;
};

// A file without a byte order mark begins with an ASCII character, whose zero bytes show the encoding.
Encoding EncodingOf(std::string_view bytes) {
  if (bytes.size() < 2) return {};
  const bool has_four = bytes.size() >= 4;
  if (has_four && bytes[0] == 0 && bytes[1] == 0) return {4, true};
  if (has_four && bytes[2] == 0 && bytes[3] == 0) return {4, false};
  if (bytes[0] == 0 || bytes.starts_with("\xfe\xff")) return {2, true};
  if (bytes[1] == 0 || bytes.starts_with("\xff\xfe")) return {2, false};
  return {};
}

void AppendUtf8(std::string& out, uint32_t code) {
  const int following = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  constexpr uint32_t kLead[] = {0x00, 0xc0, 0xe0, 0xf0};
  out.push_back(static_cast<char>(kLead[following] | (code >> (6 * following))));
  for (int i = following - 1; i >= 0; --i)
    out.push_back(static_cast<char>(0x80 | ((code >> (6 * i)) & 0x3f)));
}

absl::StatusOr<std::string> WideToUtf8(std::string_view bytes, Encoding encoding) {
  absl::Status damaged = absl::InvalidArgumentError(StrCat("the text begins as UTF-", 8 * encoding.unit_bytes,
                                                           ", but is damaged or mixed; save it as UTF-8"));
  if (bytes.size() % encoding.unit_bytes != 0) return damaged;
  const auto take = [&] {
    uint32_t unit = 0;
    for (size_t i = 0; i < encoding.unit_bytes; ++i) {
      unit = unit << 8 | static_cast<uint8_t>(bytes[encoding.big_endian ? i : encoding.unit_bytes - 1 - i]);
    }
    bytes.remove_prefix(encoding.unit_bytes);
    return unit;
  };
  std::string text;
  while (!bytes.empty()) {
    uint32_t code = take();
    if (code >= 0xd800 && code < 0xdc00 && !bytes.empty()) {
      const uint32_t low = take();
      if (low < 0xdc00 || low > 0xdfff) return damaged;
      code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    }
    if (code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) return damaged;
    AppendUtf8(text, code);
  }
  return text;
}

std::string WithLineFeeds(std::string_view text) {
  return absl::StrReplaceAll(ToAbsl(text), {{"\r\r\n", "\n"}, {"\r\n", "\n"}, {"\r", "\n"}});
}

}  // namespace

bool IsWideText(std::string_view bytes) {
  return EncodingOf(bytes).unit_bytes > 1;
}

absl::StatusOr<std::string> DecodeText(std::string_view bytes) {
  absl::StatusOr<std::string> text = std::string(bytes);
  if (IsWideText(bytes)) text = WideToUtf8(bytes, EncodingOf(bytes));
  if (!text.ok()) return text;
  std::string_view rest = *text;
  while (rest.starts_with(kByteOrderMark)) rest.remove_prefix(kByteOrderMark.size());
  if (rest.ends_with('\x1a')) rest.remove_suffix(1);  // Windows's `copy` ends a file with it
  return WithLineFeeds(rest);
}

std::string DecodeAscii(std::string_view bytes) {
  std::string narrow(bytes);
  std::erase(narrow, '\0');
  return WithLineFeeds(
      absl::StrReplaceAll(narrow, {{ToAbsl(kByteOrderMark), ""}, {"\xff\xfe", ""}, {"\xfe\xff", ""}}));
}

absl::StatusOr<std::string> ReadText(FileSystem& fs, const std::string& path) {
  const absl::StatusOr<std::string> bytes = ReadUserFile(fs, path);
  if (!bytes.ok()) return bytes.status();
  absl::StatusOr<std::string> text = DecodeText(*bytes);
  if (!text.ok()) return absl::InvalidArgumentError(StrCat(path, ": ", text.status().message()));
  return text;
}

std::string_view BareLine(std::string_view text) {
  while (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  return text.substr(0, text.find_last_not_of("\r\n") + 1);
}

bool TextInput::ReadAhead(size_t size) {
  for (char byte = 0; undecoded_.size() < size && source_.get(byte);) undecoded_.push_back(byte);
  return undecoded_.size() >= size;
}

void TextInput::DetectEncoding() {
  for (size_t size = 1; size <= 4 && ReadAhead(size); ++size) {
    if (undecoded_.find('\n') != std::string::npos && source_.rdbuf()->in_avail() <= 0) break;
  }
  first_bytes_ = undecoded_;
}

TextInput::int_type TextInput::underflow() {
  if (first_bytes_.empty()) DetectEncoding();
  const Encoding encoding = EncodingOf(first_bytes_);
  const size_t unit = encoding.unit_bytes;
  std::string line_feed(unit, '\0');
  line_feed[encoding.big_endian ? unit - 1 : 0] = '\n';
  size_t end = unit;
  while (ReadAhead(end) && undecoded_.compare(end - unit, unit, line_feed) != 0) end += unit;
  if (undecoded_.empty()) return traits_type::eof();

  absl::StatusOr<std::string> line = undecoded_.substr(0, end);
  undecoded_.erase(0, end);
  had_mark_ = line->starts_with(kByteOrderMark);
  if (unit > 1) line = WideToUtf8(*line, encoding);
  status_.Update(line.status());
  line_ = std::move(line).value_or("");
  if (line_.starts_with(kByteOrderMark)) line_.erase(0, kByteOrderMark.size());
  while (line_.ends_with("\r\n")) line_.erase(line_.size() - 2, 1);
  setg(line_.data(), line_.data(), line_.data() + line_.size());
  return line_.empty() ? traits_type::eof() : traits_type::to_int_type(line_.front());
}

bool TextInput::HasUnreadText() {
  for (size_t i = 0; i < undecoded_.size() || (source_.rdbuf()->in_avail() > 0 && ReadAhead(i + 1)); ++i) {
    if (static_cast<unsigned char>(undecoded_[i]) > ' ') return true;
  }
  return false;
}

}  // namespace kvd::base
