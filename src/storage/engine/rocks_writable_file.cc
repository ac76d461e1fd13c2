#include "storage/engine/rocks_writable_file.h"

#include <fcntl.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

namespace kvd::storage {
namespace {

// ZFS accepts sync_file_range, and writes nothing.
bool IsOnZfs(int fd) {
  constexpr int kZfsMagic = 0x2fc12fc1;
  struct statfs volume {};
  return fstatfs(fd, &volume) == 0 && volume.f_type == kZfsMagic;
}

class AppendedFile final : public rocksdb::FSWritableFile {
  using IOStatus = rocksdb::IOStatus;
  using IOOptions = rocksdb::IOOptions;
  using Debug = rocksdb::IODebugContext;

 public:
  AppendedFile(int fd, uint64_t size, const rocksdb::FileOptions& options, OnFileError on_error)
      : FSWritableFile(options),
        fd_(fd),
        size_(size),
        syncs_ranges_(!IsOnZfs(fd)),
        on_error_(std::move(on_error)) {}
  ~AppendedFile() override {
    if (fd_ >= 0) close(fd_);
  }
  AppendedFile(const AppendedFile&) = delete;
  AppendedFile& operator=(const AppendedFile&) = delete;

  using FSWritableFile::Append;
  IOStatus Append(const rocksdb::Slice& data, const IOOptions&, Debug*) override {
    for (rocksdb::Slice rest = data; !rest.empty();) {
      const ssize_t written = TEMP_FAILURE_RETRY(write(fd_, rest.data(), rest.size()));
      if (written < 0) return on_error_("write", errno);
      rest.remove_prefix(static_cast<size_t>(written));
      size_ += static_cast<uint64_t>(written);
    }
    return IOStatus::OK();
  }
  IOStatus Truncate(uint64_t size, const IOOptions&, Debug*) override {
    const auto end = static_cast<off_t>(size);
    if (ftruncate(fd_, end) != 0 || lseek(fd_, end, SEEK_SET) < 0) return on_error_("truncate", errno);
    size_ = size;
    return IOStatus::OK();
  }
  // With strict_bytes_per_sync it first waits for the earlier ranges.
  IOStatus RangeSync(uint64_t offset, uint64_t bytes, const IOOptions& options, Debug* debug) override {
    if (syncs_ranges_) {
      const uint64_t begin = strict_bytes_per_sync_ ? 0 : offset;
      const unsigned flags =
          SYNC_FILE_RANGE_WRITE | (strict_bytes_per_sync_ ? SYNC_FILE_RANGE_WAIT_BEFORE : 0);
      const int result =
          sync_file_range(fd_, static_cast<off_t>(begin), static_cast<off_t>(offset + bytes - begin), flags);
      if (result == 0 || errno != ENOSYS) return ResultOf("sync_file_range", result);
      syncs_ranges_ = false;
    }
    return FSWritableFile::RangeSync(offset, bytes, options, debug);
  }
  IOStatus Flush(const IOOptions&, Debug*) override { return IOStatus::OK(); }
  IOStatus Sync(const IOOptions&, Debug*) override { return ResultOf("fdatasync", fdatasync(fd_)); }
  IOStatus Fsync(const IOOptions&, Debug*) override { return ResultOf("fsync", fsync(fd_)); }
  IOStatus Close(const IOOptions&, Debug*) override {
    return ResultOf("close", close(std::exchange(fd_, -1)));
  }
  bool IsSyncThreadSafe() const override { return true; }
  uint64_t GetFileSize(const IOOptions&, Debug*) override { return size_; }

 private:
  IOStatus ResultOf(std::string_view call, int result) const {
    return result == 0 ? IOStatus::OK() : on_error_(call, errno);
  }

  int fd_;
  uint64_t size_;
  bool syncs_ranges_;
  const OnFileError on_error_;
};

}  // namespace

std::unique_ptr<rocksdb::FSWritableFile> NewRocksWritableFile(int fd, uint64_t size,
                                                              const rocksdb::FileOptions& options,
                                                              OnFileError on_error) {
  return std::make_unique<AppendedFile>(fd, size, options, std::move(on_error));
}

}  // namespace kvd::storage
