#include "storage/engine/rocks_writeback.h"

#include <chrono>
#include <utility>

namespace kvd::storage {
namespace {

class PacedFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  PacedFile(std::unique_ptr<rocksdb::FSWritableFile> file, const base::Clock& clock)
      : FSWritableFileOwnerWrapper(std::move(file)), clock_(clock) {}

  // RangeSync promises no durability, so a step can be left to the next one, or to the file's Sync.
  rocksdb::IOStatus RangeSync(uint64_t offset, uint64_t bytes, const rocksdb::IOOptions& options,
                              rocksdb::IODebugContext* debug) override {
    const uint64_t end = offset + bytes;
    if (waited_.count() * RocksWriteback::kLeastBytesPerSecond > static_cast<double>(end))
      return rocksdb::IOStatus::OK();
    const uint64_t begin = std::exchange(submitted_, end);
    const base::Nanos start = clock_.Monotonic();
    rocksdb::IOStatus status = FSWritableFileOwnerWrapper::RangeSync(begin, end - begin, options, debug);
    waited_ += clock_.Monotonic() - start;
    return status;
  }

 private:
  const base::Clock& clock_;
  std::chrono::duration<double> waited_{0};
  uint64_t submitted_ = 0;
};

}  // namespace

void RocksWriteback::SetSteps(rocksdb::DBOptions& options) {
  options.writable_file_max_buffer_size = kStepBytes;
  // RocksDB checks this when it empties its buffer, which is seldom completely full.
  options.bytes_per_sync = kStepBytes / 2;
  options.strict_bytes_per_sync = true;
}

rocksdb::IOStatus RocksWriteback::NewWritableFile(const std::string& path,
                                                  const rocksdb::FileOptions& options,
                                                  std::unique_ptr<rocksdb::FSWritableFile>* file,
                                                  rocksdb::IODebugContext* debug) {
  rocksdb::IOStatus opened = target()->NewWritableFile(path, options, file, debug);
  if (opened.ok()) *file = std::make_unique<PacedFile>(std::move(*file), clock_);
  return opened;
}

}  // namespace kvd::storage
