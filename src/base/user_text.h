// Decodes text from users as editors and shells save it: UTF-8, UTF-16 or UTF-32, with or without a byte order mark
// (BOM), and with any line ends. Bytes of other 8-bit encodings stay as they are.
//
// Thread-safety: the functions are thread-safe; TextInput is thread-compatible.
#pragma once

#include <istream>
#include <streambuf>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace kvd::base {

class FileSystem;

inline constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

// Whether the content of a file is UTF-16 or UTF-32.
bool IsWideText(std::string_view bytes);

// Returns UTF-8 without a BOM, with "\n" for each CRLF and CR. Errors: kInvalidArgument for damaged UTF-16 or UTF-32.
absl::StatusOr<std::string> DecodeText(std::string_view bytes);

// DecodeText for an ASCII format such as PEM. `bytes` may be joined from files with different encodings.
std::string DecodeAscii(std::string_view bytes);

// DecodeText of a file. Blocks. Errors: as ReadFile and DecodeText, with the path.
absl::StatusOr<std::string> ReadText(FileSystem& fs, const std::string& path);

// Removes the BOM and the last line ends of a value that has come from a file, such as a variable from a Secret.
std::string_view BareLine(std::string_view text);

// Decodes a stream line by line. It never waits for input beyond the line, so it suits prompts. A CR inside a line
// stays, because it may belong to a password or a value. Borrows `source`.
class TextInput final : private std::streambuf {
 public:
  explicit TextInput(std::istream& source) : source_(source) {}

  // Ends before a damaged line. status() then has the cause.
  std::istream& stream() { return stream_; }
  const absl::Status& status() const { return status_; }
  // Whether the last line was UTF-8 and began with a BOM.
  bool had_mark() const { return had_mark_; }
  // Whether more than white space has arrived after the last line. Does not wait.
  bool HasUnreadText();

 private:
  int_type underflow() override;
  bool ReadAhead(size_t size);
  void DetectEncoding();

  std::istream& source_;
  std::istream stream_{this};
  std::string first_bytes_;
  std::string undecoded_;
  std::string line_;
  bool had_mark_ = false;
  absl::Status status_;
};

}  // namespace kvd::base
