#include "base/user_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <map>
#include <optional>
#include <tuple>

#include "absl/base/thread_annotations.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/mutex.h"

namespace kvd::base {
namespace {

class PipeContents {
 public:
  using Key = std::tuple<std::string, dev_t, ino_t>;

  static PipeContents& OfProcess() {
    static auto* const contents = new PipeContents;
    return *contents;
  }
  std::optional<std::string> Find(const Key& key) const {
    const MutexLock lock(mutex_);
    const auto found = contents_.find(key);
    return found == contents_.end() ? std::nullopt : std::optional(found->second);
  }
  void Keep(const Key& key, const std::string& bytes) {
    const MutexLock lock(mutex_);
    contents_[key] = bytes;
  }

 private:
  mutable Mutex mutex_;
  std::map<Key, std::string> contents_ ABSL_GUARDED_BY(mutex_);
};

// `awaits_writer`: whether to block until a named pipe has a writer.
absl::StatusOr<std::string> ReadToTheEnd(const std::string& path, size_t max_bytes, bool awaits_writer) {
  const int flags = O_RDONLY | O_CLOEXEC | O_NOCTTY | (awaits_writer ? 0 : O_NONBLOCK);
  const auto fd = static_cast<int>(TEMP_FAILURE_RETRY(open(path.c_str(), flags)));
  if (const int error = errno; fd < 0) return IoError("open " + path, error);
  int error = awaits_writer || fcntl(fd, F_SETFL, 0) == 0 ? 0 : errno;
  std::string bytes;
  std::array<char, 8192> piece{};
  while (error == 0) {
    const ssize_t got = TEMP_FAILURE_RETRY(read(fd, piece.data(), piece.size()));
    if (got == 0) break;
    error = got < 0 ? errno : bytes.size() + static_cast<size_t>(got) > max_bytes ? EFBIG : 0;
    if (error == 0) bytes.append(piece.data(), static_cast<size_t>(got));
  }
  close(fd);
  if (error != 0) return IoError("read " + path, error);
  return bytes;
}

}  // namespace

absl::StatusOr<std::string> ReadUserFile(const std::string& path, size_t max_bytes) {
  struct stat facts {};
  if (stat(path.c_str(), &facts) != 0 || !S_ISFIFO(facts.st_mode))
    return ReadToTheEnd(path, max_bytes, /*awaits_writer=*/true);
  const PipeContents::Key key(path, facts.st_dev, facts.st_ino);
  const std::optional<std::string> before = PipeContents::OfProcess().Find(key);
  absl::StatusOr<std::string> bytes = ReadToTheEnd(path, max_bytes, /*awaits_writer=*/!before);
  if (!bytes.ok()) return bytes;
  if (bytes->empty() && before) return *before;
  PipeContents::OfProcess().Keep(key, *bytes);
  return bytes;
}

absl::StatusOr<std::string> ReadUserFile(FileSystem& fs, const std::string& path, size_t max_bytes) {
  if (fs.is_real() && IsStream(path)) return ReadUserFile(path, max_bytes);
  const auto file = fs.Open(path, FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  const absl::StatusOr<uint64_t> size = (*file)->Size();
  if (!size.ok()) return size.status();
  if (*size > max_bytes) return IoError("read " + path, EFBIG);
  std::string bytes;
  if (absl::Status read = (*file)->ReadAt(0, *size, &bytes); !read.ok()) return read;
  return bytes;
}

bool IsStream(const std::string& path) {
  struct stat facts {};
  return stat(path.c_str(), &facts) == 0 && (S_ISFIFO(facts.st_mode) || S_ISCHR(facts.st_mode));
}

}  // namespace kvd::base
