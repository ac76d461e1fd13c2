#include "storage/engine/rocks_guards.h"

#include <cerrno>
#include <chrono>
#include <filesystem>
#include <span>
#include <system_error>
#include <thread>
#include <utility>

#include "base/log.h"

namespace kvd::storage {
namespace {

constexpr int kReadAttempts = 3;
constexpr int kMostDescriptorWaits = 200;
constexpr std::chrono::milliseconds kDescriptorWait{50};

// RocksDB keeps only the text of an error number.
bool HasErrno(const rocksdb::IOStatus& status, int number) {
  return status.IsIOError() && status.ToString().ends_with(std::generic_category().message(number));
}

rocksdb::IOStatus QuotaAsNoSpace(rocksdb::IOStatus status) {
  if (!HasErrno(status, EDQUOT)) return status;
  rocksdb::IOStatus full = rocksdb::IOStatus::NoSpace(status.getState());
  full.SetRetryable(true);
  return full;
}

// Has the calls that RocksDB makes without direct I/O and without checksum handoff.
class QuotaFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  using FSWritableFileOwnerWrapper::Append;
  using FSWritableFileOwnerWrapper::FSWritableFileOwnerWrapper;

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* debug) override {
    return QuotaAsNoSpace(FSWritableFileOwnerWrapper::Append(data, options, debug));
  }
  rocksdb::IOStatus RangeSync(uint64_t offset, uint64_t bytes, const rocksdb::IOOptions& options,
                              rocksdb::IODebugContext* debug) override {
    return QuotaAsNoSpace(FSWritableFileOwnerWrapper::RangeSync(offset, bytes, options, debug));
  }
  rocksdb::IOStatus Sync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    return QuotaAsNoSpace(FSWritableFileOwnerWrapper::Sync(options, debug));
  }
  rocksdb::IOStatus Close(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    return QuotaAsNoSpace(FSWritableFileOwnerWrapper::Close(options, debug));
  }
};

class FixedSizeFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  FixedSizeFile(std::unique_ptr<rocksdb::FSRandomAccessFile> file, std::string path, uint64_t size)
      : FSRandomAccessFileOwnerWrapper(std::move(file)), path_(std::move(path)), size_(size) {}

  rocksdb::IOStatus Read(uint64_t offset, size_t bytes, const rocksdb::IOOptions& options,
                         rocksdb::Slice* result, char* scratch,
                         rocksdb::IODebugContext* debug) const override {
    rocksdb::IOStatus read;
    for (int attempt = 0; attempt < kReadAttempts && (attempt == 0 || !read.ok()); ++attempt)
      read = FSRandomAccessFileOwnerWrapper::Read(offset, bytes, options, result, scratch, debug);
    if (read.ok() && (result->size() == bytes || offset + result->size() >= size_)) return read;
    *result = {};
    return rocksdb::IOStatus::Corruption(
        path_, read.ok() ? "the file was truncated while it was open" : read.ToString());
  }
  // The wrapper would pass the requests on without the checks of Read.
  rocksdb::IOStatus MultiRead(rocksdb::FSReadRequest* requests, size_t count,
                              const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    const bool ok = FSRandomAccessFileOwnerWrapper::MultiRead(requests, count, options, debug).ok();
    for (rocksdb::FSReadRequest& one : std::span(requests, count)) {
      if (!ok || !one.status.ok())
        one.status = Read(one.offset, one.len, options, &one.result, one.scratch, debug);
    }
    return rocksdb::IOStatus::OK();
  }

 private:
  const std::string path_;
  const uint64_t size_;
};

}  // namespace

rocksdb::IOStatus RocksGuards::AwaitDescriptor(absl::FunctionRef<rocksdb::IOStatus()> open) {
  rocksdb::IOStatus opened = open();
  while ((HasErrno(opened, EMFILE) || HasErrno(opened, ENFILE)) && waits_ < kMostDescriptorWaits) {
    if (waits_++ == 0)
      KVD_LOG(kWarn, "the database waits for a free file descriptor", {"error", opened.ToString()});
    std::this_thread::sleep_for(kDescriptorWait);
    opened = open();
  }
  if (opened.ok()) waits_ = 0;
  return opened;
}

rocksdb::IOStatus RocksGuards::NewDirectory(const std::string& path, const rocksdb::IOOptions& options,
                                            std::unique_ptr<rocksdb::FSDirectory>* directory,
                                            rocksdb::IODebugContext* debug) {
  return AwaitDescriptor([&] { return target()->NewDirectory(path, options, directory, debug); });
}

rocksdb::IOStatus RocksGuards::NewRandomAccessFile(const std::string& path,
                                                   const rocksdb::FileOptions& options,
                                                   std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                                   rocksdb::IODebugContext* debug) {
  uint64_t size = 0;
  rocksdb::IOStatus opened =
      AwaitDescriptor([&] { return target()->NewRandomAccessFile(path, options, file, debug); });
  if (opened.ok()) opened = target()->GetFileSize(path, {}, &size, debug);
  if (opened.ok()) *file = std::make_unique<FixedSizeFile>(std::move(*file), path, size);
  return opened;
}

rocksdb::IOStatus RocksGuards::DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                                          rocksdb::IODebugContext* debug) {
  const std::filesystem::path file(path);
  if (const std::string name = file.filename(); name.starts_with("MANIFEST-")) {
    std::string current;
    rocksdb::IOStatus read = rocksdb::ReadFileToString(target(), file.parent_path() / "CURRENT", &current);
    if (!read.ok()) return read;
    if (current == name + "\n") return rocksdb::IOStatus::OK();
  }
  return target()->DeleteFile(path, options, debug);
}

rocksdb::IOStatus RocksGuards::NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                               std::unique_ptr<rocksdb::FSWritableFile>* file,
                                               rocksdb::IODebugContext* debug) {
  rocksdb::IOStatus opened =
      AwaitDescriptor([&] { return target()->NewWritableFile(path, options, file, debug); });
  if (opened.ok()) *file = std::make_unique<QuotaFile>(std::move(*file));
  return QuotaAsNoSpace(std::move(opened));
}

}  // namespace kvd::storage
