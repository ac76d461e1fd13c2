#include "client/channel/credentials.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "base/io_error.h"
#include "base/strings.h"
#include "base/user_file.h"

namespace kvd::channel {

absl::Status Pem::Read(const std::string& option, const std::string& file) {
  if (file.empty()) return absl::OkStatus();
  label = base::StrCat(option, " ", file);
  if (!text.empty()) return absl::InvalidArgumentError(label + " is set beside a PEM text");
  absl::StatusOr<std::string> contents = base::ReadUserFile(file);
  if (!contents.ok()) {
    const std::string cause = std::generic_category().message(base::ErrnoOf(contents.status()));
    return absl::InvalidArgumentError(base::StrCat("open ", file, ": ", absl::AsciiStrToLower(cause)));
  }
  if (contents->empty()) return absl::InvalidArgumentError(label + " is empty");
  text = *std::move(contents);
  std::error_code ignored;
  if (std::filesystem::is_regular_file(file, ignored)) path = std::filesystem::absolute(file, ignored);
  return absl::OkStatus();
}

bool Pem::Reread() {
  Pem present;
  return !path.empty() && present.Read("", path).ok() && std::exchange(text, present.text) != present.text;
}

}  // namespace kvd::channel
