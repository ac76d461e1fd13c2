#include "storage/engine/rocks_files.h"

#include <string_view>

namespace kvd::storage {

RocksFiles::RocksFiles(const std::shared_ptr<RocksCalls>& calls, base::Executor& executor,
                       const std::shared_ptr<base::CopyWatch>& copies)
    : FileSystemWrapper(calls), copies_(copies), remover_(calls->paths(), &executor, copies) {}

void RocksFiles::Watch(const std::string& directory) {
  remover_.Watch(directory);
  is_open_ = true;
}

bool RocksFiles::StaysForCopies(std::string_view path) const {
  if (path.ends_with(".sst") || path.ends_with(".blob")) return true;
  // Each start replaces the manifest too, before a copy can be seen. A short run must not leave the old one behind.
  return is_open_ && path.substr(path.rfind('/') + 1).starts_with("MANIFEST-");
}

rocksdb::IOStatus RocksFiles::DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                                         rocksdb::IODebugContext* debug) {
  if (!StaysForCopies(path)) return target()->DeleteFile(path, options, debug);
  remover_.Remove({path});
  return rocksdb::IOStatus::OK();
}

rocksdb::IOStatus RocksFiles::NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                              std::unique_ptr<rocksdb::FSWritableFile>* file,
                                              rocksdb::IODebugContext* debug) {
  // RocksDB does not use the number of a file twice. If it did, the new file must not be removed.
  if (StaysForCopies(path)) remover_.Keep(path);
  const base::CopyWatch::Own own(copies_.get(), path);
  return target()->NewWritableFile(path, options, file, debug);
}

rocksdb::IOStatus RocksFiles::NewRandomAccessFile(const std::string& path,
                                                  const rocksdb::FileOptions& options,
                                                  std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                                  rocksdb::IODebugContext* debug) {
  const base::CopyWatch::Own own(copies_.get(), path);
  return target()->NewRandomAccessFile(path, options, file, debug);
}

rocksdb::IOStatus RocksFiles::NewSequentialFile(const std::string& path, const rocksdb::FileOptions& options,
                                                std::unique_ptr<rocksdb::FSSequentialFile>* file,
                                                rocksdb::IODebugContext* debug) {
  const base::CopyWatch::Own own(copies_.get(), path);
  return target()->NewSequentialFile(path, options, file, debug);
}

}  // namespace kvd::storage
