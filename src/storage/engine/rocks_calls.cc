#include "storage/engine/rocks_calls.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <span>
#include <utility>

#include "absl/strings/str_replace.h"
#include "base/log.h"
#include "base/strings.h"
#include "storage/engine/rocks_writable_file.h"

namespace kvd::storage {
namespace {

rocksdb::IOStatus CallError(std::string_view call, const std::string& path, int number) {
  const std::string text(base::IoError(base::StrCat(call, " ", path), number).message());
  return number == ENOENT ? rocksdb::IOStatus::PathNotFound(text) : rocksdb::IOStatus::IOError(text);
}

// The operator knows the file as `path`.
rocksdb::IOStatus WithUsualPath(rocksdb::IOStatus status, const std::string& resolved,
                                const std::string& path) {
  if (!status.IsIOError() || resolved == path || status.getState() == nullptr) return status;
  const std::string text = absl::StrReplaceAll(status.getState(), {{resolved, path}});
  return status.IsPathNotFound() ? rocksdb::IOStatus::PathNotFound(text) : rocksdb::IOStatus::IOError(text);
}

}  // namespace

class RocksCalls::SequentialFile final : public rocksdb::FSSequentialFileOwnerWrapper {
 public:
  SequentialFile(std::unique_ptr<rocksdb::FSSequentialFile> file, RocksCalls& calls, std::string path)
      : FSSequentialFileOwnerWrapper(std::move(file)), calls_(calls), path_(std::move(path)) {}

  // A read that fails has consumed the bytes that it returns. RocksDB asserts that its status is an I/O error.
  IOStatus Read(size_t bytes, const IOOptions& options, rocksdb::Slice* result, char* scratch,
                Debug* debug) override {
    size_t done = 0;
    IOStatus read = calls_.Read(path_, [&] {
      rocksdb::Slice part;
      IOStatus status = target()->Read(bytes - done, options, &part, scratch + done, debug);
      done += part.size();
      return status;
    });
    *result = {scratch, done};
    return read;
  }

 private:
  RocksCalls& calls_;
  const std::string path_;
};

class RocksCalls::RandomAccessFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  RandomAccessFile(std::unique_ptr<rocksdb::FSRandomAccessFile> file, RocksCalls& calls, std::string path,
                   uint64_t size)
      : FSRandomAccessFileOwnerWrapper(std::move(file)), calls_(calls), path_(std::move(path)), size_(size) {}

  IOStatus Read(uint64_t offset, size_t bytes, const IOOptions& options, rocksdb::Slice* result,
                char* scratch, Debug* debug) const override {
    IOStatus read =
        calls_.Read(path_, [&] { return target()->Read(offset, bytes, options, result, scratch, debug); });
    if (read.ok() && (result->size() == bytes || offset + result->size() >= size_)) return read;
    *result = {};
    return IOStatus::Corruption(path_,
                                read.ok() ? "the file was truncated while it was open" : read.ToString());
  }
  // The wrapper would pass the requests on without the checks of Read.
  IOStatus MultiRead(rocksdb::FSReadRequest* requests, size_t count, const IOOptions& options,
                     Debug* debug) override {
    const bool ok = target()->MultiRead(requests, count, options, debug).ok();
    for (rocksdb::FSReadRequest& one : std::span(requests, count)) {
      if (!ok || !one.status.ok())
        one.status = Read(one.offset, one.len, options, &one.result, one.scratch, debug);
    }
    return IOStatus::OK();
  }

 private:
  RocksCalls& calls_;
  const std::string path_;
  const uint64_t size_;
};

RocksCalls::Outcome RocksCalls::Try(Call call) {
  errno = 0;
  Outcome outcome{call(), 0};
  if (outcome.status.IsIOError()) outcome.number = errno;
  return outcome;
}

RocksCalls::Outcome RocksCalls::TryAt(Path path, Access access, PathCall call) {
  const absl::StatusOr<base::ResolvedPath> resolved = paths_.Resolve(path, access);
  if (!resolved.ok()) {
    errno = base::ErrnoOf(resolved.status());  // for an outer call, if there are two paths
    return {IOStatus::IOError(std::string(resolved.status().message())), errno};
  }
  Outcome outcome = Try([&] { return call(resolved->name); });
  return {WithUsualPath(std::move(outcome.status), resolved->name, path), outcome.number};
}

RocksCalls::Outcome RocksCalls::Repeat(Access access, absl::FunctionRef<Outcome()> attempt) {
  Outcome outcome;
  int attempts = 0;
  retry_.Run([&] {
    if (++attempts == 2)
      KVD_LOG(kWarn, "a file call of the database has failed; trying again",
              {"error", outcome.status.ToString()});
    outcome = attempt();
    // RocksDB waits for disk space by itself.
    const bool is_full =
        access == Access::kChange && base::FaultOf(outcome.number) == base::IoFault::kNoSpace;
    return is_full ? 0 : outcome.number;
  });
  return outcome;
}

rocksdb::IOStatus RocksCalls::Finish(Outcome outcome) {
  if (!base::CanPass(outcome.number)) return std::move(outcome.status);
  passing_errno_ = outcome.number;
  if (base::FaultOf(outcome.number) != base::IoFault::kNoSpace) return std::move(outcome.status);
  IOStatus full = IOStatus::NoSpace(outcome.status.getState());
  full.SetRetryable(true);
  return full;
}

rocksdb::IOStatus RocksCalls::Inspect(Path path, PathCall call) {
  return Finish(Repeat(Access::kRead, [&] { return TryAt(path, Access::kRead, call); }));
}

rocksdb::IOStatus RocksCalls::Read(Path path, Call call) {
  Outcome read = Repeat(Access::kRead, [call] { return Try(call); });
  if (!read.status.ok()) damage_.NoteUnreadable(path, read.number, read.status.ToString());
  return std::move(read.status);
}

rocksdb::IOStatus RocksCalls::Change(Path path, PathCall call) {
  return Finish(TryAt(path, Access::kChange, call));
}

rocksdb::IOStatus RocksCalls::OpenToWrite(Path path, int flags, const FileOptions& options,
                                          std::unique_ptr<rocksdb::FSWritableFile>* file) {
  const auto on_error = [this, path](std::string_view call, int number) {
    return Finish({CallError(call, path, number), number});
  };
  const auto open_at = [&](Path at) {
    const auto fd =
        static_cast<int>(TEMP_FAILURE_RETRY(open(at.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0644)));
    if (fd < 0) return CallError("open", path, errno);
    const off_t size = std::max<off_t>(lseek(fd, 0, SEEK_END), 0);
    *file = NewRocksWritableFile(fd, static_cast<uint64_t>(size), options, on_error);
    return IOStatus::OK();
  };
  return Finish(Repeat(Access::kChange, [&] { return TryAt(path, Access::kChange, open_at); }));
}

rocksdb::IOStatus RocksCalls::NewSequentialFile(Path path, const FileOptions& options,
                                                std::unique_ptr<rocksdb::FSSequentialFile>* file,
                                                Debug* debug) {
  IOStatus opened =
      Inspect(path, [&](Path at) { return target()->NewSequentialFile(at, options, file, debug); });
  if (opened.ok()) *file = std::make_unique<SequentialFile>(std::move(*file), *this, path);
  return opened;
}

rocksdb::IOStatus RocksCalls::NewRandomAccessFile(Path path, const FileOptions& options,
                                                  std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                                  Debug* debug) {
  uint64_t size = 0;
  IOStatus opened =
      Inspect(path, [&](Path at) { return target()->NewRandomAccessFile(at, options, file, debug); });
  if (opened.ok()) opened = GetFileSize(path, {}, &size, debug);
  if (opened.ok()) *file = std::make_unique<RandomAccessFile>(std::move(*file), *this, path, size);
  return opened;
}

rocksdb::IOStatus RocksCalls::NewDirectory(Path path, const IOOptions& options,
                                           std::unique_ptr<rocksdb::FSDirectory>* directory, Debug* debug) {
  return Inspect(path, [&](Path at) { return target()->NewDirectory(at, options, directory, debug); });
}

// RocksDB's own function fails an assertion after an error number that it does not expect.
rocksdb::IOStatus RocksCalls::FileExists(Path path, const IOOptions& options, Debug* debug) {
  uint64_t size = 0;
  const IOStatus found = GetFileSize(path, options, &size, debug);
  return found.IsPathNotFound() ? IOStatus::NotFound() : found;
}

rocksdb::IOStatus RocksCalls::GetChildren(Path path, const IOOptions& options,
                                          std::vector<std::string>* names, Debug* debug) {
  return Inspect(path, [&](Path at) { return target()->GetChildren(at, options, names, debug); });
}

rocksdb::IOStatus RocksCalls::GetFileSize(Path path, const IOOptions& options, uint64_t* size, Debug* debug) {
  return Inspect(path, [&](Path at) { return target()->GetFileSize(at, options, size, debug); });
}

rocksdb::IOStatus RocksCalls::GetFreeSpace(Path path, const IOOptions& options, uint64_t* bytes,
                                           Debug* debug) {
  return Inspect(path, [&](Path at) { return target()->GetFreeSpace(at, options, bytes, debug); });
}

rocksdb::IOStatus RocksCalls::NewWritableFile(Path path, const FileOptions& options,
                                              std::unique_ptr<rocksdb::FSWritableFile>* file,
                                              Debug* /*debug*/) {
  return OpenToWrite(path, O_TRUNC, options, file);
}

rocksdb::IOStatus RocksCalls::ReopenWritableFile(Path path, const FileOptions& options,
                                                 std::unique_ptr<rocksdb::FSWritableFile>* file,
                                                 Debug* /*debug*/) {
  return OpenToWrite(path, O_APPEND, options, file);
}

// Takes the lock by its usual name, because RocksDB compares names to find a second opening in this process.
rocksdb::IOStatus RocksCalls::LockFile(Path path, const IOOptions& options, rocksdb::FileLock** lock,
                                       Debug* debug) {
  Outcome locked =
      TryAt(path, Access::kChange, [&](Path) { return target()->LockFile(path, options, lock, debug); });
  if (locked.status.ok() || locked.status.IsPathNotFound() || base::CanPass(locked.number))
    return Finish(std::move(locked));
  return IOStatus::Busy(locked.status.ToString());
}

rocksdb::IOStatus RocksCalls::CreateDir(Path path, const IOOptions& options, Debug* debug) {
  return Change(path, [&](Path at) { return target()->CreateDir(at, options, debug); });
}

rocksdb::IOStatus RocksCalls::CreateDirIfMissing(Path path, const IOOptions& options, Debug* debug) {
  return Change(path, [&](Path at) { return target()->CreateDirIfMissing(at, options, debug); });
}

rocksdb::IOStatus RocksCalls::DeleteFile(Path path, const IOOptions& options, Debug* debug) {
  return Change(path, [&](Path at) { return target()->DeleteFile(at, options, debug); });
}

rocksdb::IOStatus RocksCalls::DeleteDir(Path path, const IOOptions& options, Debug* debug) {
  return Change(path, [&](Path at) { return target()->DeleteDir(at, options, debug); });
}

rocksdb::IOStatus RocksCalls::RenameFile(Path from, Path to, const IOOptions& options, Debug* debug) {
  return Change(from, [&](Path source) {
    return Change(to, [&](Path at) { return target()->RenameFile(source, at, options, debug); });
  });
}

rocksdb::IOStatus RocksCalls::LinkFile(Path from, Path to, const IOOptions& options, Debug* debug) {
  return Change(from, [&](Path source) {
    return Change(to, [&](Path at) { return target()->LinkFile(source, at, options, debug); });
  });
}

}  // namespace kvd::storage
