#include "base/rotating_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "base/file_system.h"
#include "base/strings.h"

namespace kvd::base {
namespace {

constexpr char kRotationTime[] = "%Y-%m-%dT%H-%M-%E3S";
constexpr std::string_view kGzipSuffix = ".gz";

absl::Status LogFileError(std::string_view action, const std::string& path) {
  const std::string why = std::generic_category().message(errno);
  return absl::UnavailableError(StrCat("cannot ", action, " log output \"", path, "\": ", why));
}

// False if the file cannot be compressed. It then stays as it is.
bool CompressLogFile(const std::string& path) {
  const std::string packed = StrCat(path, kGzipSuffix);
  const int in = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (in < 0) return false;
  struct stat info {};
  fstat(in, &info);
  const int out = open(packed.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, info.st_mode & 0777);
  gzFile gzip = out < 0 ? nullptr : gzdopen(out, "wb");
  bool ok = gzip != nullptr;
  std::vector<char> buffer(size_t{64} << 10);
  for (ssize_t got = 1; ok && got > 0;) {
    got = read(in, buffer.data(), buffer.size());
    ok = got >= 0 && gzwrite(gzip, buffer.data(), static_cast<unsigned>(got)) == got;
  }
  ok = ok && gzflush(gzip, Z_FINISH) == Z_OK && fsync(out) == 0;
  if (gzip != nullptr) {
    ok = gzclose(gzip) == Z_OK && ok;
  } else if (out >= 0) {
    close(out);
  }
  close(in);
  unlink(ok ? path.c_str() : packed.c_str());
  return ok;
}

// The files that a log file has become.
class RotatedFiles {
 public:
  RotatedFiles(const std::filesystem::path& current, LogOptions options)
      : directory_(current.has_parent_path() ? current.parent_path() : "."),
        stem_(current.stem()),
        extension_(current.extension()),
        options_(std::move(options)),
        zone_(options_.rotate_local_time ? absl::LocalTimeZone() : absl::UTCTimeZone()) {}

  // A path that no file has, with this time or one shortly after it.
  std::string NewPath(absl::Time time) const;
  void Tidy(absl::Time now) const;

 private:
  struct Rotated {
    absl::Time time;
    std::string path;
  };
  std::optional<Rotated> Recognize(const std::string& name) const;

  const std::string directory_;
  const std::string stem_;
  const std::string extension_;
  const LogOptions options_;
  const absl::TimeZone zone_;
};

std::string RotatedFiles::NewPath(absl::Time time) const {
  for (;; time += absl::Milliseconds(1)) {
    std::string path =
        JoinPath(directory_, StrCat(stem_, "-", absl::FormatTime(kRotationTime, time, zone_), extension_));
    if (access(path.c_str(), F_OK) != 0 && access(StrCat(path, kGzipSuffix).c_str(), F_OK) != 0) return path;
  }
}

std::optional<RotatedFiles::Rotated> RotatedFiles::Recognize(const std::string& name) const {
  std::string_view middle = name;
  if (middle.ends_with(StrCat(extension_, kGzipSuffix))) middle.remove_suffix(kGzipSuffix.size());
  if (middle.size() < stem_.size() + extension_.size() + 2 || !middle.starts_with(stem_) ||
      !middle.ends_with(extension_)) {
    return std::nullopt;
  }
  const char separator = middle[stem_.size()];
  middle = middle.substr(stem_.size() + 1, middle.size() - stem_.size() - extension_.size() - 1);
  Rotated file{{}, JoinPath(directory_, name)};
  struct stat info {};
  if (lstat(file.path.c_str(), &info) != 0 || !S_ISREG(info.st_mode)) return std::nullopt;
  const bool is_dated = separator == '-' &&
                        absl::ParseTime(kRotationTime, ToAbsl(middle), zone_, &file.time, nullptr) &&
                        absl::FormatTime(kRotationTime, file.time, zone_) == middle;
  return is_dated ? std::optional(file) : std::nullopt;
}

void RotatedFiles::Tidy(absl::Time now) const {
  std::vector<Rotated> files;
  for (const std::string& name : PosixFileSystem().List(directory_).value_or(std::vector<std::string>())) {
    if (std::optional<Rotated> file = Recognize(name)) files.push_back(*std::move(file));
  }
  std::stable_sort(files.begin(), files.end(),
                   [](const Rotated& a, const Rotated& b) { return a.time > b.time; });
  // A file whose compression was interrupted is there twice, and counts once.
  std::set<std::string> counted;
  std::vector<std::string> uncompressed;
  for (const Rotated& file : files) {
    const bool is_compressed = file.path.ends_with(kGzipSuffix);
    counted.insert(is_compressed ? file.path : StrCat(file.path, kGzipSuffix));
    const bool too_many = options_.rotate_keep_files != 0 && counted.size() > options_.rotate_keep_files;
    const bool too_old =
        options_.rotate_keep_days != 0 && now - file.time > absl::Hours(24) * options_.rotate_keep_days;
    if (too_many || too_old) {
      unlink(file.path.c_str());
    } else if (options_.rotate_compress && !is_compressed) {
      uncompressed.push_back(file.path);
    }
  }
  for (const std::string& path : uncompressed) {
    if (!CompressLogFile(path)) KVD_LOG(kWarn, "cannot compress a rotated log file", {"path", path});
  }
}

// A program that embeds a member may change its working directory between two rotations.
std::string AbsoluteLogPath(std::string path) {
  std::error_code error;
  const std::filesystem::path whole = std::filesystem::absolute(path, error);
  return error ? std::move(path) : whole.string();
}

}  // namespace

RotatingFile::RotatingFile(std::string path, LogOptions options, Clock& clock, Executor& tidier)
    : path_(AbsoluteLogPath(std::move(path))), options_(std::move(options)), clock_(clock), tidier_(tidier) {}

RotatingFile::~RotatingFile() {
  if (fd_ >= 0) close(fd_);
}

absl::Status RotatingFile::Open() {
  return OpenWithMode(0666);
}

absl::Status RotatingFile::OpenWithMode(unsigned mode) {
  std::error_code ignored;
  std::filesystem::create_directories(std::filesystem::path(path_).parent_path(), ignored);
  const int fd = open(path_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, mode);
  if (fd < 0) return LogFileError("open", path_);
  if (fd_ >= 0) close(fd_);
  fd_ = fd;
  struct stat info {};
  // /dev/stdout may lead to a regular file, and must keep its name.
  is_regular_ = fstat(fd_, &info) == 0 && S_ISREG(info.st_mode) && !path_.starts_with("/dev/std") &&
                !path_.starts_with("/dev/fd/") && !path_.starts_with("/proc/");
  size_ = static_cast<uint64_t>(info.st_size);
  tidier_.Post([files = RotatedFiles(path_, options_), now = absl::FromUnixNanos(clock_.Wall().count())] {
    files.Tidy(now);
  });
  return absl::OkStatus();
}

absl::Status RotatingFile::Rotate() {
  size_ = 0;  // after a failure, the next attempt comes when as much has been written again
  struct stat info {};
  if (fstat(fd_, &info) != 0) return LogFileError("rotate", path_);
  const std::string rotated =
      RotatedFiles(path_, options_).NewPath(absl::FromUnixNanos(clock_.Wall().count()));
  // ENOENT: another program has moved the file away.
  if (rename(path_.c_str(), rotated.c_str()) != 0 && errno != ENOENT) return LogFileError("rotate", path_);
  return OpenWithMode(info.st_mode & 0777);
}

absl::Status RotatingFile::Write(std::string_view line) {
  const bool is_full = is_regular_ && size_ > 0 && size_ + line.size() > options_.rotate_bytes;
  absl::Status rotated = is_full ? Rotate() : absl::OkStatus();
  while (!line.empty()) {
    const ssize_t wrote = write(fd_, line.data(), line.size());
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote <= 0) return LogFileError("write to", path_);
    size_ += static_cast<uint64_t>(wrote);
    line.remove_prefix(static_cast<size_t>(wrote));
  }
  return rotated;
}

}  // namespace kvd::base
