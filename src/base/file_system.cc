#include "base/file_system.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>

#include "base/direct_io.h"
#include "base/held_paths.h"
#include "base/io_error.h"
#include "base/lent_thread.h"
#include "base/strings.h"

namespace kvd::base {
namespace {

// An application's threads get its signals, and on some network file systems a signal interrupts a sync.
class NoSignalsIfLent {
 public:
  NoSignalsIfLent() {
    if (!is_lent_) return;
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before_);
  }
  ~NoSignalsIfLent() {
    if (is_lent_) pthread_sigmask(SIG_SETMASK, &before_, nullptr);
  }
  NoSignalsIfLent(const NoSignalsIfLent&) = delete;
  NoSignalsIfLent& operator=(const NoSignalsIfLent&) = delete;

 private:
  const bool is_lent_ = LentThread::Current() != nullptr;
  sigset_t before_ = {};
};

absl::Status ErrorOf(std::string_view operation, const std::string& path, int error) {
  return IoError(StrCat(operation, " ", path), error);
}

// Repeats a system call while a signal interrupts it. Returns its result; errno is set if that is -1.
template <typename Call>
auto Retry(Call call) {
  decltype(call()) result;
  do {
    result = call();
  } while (result == -1 && (errno == EINTR || errno == EAGAIN));
  return result;
}

constinit IoRetry read_retry;

// As Retry, for a call that changes nothing. It also waits for the device, but not for descriptors or disk space:
// callers have other work meanwhile.
template <typename Call>
auto RetryRead(Call call) {
  decltype(call()) result = -1;
  int error = 0;
  read_retry.Run([&] {
    result = Retry(call);
    error = result == -1 ? errno : 0;
    return FaultOf(error) == IoFault::kDevice ? error : 0;
  });
  errno = error;
  return result;
}

// True if so few file descriptors are left that they are reserved for files that are written. Without a
// descriptor for its log or database the member must stop, while a failed read only fails a request. Reserved
// are an eighth of all descriptors, for the database (server/member/descriptors.cc), and some for the log.
// The system always gives out the lowest free number, so `fd` tells how many are in use.
bool IsReservedForWriting(int fd) {
  constexpr rlim_t kForWriting = 64;
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return false;
  return static_cast<rlim_t>(fd) + limit.rlim_cur / 8 + kForWriting >= limit.rlim_cur;
}

constexpr int kXfsMagic = 0x58465342;  // older kernel headers lack XFS_SUPER_MAGIC

// These file systems overwrite allocated blocks in place. On others the meaning of O_DIRECT varies.
bool SuitsDirectWrites(int fd) {
  struct statfs volume {};
  return fstatfs(fd, &volume) == 0 && (volume.f_type == EXT4_SUPER_MAGIC || volume.f_type == kXfsMagic);
}

class PosixFile final : public File, public DirectIo {
 public:
  PosixFile(int fd, std::string path) : fd_(fd), path_(std::move(path)) {}
  ~PosixFile() override { close(fd_); }
  PosixFile(const PosixFile&) = delete;
  PosixFile& operator=(const PosixFile&) = delete;

  using File::WriteAt;
  absl::Status ReadAt(uint64_t offset, size_t n, std::string* out) const override;
  absl::Status WriteAt(uint64_t offset, absl::Span<const std::string_view> pieces) override;
  absl::Status Preallocate(uint64_t size) override;
  absl::Status Truncate(uint64_t size) override {
    if (Retry([&] { return ftruncate(fd_, static_cast<off_t>(size)); }) == -1) return Error("truncate");
    return absl::OkStatus();
  }
  absl::Status Sync() override {
    // Not repeated on EINTR, because the state of the written pages is then unknown.
    const NoSignalsIfLent no_signals;
    if (fdatasync(fd_) == -1) return Error("fdatasync");
    return absl::OkStatus();
  }
  absl::StatusOr<uint64_t> Size() const override {
    struct stat st;
    if (RetryRead([&] { return fstat(fd_, &st); }) == -1) return Error("stat");
    if (S_ISFIFO(st.st_mode))
      return absl::InvalidArgumentError(path_ + " is a pipe, but a regular file is needed");
    return static_cast<uint64_t>(st.st_size);
  }
  absl::StatusOr<uint64_t> Id() const override {
    struct stat st;
    if (fstat(fd_, &st) == -1) return Error("stat");
    return static_cast<uint64_t>(st.st_ino);
  }
  const std::string& path() const override { return path_; }
  bool SetDirect(bool on) override;
  absl::Status WriteBack(uint64_t end, bool paced) override;

 private:
  absl::Status Error(std::string_view operation) const { return ErrorOf(operation, path_, errno); }

  const int fd_;
  const std::string path_;
  std::optional<bool> can_be_direct_;  // unknown until it is needed
  bool is_direct_ = false;
};

bool PosixFile::SetDirect(bool on) {
  if (on == is_direct_) return on;
  if (!can_be_direct_) can_be_direct_ = SuitsDirectWrites(fd_);
  if (on && !*can_be_direct_) return false;
  // The file was opened with none of the other flags that F_SETFL replaces.
  if (fcntl(fd_, F_SETFL, on ? O_DIRECT : 0) == 0) {
    is_direct_ = on;
  } else {
    can_be_direct_ = false;
  }
  return is_direct_;
}

absl::Status PosixFile::WriteBack(uint64_t end, bool paced) {
  if (end == 0 || !SuitsDirectWrites(fd_)) return absl::OkStatus();
  const unsigned flags = SYNC_FILE_RANGE_WRITE | (paced ? SYNC_FILE_RANGE_WAIT_BEFORE : 0);
  if (sync_file_range(fd_, 0, static_cast<off_t>(end), flags) == 0 || errno == ENOSYS)
    return absl::OkStatus();
  return Error("sync_file_range");
}

absl::Status PosixFile::ReadAt(uint64_t offset, size_t n, std::string* out) const {
  out->resize(n);
  size_t done = 0;
  while (done < n) {
    ssize_t got = RetryRead(
        [&] { return pread(fd_, out->data() + done, n - done, static_cast<off_t>(offset + done)); });
    if (got == -1) return Error("read");
    if (got == 0) break;
    done += static_cast<size_t>(got);
  }
  out->resize(done);
  return absl::OkStatus();
}

absl::Status PosixFile::WriteAt(uint64_t offset, absl::Span<const std::string_view> pieces) {
  constexpr size_t kMaxPieces = std::min(IOV_MAX, 256);
  iovec vec[kMaxPieces];
  size_t next = 0;  // the first piece that is not completely written
  size_t skip = 0;  // how many of its bytes are written
  for (;;) {
    size_t count = 0;
    for (size_t i = next; i < pieces.size() && count < kMaxPieces; ++i) {
      std::string_view piece = pieces[i].substr(i == next ? skip : 0);
      if (piece.empty()) continue;
      vec[count++] = {const_cast<char*>(piece.data()), piece.size()};
    }
    if (count == 0) return absl::OkStatus();
    ssize_t wrote = Retry([&, at = static_cast<off_t>(offset)] {
      return count == 1 ? pwrite(fd_, vec[0].iov_base, vec[0].iov_len, at)
                        : pwritev(fd_, vec, static_cast<int>(count), at);
    });
    // The disk has larger blocks, or the kernel cannot pin the memory. Neither is a failure of the disk.
    if (wrote == -1 && is_direct_ && (errno == EINVAL || errno == ENOMEM)) {
      can_be_direct_ = false;
      if (!SetDirect(false)) continue;
    }
    if (wrote == -1) return Error("write");
    offset += static_cast<uint64_t>(wrote);
    size_t left = static_cast<size_t>(wrote) + skip;
    while (next < pieces.size() && left >= pieces[next].size()) left -= pieces[next++].size();
    skip = left;
  }
}

absl::Status PosixFile::Preallocate(uint64_t size) {
  if (Retry([&] { return fallocate(fd_, 0, 0, static_cast<off_t>(size)); }) == 0) return absl::OkStatus();
  if (errno != EOPNOTSUPP && errno != ENOSYS) return Error("preallocate");
  // The file system cannot reserve space, so only set the size.
  absl::StatusOr<uint64_t> now = Size();
  if (!now.ok()) return now.status();
  return *now >= size ? absl::OkStatus() : Truncate(size);
}

class PosixFileLock final : public FileLock {
 public:
  explicit PosixFileLock(int fd) : fd_(fd) {}
  ~PosixFileLock() override {
    // A forked child shares the lock. It must neither keep it nor release it.
    if (getpid() == owner_) flock(fd_, LOCK_UN);
    close(fd_);
  }
  PosixFileLock(const PosixFileLock&) = delete;
  PosixFileLock& operator=(const PosixFileLock&) = delete;

 private:
  const int fd_;
  const pid_t owner_ = getpid();
};

absl::Status SyncOpenDirectory(int fd, const std::string& path) {
  // EINVAL means that this file system cannot sync directories. That is no failure of the disk.
  return fsync(fd) == 0 || errno == EINVAL ? absl::OkStatus() : ErrorOf("fsync", path, errno);
}

class PosixFileSystemImpl : public FileSystem {
 public:
  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, Mode mode) override {
    int flags = O_CLOEXEC;
    switch (mode) {
      case Mode::kRead:
        flags |= O_RDONLY;
        break;
      case Mode::kReadWrite:
        flags |= O_RDWR;
        break;
      case Mode::kCreate:
        flags |= O_RDWR | O_CREAT;
        break;
      case Mode::kCreateNew:
        flags |= O_RDWR | O_CREAT | O_EXCL;
        break;
    }
    const auto at = Resolve(path, mode == Mode::kRead ? Access::kRead : Access::kChange);
    if (!at.ok()) return at.status();
    const auto open_file = [&] { return open(at->name.c_str(), flags, 0600); };
    int fd = mode == Mode::kRead ? RetryRead(open_file) : Retry(open_file);
    if (fd == -1) return ErrorOf("open", path, errno);
    if (mode == Mode::kRead && IsReservedForWriting(fd)) {
      close(fd);
      return ErrorOf("open", path, EMFILE);
    }
    return std::make_unique<PosixFile>(fd, path);
  }

  absl::Status Rename(const std::string& from, const std::string& to) override {
    const auto source = Resolve(from, Access::kChange);
    const auto target = source.ok() ? Resolve(to, Access::kChange) : source;
    if (!target.ok()) return target.status();
    if (rename(source->name.c_str(), target->name.c_str()) == -1)
      return ErrorOf("rename", StrCat(from, " to ", to), errno);
    return absl::OkStatus();
  }

  absl::Status Remove(const std::string& path) override {
    const auto at = Resolve(path, Access::kChange);
    if (!at.ok()) return at.status();
    if (remove(at->name.c_str()) == -1) return ErrorOf("remove", path, errno);
    return absl::OkStatus();
  }

  absl::Status RemoveAll(const std::string& path) override {
    const auto at = Resolve(path, Access::kChange);
    if (!at.ok()) return at.status();
    std::error_code error;
    std::filesystem::remove_all(at->name, error);
    if (error) return ErrorOf("remove", path, error.value());
    return absl::OkStatus();
  }

  absl::Status CreateDirs(const std::string& path) override {
    std::filesystem::path made;
    for (const auto& part : std::filesystem::path(path)) {
      std::string parent = made.empty() ? "." : made.string();
      made /= part;
      const auto at = Resolve(made, Access::kChange);
      if (!at.ok()) return at.status();
      if (mkdir(at->name.c_str(), 0700) == 0) {
        if (absl::Status s = SyncDir(parent); !s.ok()) return s;
        continue;
      }
      // mkdir also fails if the directory exists, with EEXIST or with the error of a read-only parent.
      const int error = errno;
      struct stat st;
      if (stat(made.c_str(), &st) == -1) return ErrorOf("create directory", made.string(), error);
      if (!S_ISDIR(st.st_mode)) return ErrorOf("create directory", made.string(), ENOTDIR);
    }
    return absl::OkStatus();
  }

  absl::Status SyncDir(const std::string& path) override {
    const auto at = Resolve(path, Access::kRead);
    if (!at.ok()) return at.status();
    int fd = RetryRead([&] { return open(at->name.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC); });
    if (fd == -1) return ErrorOf("open", path, errno);
    absl::Status synced = SyncOpenDirectory(fd, path);
    close(fd);
    return synced;
  }

  absl::StatusOr<std::vector<std::string>> List(const std::string& dir) override {
    const auto at = Resolve(dir, Access::kRead);
    if (!at.ok()) return at.status();
    DIR* d = nullptr;
    RetryRead([&] { return (d = opendir(at->name.c_str())) == nullptr ? -1 : 0; });
    if (d == nullptr) return ErrorOf("list", dir, errno);
    std::vector<std::string> names;
    errno = 0;
    while (const dirent* entry = readdir(d)) {
      std::string_view name = entry->d_name;
      if (name != "." && name != "..") names.emplace_back(name);
    }
    const int error = errno;
    closedir(d);
    if (error != 0) return ErrorOf("list", dir, error);
    std::sort(names.begin(), names.end());
    return names;
  }

  absl::StatusOr<bool> Exists(const std::string& path) override {
    const auto at = Resolve(path, Access::kRead);
    if (!at.ok()) return at.status();
    struct stat st;
    if (RetryRead([&] { return stat(at->name.c_str(), &st); }) == 0) return true;
    if (errno == ENOENT || errno == ENOTDIR) return false;
    return ErrorOf("stat", path, errno);
  }

  // A file system that does not report its free space must not look full.
  absl::StatusOr<uint64_t> FreeBytes(const std::string& path) override {
    struct statvfs st;
    if (Retry([&] { return statvfs(path.c_str(), &st); }) == -1) {
      if (errno == ENOSYS || errno == EOPNOTSUPP || errno == EDQUOT) return UINT64_MAX;
      return ErrorOf("statvfs", path, errno);
    }
    // FUSE reports 0 of 0 blocks free for a file system that does not implement statfs.
    if (st.f_blocks == 0) return UINT64_MAX;
    return static_cast<uint64_t>(st.f_bavail) * st.f_frsize;
  }

  absl::StatusOr<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    const auto at = Resolve(path, Access::kChange);
    if (!at.ok()) return at.status();
    int fd = Retry([&] { return open(at->name.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600); });
    if (fd == -1) return ErrorOf("open", path, errno);
    int result;
    do {
      result = flock(fd, LOCK_EX | LOCK_NB);
    } while (result == -1 && errno == EINTR);
    if (result == -1) {
      const int error = errno;
      close(fd);
      return ErrorOf("lock", path, error);
    }
    auto lock = std::make_unique<PosixFileLock>(fd);
    // The previous holder may have unlinked the file between open and flock. Another process can then create
    // a new file at this path and lock it too.
    struct stat locked {};
    struct stat named {};
    if (fstat(fd, &locked) == -1) return ErrorOf("stat", path, errno);
    if (stat(path.c_str(), &named) == -1) return ErrorOf("lock", path, errno == ENOENT ? EWOULDBLOCK : errno);
    if (named.st_dev != locked.st_dev || named.st_ino != locked.st_ino)
      return ErrorOf("lock", path, EWOULDBLOCK);
    return lock;
  }

  bool is_real() const override { return true; }
};

class StoreFileSystem final : public PosixFileSystemImpl {
 public:
  absl::Status Hold(const std::string& path) override { return held_.Hold(path); }
  void Release(const std::string& path) override { held_.Release(path); }
  absl::Status CheckHeld() override { return held_.Check(); }
  absl::StatusOr<ResolvedPath> Resolve(const std::string& path, Access access) override {
    return held_.Resolve(path, access);
  }
  absl::Status SyncDir(const std::string& path) override {
    const std::shared_ptr<const int> fd = held_.DescriptorOf(path);
    return fd == nullptr ? PosixFileSystemImpl::SyncDir(path) : SyncOpenDirectory(*fd, path);
  }

 private:
  HeldPaths held_;
};

}  // namespace

FileSystem& PosixFileSystem() {
  static PosixFileSystemImpl* const fs = new PosixFileSystemImpl;
  return *fs;
}

std::unique_ptr<FileSystem> NewStoreFileSystem() {
  return std::make_unique<StoreFileSystem>();
}

absl::StatusOr<std::string> ReadFile(FileSystem& fs, const std::string& path) {
  auto file = fs.Open(path, FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  auto size = (*file)->Size();
  if (!size.ok()) return size.status();
  std::string data;
  if (absl::Status s = (*file)->ReadAt(0, *size, &data); !s.ok()) return s;
  return data;
}

absl::Status WriteFileAtomically(FileSystem& fs, const std::string& path, std::string_view data) {
  const std::string temporary = path + ".tmp";
  {
    auto file = fs.Open(temporary, FileSystem::Mode::kCreate);
    if (!file.ok()) return file.status();
    if (absl::Status s = (*file)->Truncate(0); !s.ok()) return s;
    if (absl::Status s = (*file)->WriteAt(0, data); !s.ok()) return s;
    if (absl::Status s = (*file)->Sync(); !s.ok()) return s;
  }
  if (absl::Status s = fs.Rename(temporary, path); !s.ok()) return s;
  const size_t slash = path.rfind('/');
  const std::string dir = slash == std::string::npos ? "." : slash == 0 ? "/" : path.substr(0, slash);
  return fs.SyncDir(dir);
}

std::string JoinPath(std::string_view dir, std::string_view name) {
  if (dir.empty()) return std::string(name);
  if (dir.back() == '/') return StrCat(dir, name);
  return StrCat(dir, "/", name);
}

}  // namespace kvd::base
