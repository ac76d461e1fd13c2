#include "backup_input.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "absl/strings/str_replace.h"
#include "base/io_error.h"
#include "base/strings.h"

namespace kvd::ctl {
namespace {

std::string DirectoryForCopy(const std::string& wanted) {
  if (wanted.empty()) {
    const char* const usual = std::getenv("TMPDIR");
    return usual != nullptr && *usual != '\0' ? usual : "/tmp";
  }
  std::error_code error;
  std::filesystem::path at = std::filesystem::absolute(wanted, error);
  while (at.has_relative_path() && !std::filesystem::is_directory(at, error)) at = at.parent_path();
  return at;
}

absl::Status CopyStream(int from, int to, const std::string& what, absl::FunctionRef<absl::Status()> go_on) {
  std::string buffer(size_t{1} << 20, '\0');
  while (true) {
    if (absl::Status wanted = go_on(); !wanted.ok()) return wanted;
    const ssize_t got = read(from, buffer.data(), buffer.size());
    if (got == 0) return absl::OkStatus();
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return base::IoError(what, errno);
    for (std::string_view rest(buffer.data(), static_cast<size_t>(got)); !rest.empty();) {
      const ssize_t written = TEMP_FAILURE_RETRY(write(to, rest.data(), rest.size()));
      if (written < 0) return base::IoError(what, errno);
      rest.remove_prefix(static_cast<size_t>(written));
    }
  }
}

}  // namespace

BackupInput::~BackupInput() {
  if (copy_ >= 0) close(copy_);
}

absl::Status BackupInput::Open(const std::string& name, const std::string& directory,
                               absl::FunctionRef<absl::Status()> go_on) {
  const bool is_stdin = name == "-";
  name_ = path_ = is_stdin ? "stdin" : name;
  if (std::error_code error; !is_stdin && !std::filesystem::is_fifo(name, error)) return absl::OkStatus();
  if (is_stdin && isatty(STDIN_FILENO) == 1)
    return absl::InvalidArgumentError("- reads the backup from stdin, which is a terminal");
  const std::string place = DirectoryForCopy(directory);
  const std::string what = base::StrCat("copy ", name_, " to a temporary file in ", place);
  std::string temporary = place + "/.kvd-backup-XXXXXX";
  copy_ = mkostemp(temporary.data(), O_CLOEXEC);
  if (copy_ < 0 || unlink(temporary.c_str()) != 0) return base::IoError(what, errno);
  path_ = base::StrCat("/proc/self/fd/", copy_);
  const int from = is_stdin ? STDIN_FILENO : open(name.c_str(), O_RDONLY | O_CLOEXEC);
  if (from < 0) return base::IoError(what, errno);
  absl::Status copied = CopyStream(from, copy_, what, go_on);
  if (!is_stdin) close(from);
  return copied;
}

absl::Status BackupInput::Named(const absl::Status& error) const {
  return {error.code(), absl::StrReplaceAll(error.message(), {{path_, name_}})};
}

}  // namespace kvd::ctl
