// Reads text from users. It is UTF-8, and may have a byte order mark (BOM) and CRLF. UTF-16 and UTF-32 are refused.
//
// Thread-safety: thread-safe.
#pragma once

#include <istream>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace kvd::base {

class FileSystem;

inline constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
inline constexpr std::string_view kNotText = "not UTF-8 text; save it as UTF-8";

// BareLine of a whole file. Blocks. Errors: as ReadUserFile; kInvalidArgument with the path and kNotText.
absl::StatusOr<std::string> ReadText(FileSystem& fs, const std::string& path);

// As std::getline, without the BOM and the CR of CRLF. A line that is not text is cleared, and sets badbit.
std::istream& ReadLine(std::istream& in, std::string& line);

// Removes the BOM and the last line ends of a value that has come from a file, such as a variable from a Secret.
std::string_view BareLine(std::string_view text);

}  // namespace kvd::base
