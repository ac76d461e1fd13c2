#include "environment_file.h"

#include <glob.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "base/user_file.h"
#include "base/user_text.h"
#include "base/utf8.h"

namespace kvd::ctl {
namespace {

// Before version 254, a backslash continues a comment too. The name of systemd's library has its version.
bool SystemdContinuesComments() {
  glob_t found{};
  const int result = glob("{/usr,}/lib{,64,/*-linux-*}/systemd/libsystemd-shared-2{[34]?,5[0-3]}*.so",
                          GLOB_BRACE, nullptr, &found);
  globfree(&found);
  return result == 0;
}

bool IsVariableName(std::string_view name) {
  return !name.empty() && !absl::ascii_isdigit(static_cast<unsigned char>(name.front())) &&
         std::ranges::all_of(name, [](unsigned char c) { return absl::ascii_isalnum(c) || c == '_'; });
}

class EnvironmentParser {
 public:
  EnvironmentParser(std::string_view path, std::string_view text) : path_(path), text_(text) {}

  absl::StatusOr<EnvironmentFile> Parse() && {
    if (text_.find('\0') != std::string_view::npos) return Unreadable("it is UTF-16 or has a zero byte");
    for (Skip(" \t\r\n"); !AtEnd(); Skip(" \t\r\n")) {
      start_ = at_;
      if (At("#;")) {
        SkipComment();
      } else if (!ReadAssignment()) {
        return Unreadable("this line is not UTF-8");
      }
    }
    return std::move(file_);
  }

 private:
  bool AtEnd() const { return at_ == text_.size(); }
  bool At(std::string_view any) const { return !AtEnd() && any.find(text_[at_]) != std::string_view::npos; }
  bool AtLineEnd() const { return AtEnd() || At("\r\n"); }
  char Take() { return text_[at_++]; }
  void Skip(std::string_view any) {
    while (At(any)) ++at_;
  }

  std::string Located(std::string_view message) const {
    return base::StrCat(path_, ":", 1 + std::ranges::count(text_.substr(0, start_), '\n'), ": ", message);
  }
  void Warn(std::string_view message) { file_.warnings.push_back(Located(message)); }
  absl::Status Unreadable(const std::string& cause) const {
    return absl::InvalidArgumentError(
        Located("systemd ignores the whole file, because " + cause + "; save it as UTF-8"));
  }

  void SkipComment() {
    while (!AtLineEnd()) {
      if (Take() != '\\' || AtEnd()) continue;
      const bool ends_line = AtLineEnd();
      ++at_;
      if (!ends_line) continue;
      Skip(" \t");
      if (AtLineEnd() || At("#;")) return;
      Warn("the comment ends with a backslash, so systemd before version 254 ignores the next line");
      if (!SystemdContinuesComments()) return;
    }
  }

  // Returns false for invalid UTF-8.
  bool ReadAssignment() {
    std::string name(1, Take());
    while (!AtLineEnd() && !At("=")) name += Take();
    name.erase(name.find_last_not_of(" \t") + 1);
    if (AtLineEnd()) {
      WarnOfIgnored(name);
      return true;
    }
    ++at_;
    const std::string value = ReadValue();
    if (IsVariableName(name)) {
      file_.variables[name] = value;
    } else {
      WarnOfIgnored(name);
    }
    return base::IsUtf8(name) && base::IsUtf8(value);
  }

  void WarnOfIgnored(std::string_view name) {
    std::string_view cause = "is not NAME=VALUE";
    if (name.starts_with(base::kByteOrderMark)) cause = "begins with a byte order mark (BOM)";
    if (name.starts_with("export ")) cause = "begins with `export`";
    Warn(base::StrCat("systemd ignores this line, because it ", cause));
  }

  // Quotes count only before the first unquoted character.
  std::string ReadValue() {
    std::string value;
    for (Skip(" \t"); At("'\""); Skip(" \t")) value += ReadQuoted();
    size_t kept = value.size();
    while (!AtLineEnd()) {
      const char c = Take();
      if (c != '\\') {
        value += c;
      } else if (!AtLineEnd()) {
        value += Take();
      } else if (!AtEnd() && Take() == '\r' && At("\n")) {
        Warn("systemd does not continue a line that ends with CRLF");
      }
      if (c != ' ' && c != '\t') kept = value.size();
    }
    return value.substr(0, kept);
  }

  std::string ReadQuoted() {
    const char quote = Take();
    std::string value;
    while (!AtEnd()) {
      const char c = Take();
      if (c == quote) return value;
      if (c != '\\' || quote == '\'') {
        value += c;
      } else if (At("\n")) {
        ++at_;
      } else if (!AtEnd()) {
        value += At("\"\\`$") ? Take() : c;
      }
    }
    Warn("the quote is not closed, so the value has the rest of the file");
    return value;
  }

  const std::string_view path_;
  const std::string_view text_;
  size_t at_ = 0;
  size_t start_ = 0;  // of the current assignment or comment
  EnvironmentFile file_;
};

}  // namespace

absl::StatusOr<EnvironmentFile> EnvironmentFile::Read(const std::string& path) {
  const absl::StatusOr<std::string> bytes = base::ReadUserFile(base::PosixFileSystem(), path);
  if (!bytes.ok()) return bytes.status();
  return EnvironmentParser(path, *bytes).Parse();
}

std::vector<std::string> EnvironmentFile::Assignments() const {
  std::vector<std::string> assignments;
  assignments.reserve(variables.size());
  for (const auto& [name, value] : variables) assignments.push_back(base::StrCat(name, "=", value));
  return assignments;
}

}  // namespace kvd::ctl
