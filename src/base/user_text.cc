#include "base/user_text.h"

#include "base/strings.h"
#include "base/user_file.h"

namespace kvd::base {
namespace {

// Other 8-bit encodings pass, because keys and values are bytes. The first line of UTF-16 may have only its BOM.
bool IsText(std::string_view bytes) {
  return bytes.find('\0') == std::string_view::npos && !bytes.starts_with("\xff\xfe");
}

}  // namespace

absl::StatusOr<std::string> ReadText(FileSystem& fs, const std::string& path) {
  absl::StatusOr<std::string> bytes = ReadUserFile(fs, path);
  if (!bytes.ok()) return bytes;
  if (!IsText(*bytes)) return absl::InvalidArgumentError(StrCat(path, ": ", kNotText));
  return std::string(BareLine(*bytes));
}

std::istream& ReadLine(std::istream& in, std::string& line) {
  line.clear();
  std::getline(in, line);
  if (!IsText(line)) in.setstate(std::ios::badbit);
  line = in.bad() ? "" : std::string(BareLine(line));
  return in;
}

std::string_view BareLine(std::string_view text) {
  while (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  return text.substr(0, text.find_last_not_of("\r\n") + 1);
}

}  // namespace kvd::base
