#include "storage/engine/rocks_guards.h"

#include <filesystem>

namespace kvd::storage {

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

}  // namespace kvd::storage
