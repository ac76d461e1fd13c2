#include "server/start/path_checks.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "base/strings.h"

namespace kvd::server {
namespace {

using std::filesystem::path;

// 0 if this process has the access, otherwise the errno.
int AccessError(const path& file, int access) {
  return faccessat(AT_FDCWD, file.c_str(), access, AT_EACCESS) == 0 ? 0 : errno;
}

// "dir/." fails with ENOTDIR for any other kind of file.
int DirectoryError(const path& dir) {
  return AccessError(dir / ".", W_OK | X_OK);
}

absl::Status PathError(std::string_view what, int error) {
  const bool denied = error == EACCES || error == EPERM || error == EROFS;
  return {denied ? absl::StatusCode::kPermissionDenied : absl::StatusCode::kInvalidArgument,
          base::StrCat(what, what.empty() ? "" : ": ", std::generic_category().message(error))};
}

path NormalPath(const std::string& text) {
  std::error_code ignored;
  const path normal = std::filesystem::absolute(text, ignored).lexically_normal();
  return normal.has_filename() ? normal : normal.parent_path();
}

// Checks a directory that the member writes to. If it is missing, checks that it can be created.
absl::Status CheckDirectory(std::string_view what, const std::string& dir) {
  path existing = dir;
  std::error_code ignored;
  while (!existing.empty() && DirectoryError(existing) == ENOENT &&
         !std::filesystem::is_symlink(existing, ignored)) {
    existing = existing.parent_path();
  }
  const int error = DirectoryError(existing.empty() ? "." : existing);
  return error == 0 ? absl::OkStatus() : PathError(base::StrCat(what, ": ", dir), error);
}

// Checks the contents of a directory. A tool that another user has run may have left files there.
absl::Status CheckContents(const std::string& dir) {
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(dir, error), end; !error && it != end;
       it.increment(error)) {
    const path& file = it->path();
    if (file.filename() == "lost+found") {
      it.disable_recursion_pending();
      continue;
    }
    // The member never writes to other existing files. It replaces them.
    const bool is_written = file.extension() == ".wal" || file.filename() == "synced" ||
                            file.filename() == "lock" || file.filename() == "LOCK";
    std::error_code ignored;
    const int denied = it->is_directory(ignored) ? AccessError(file, R_OK | W_OK | X_OK)
                                                 : AccessError(file, is_written ? R_OK | W_OK : F_OK);
    // ENOENT: a running member has removed the file. The locks refuse this start later.
    if (denied != 0 && denied != ENOENT) return PathError("cannot write to " + file.string(), denied);
  }
  return absl::OkStatus();
}

absl::Status CheckAuditLog(const Config& config) {
  if (config.audit_log.empty()) return absl::OkStatus();
  // Opening the file would create it, and closing a FIFO would end the input of its reader.
  std::error_code ignored;
  const int error =
      std::filesystem::is_directory(config.audit_log, ignored) ? EISDIR : AccessError(config.audit_log, W_OK);
  if (error == 0) return absl::OkStatus();
  absl::Status status = error == ENOENT ? CheckCanCreate(config, config.audit_log) : PathError("", error);
  if (status.ok()) return status;
  return absl::InvalidArgumentError(
      base::StrCat("cannot open the audit log ", config.audit_log, ": ", status.message()));
}

}  // namespace

absl::Status CheckCanCreate(const Config& config, const std::string& file) {
  const path parent = path(file).parent_path();
  const int error = DirectoryError(parent.empty() ? "." : parent);
  if (error == 0) return absl::OkStatus();
  if (error == ENOENT) {
    const path missing = NormalPath(parent);
    for (const std::string& dir : {config.SnapDir(), config.WalDir()}) {
      const path created = NormalPath(dir);
      const auto differ = std::mismatch(missing.begin(), missing.end(), created.begin(), created.end());
      if (differ.first == missing.end()) return absl::OkStatus();
    }
  }
  return PathError("", error);
}

absl::Status CheckLogFile(const std::string& file) {
  const std::string what = base::StrCat("cannot open log output \"", file, "\"");
  std::error_code ignored;
  const int error = std::filesystem::is_directory(file, ignored) ? EISDIR : AccessError(file, W_OK);
  if (error == ENOENT && !file.empty()) return CheckDirectory(what, path(file).parent_path());
  return error == 0 ? absl::OkStatus() : PathError(what, error);
}

absl::Status CheckPaths(const Config& config) {
  // A member that has its directories needs no write access to the one above them.
  const bool has_member_dir = AccessError(config.MemberDir(), F_OK) == 0;
  absl::Status status =
      has_member_dir ? absl::OkStatus() : CheckDirectory("cannot access data directory", config.data_dir);
  status.Update(CheckDirectory("cannot write to member directory", config.MemberDir()));
  for (const std::string& dir : {config.SnapDir(), config.BackendDir(), config.WalDir()}) {
    if (status.ok()) status = CheckDirectory("cannot write to directory", dir);
    if (status.ok()) status = CheckContents(dir);
  }
  return status.ok() ? CheckAuditLog(config) : status;
}

}  // namespace kvd::server
