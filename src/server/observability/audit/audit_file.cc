#include "server/observability/audit/audit_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <system_error>

#include "base/strings.h"

namespace kvd::server {
namespace {

constexpr mode_t kOwnerOnly = 0600;

}  // namespace

AuditFile::~AuditFile() {
  Close();
}

void AuditFile::Close() {
  if (fd_ >= 0) close(fd_);
  fd_ = -1;
  DropWritten();
  written_ = 0;  // the next file begins with the whole line that this one has in part
}

void AuditFile::DropWritten() {
  const size_t line_end = written_ == 0 ? std::string::npos : waiting_.rfind('\n', written_ - 1);
  if (line_end == std::string::npos) return;
  waiting_.erase(0, line_end + 1);
  written_ -= line_end + 1;
}

absl::Status AuditFile::Error(const char* what) const {
  const std::string reason = std::generic_category().message(errno);
  return absl::InvalidArgumentError(base::StrCat("cannot ", what, " the audit log ", path_, ": ", reason));
}

absl::Status AuditFile::Open() {
  // O_NONBLOCK is for FIFOs: neither open nor write waits for a reader.
  fd_ = open(path_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, kOwnerOnly);
  if (fd_ < 0) return errno == ENXIO ? absl::OkStatus() : Error("open");
  if (EndsInsideLine()) waiting_.insert(0, "\n");
  return absl::OkStatus();
}

// So does the file of a member that was killed while the disk was full.
bool AuditFile::EndsInsideLine() const {
  struct stat opened = {};
  if (fstat(fd_, &opened) != 0 || !S_ISREG(opened.st_mode) || opened.st_size == 0) return false;
  std::ifstream file(path_, std::ios::binary);
  file.seekg(-1, std::ios::end);
  const int last = file.get();
  return last != std::ifstream::traits_type::eof() && last != '\n';
}

absl::Status AuditFile::Write() {
  FollowPath();
  if (fd_ < 0) {
    if (absl::Status opened = Open(); !opened.ok()) return opened;
    if (fd_ < 0) return absl::UnavailableError("nobody reads the audit log");
  }
  while (written_ < waiting_.size()) {
    const ssize_t wrote = write(fd_, waiting_.data() + written_, waiting_.size() - written_);
    if (wrote > 0) {
      written_ += static_cast<size_t>(wrote);
    } else if (wrote == 0 || errno == EAGAIN) {
      DropWritten();
      return absl::UnavailableError("the reader of the audit log is slow");
    } else if (errno != EINTR) {
      const bool broken = errno == EPIPE;
      absl::Status error = Error("write");
      DropWritten();
      if (broken) Close();
      return error;
    }
  }
  waiting_.clear();
  written_ = 0;
  return absl::OkStatus();
}

void AuditFile::FollowPath() {
  if (fd_ < 0) return;
  struct stat opened = {}, named = {};
  const bool same = fstat(fd_, &opened) == 0 && stat(path_.c_str(), &named) == 0 &&
                    opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
  if (!same) Close();
}

}  // namespace kvd::server
