// The file system interface of the log and of snapshots. There are two implementations: POSIX, and a model in
// memory that can simulate power loss, damage, errors and a full disk (tests/support/mem_file_system.h).
//
// Errors: an absl::Status with the path, the system's text and the error number (io_error.h). Short writes, EINTR and
// EAGAIN are retried inside. So are, for a limited time, reads that the device fails.
//
//   kNotFound           ENOENT
//   kAlreadyExists      EEXIST
//   kResourceExhausted  no disk space, file descriptor or kernel memory left
//   kPermissionDenied   EACCES, EPERM, EROFS
//   kUnavailable        somebody else holds the lock
//   kDataLoss           EIO
//   kInternal           all others
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"

namespace kvd::base {

// An open file. Thread-compatible: one thread at a time. Closed by its destructor, without a sync.
class File {
 public:
  virtual ~File() = default;
  // Reads up to `n` bytes at `offset` into `out` (resized); fewer only at the end of the file.
  virtual absl::Status ReadAt(uint64_t offset, size_t n, std::string* out) const = 0;
  // Writes the pieces one after the other, starting at `offset`, and extends the file as needed. After an
  // error a part may have been written.
  virtual absl::Status WriteAt(uint64_t offset, absl::Span<const std::string_view> pieces) = 0;
  absl::Status WriteAt(uint64_t offset, std::string_view data) {
    return WriteAt(offset, absl::MakeSpan(&data, 1));
  }
  // Reserves space up to `size` and extends the file to it with zeros.
  virtual absl::Status Preallocate(uint64_t size) = 0;
  virtual absl::Status Truncate(uint64_t size) = 0;
  // fdatasync. After an error, everything written since the last successful sync may be lost, even though it
  // can still be read. The caller must stop using the file: a second Sync would succeed and prove nothing.
  virtual absl::Status Sync() = 0;
  virtual absl::StatusOr<uint64_t> Size() const = 0;
  // The number of the file in its file system (inode). A copy of the file has another one.
  virtual absl::StatusOr<uint64_t> Id() const = 0;
  virtual const std::string& path() const = 0;
};

// A held lock; released when destroyed.
class FileLock {
 public:
  virtual ~FileLock() = default;
};

// A path to give to the system. It is valid while this object lives.
struct ResolvedPath {
  std::string name;
  std::shared_ptr<const void> directory;
};

// Thread-safety: thread-safe.
class FileSystem {
 public:
  enum class Mode {
    kRead,
    kReadWrite,
    kCreate,     // to read and write; created if it does not exist
    kCreateNew,  // to read and write; error kAlreadyExists if it exists
  };
  enum class Access { kRead, kChange };

  virtual ~FileSystem() = default;
  virtual absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, Mode mode) = 0;
  virtual absl::Status Rename(const std::string& from, const std::string& to) = 0;
  // Removes a file or an empty directory.
  virtual absl::Status Remove(const std::string& path) = 0;
  // Removes a directory with everything in it. OK if it does not exist.
  virtual absl::Status RemoveAll(const std::string& path) = 0;
  // Creates a directory and its parents with mode 0700, and syncs them. OK if it exists.
  virtual absl::Status CreateDirs(const std::string& path) = 0;
  // Makes earlier creates, renames and removes in this directory durable.
  virtual absl::Status SyncDir(const std::string& path) = 0;
  // The names in a directory, sorted.
  virtual absl::StatusOr<std::vector<std::string>> List(const std::string& dir) = 0;
  virtual absl::StatusOr<bool> Exists(const std::string& path) = 0;
  // Free space of the file system that holds `path`; UINT64_MAX if it is not known.
  virtual absl::StatusOr<uint64_t> FreeBytes(const std::string& path) = 0;
  // Takes an exclusive lock on a file (flock, as etcd does for its WAL), which is created if it does not
  // exist. kUnavailable if this or another process holds the lock. The holder may remove the file.
  virtual absl::StatusOr<std::unique_ptr<FileLock>> Lock(const std::string& path) = 0;
  // Whether the paths name files of the operating system.
  virtual bool is_real() const { return false; }

  // --- These have an effect in a file system from NewStoreFileSystem (held_paths.h). ---

  // Binds `path` to the directory or locked file that it names now, unless it is held already. While any held path
  // names something else, no file can be created, renamed or removed. Reads stay with the held directories. SyncDir
  // of a held directory needs no free descriptor.
  virtual absl::Status Hold(const std::string& /*path*/) { return absl::OkStatus(); }
  virtual void Release(const std::string& /*path*/) {}
  // kFailedPrecondition if a held path was moved, replaced or deleted. Other errors leave that unknown.
  virtual absl::Status CheckHeld() { return absl::OkStatus(); }
  // For code that calls the system by itself, as RocksDB does. Errors: as CheckHeld.
  virtual absl::StatusOr<ResolvedPath> Resolve(const std::string& path, Access /*access*/) {
    return ResolvedPath{path, nullptr};
  }
};

// The machine's own file system. Never destroyed.
FileSystem& PosixFileSystem();
// The same for the files of one store, which can hold its directories.
std::unique_ptr<FileSystem> NewStoreFileSystem();

// The whole content of a file.
absl::StatusOr<std::string> ReadFile(FileSystem& fs, const std::string& path);
// Replaces the content of a file. After a crash the file has either the old or the new content, never a part.
absl::Status WriteFileAtomically(FileSystem& fs, const std::string& path, std::string_view data);

std::string JoinPath(std::string_view dir, std::string_view name);

}  // namespace kvd::base
