#include "client/channel/credentials.h"

#include <filesystem>
#include <fstream>
#include <sstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/strings.h"

namespace kvd::channel {

absl::Status Pem::Read(const std::string& option, const std::string& file) {
  if (file.empty()) return absl::OkStatus();
  label = base::StrCat(option, " ", file);
  if (!text.empty()) return absl::InvalidArgumentError(label + " is set beside a PEM text");
  errno = 0;
  std::ifstream input(file, std::ios::binary);
  std::ostringstream contents;
  if (!input || !(contents << input.rdbuf())) {
    if (errno == 0) return absl::InvalidArgumentError(label + " is empty");
    return absl::InvalidArgumentError(
        base::StrCat("open ", file, ": ", absl::AsciiStrToLower(std::generic_category().message(errno))));
  }
  text = contents.str();
  std::error_code ignored;
  if (std::filesystem::is_regular_file(file, ignored)) path = std::filesystem::absolute(file, ignored);
  return absl::OkStatus();
}

bool Pem::Reread() {
  Pem present;
  return !path.empty() && present.Read("", path).ok() && std::exchange(text, present.text) != present.text;
}

}  // namespace kvd::channel
