// RocksDB's calls to the machine's file system, below all other wrappers. RocksDB keeps only the text of an error, so
// this is the one place that sees its number.
//
//  - Paths go through the owner's base::FileSystem, which keeps changes within its held directories.
//  - Opens and reads are repeated while their error can pass (base/io_error.h). RocksDB would fail for good.
//  - Damage learns the name of a file that stays unreadable. For RocksDB, such a table or blob file is corrupt.
//  - A read fails if its file has become shorter since it was opened. RocksDB's read-ahead buffer does not expect
//    that, and fails an assertion or returns old contents.
//  - An exceeded disk quota is a full disk. RocksDB knows only ENOSPC.
//
// Thread-safety: thread-safe. Ownership: must outlive its files. Errors: RocksDB's I/O errors; Busy for a
// lock that cannot be taken.
#pragma once

#include <rocksdb/file_system.h>

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "storage/engine/damage.h"

namespace kvd::storage {

class RocksCalls final : public rocksdb::FileSystemWrapper {
 public:
  using IOStatus = rocksdb::IOStatus;
  using IOOptions = rocksdb::IOOptions;
  using FileOptions = rocksdb::FileOptions;
  using Debug = rocksdb::IODebugContext;
  using Path = const std::string&;

  // `paths` must outlive this object. A failed call of `target` leaves its number in errno.
  explicit RocksCalls(base::FileSystem& paths,
                      const std::shared_ptr<rocksdb::FileSystem>& target = rocksdb::FileSystem::Default())
      : FileSystemWrapper(target), paths_(paths) {}

  base::FileSystem& paths() const { return paths_; }
  // Of the database that uses this object.
  Damage& damage() { return damage_; }
  // The number of the last error that can pass and that RocksDB got; 0: none. While RocksDB opens a database, it
  // reports some of these as corruption or as a missing file.
  int passing_errno() const { return passing_errno_; }

  const char* Name() const override { return "kvd.Calls"; }
  IOStatus NewSequentialFile(Path path, const FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file, Debug* debug) override;
  IOStatus NewRandomAccessFile(Path path, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file, Debug* debug) override;
  IOStatus NewDirectory(Path path, const IOOptions& options, std::unique_ptr<rocksdb::FSDirectory>* directory,
                        Debug* debug) override;
  IOStatus FileExists(Path path, const IOOptions& options, Debug* debug) override;
  IOStatus GetChildren(Path path, const IOOptions& options, std::vector<std::string>* names,
                       Debug* debug) override;
  IOStatus GetFileSize(Path path, const IOOptions& options, uint64_t* size, Debug* debug) override;
  IOStatus GetFreeSpace(Path path, const IOOptions& options, uint64_t* bytes, Debug* debug) override;

  IOStatus NewWritableFile(Path path, const FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file, Debug* debug) override;
  IOStatus ReopenWritableFile(Path path, const FileOptions& options,
                              std::unique_ptr<rocksdb::FSWritableFile>* file, Debug* debug) override;
  IOStatus LockFile(Path path, const IOOptions& options, rocksdb::FileLock** lock, Debug* debug) override;
  IOStatus CreateDir(Path path, const IOOptions& options, Debug* debug) override;
  IOStatus CreateDirIfMissing(Path path, const IOOptions& options, Debug* debug) override;
  IOStatus DeleteFile(Path path, const IOOptions& options, Debug* debug) override;
  IOStatus DeleteDir(Path path, const IOOptions& options, Debug* debug) override;
  IOStatus RenameFile(Path from, Path to, const IOOptions& options, Debug* debug) override;
  IOStatus LinkFile(Path from, Path to, const IOOptions& options, Debug* debug) override;

 private:
  class SequentialFile;
  class RandomAccessFile;
  using Access = base::FileSystem::Access;
  using Call = absl::FunctionRef<IOStatus()>;
  using PathCall = absl::FunctionRef<IOStatus(Path resolved)>;
  struct Outcome {
    IOStatus status;
    int number = 0;  // of errno
  };

  static Outcome Try(Call call);
  Outcome TryAt(Path path, Access access, PathCall call);
  Outcome Repeat(Access access, absl::FunctionRef<Outcome()> attempt);
  // The status that RocksDB gets.
  IOStatus Finish(Outcome outcome);

  IOStatus Inspect(Path path, PathCall call);
  IOStatus Read(Path path, Call call);
  // Tried once, because a call that has failed may still have taken effect.
  IOStatus Change(Path path, PathCall call);
  IOStatus OpenToWrite(Path path, int flags, const FileOptions& options,
                       std::unique_ptr<rocksdb::FSWritableFile>* file);

  base::FileSystem& paths_;
  Damage damage_;
  base::IoRetry retry_;
  std::atomic<int> passing_errno_{0};
};

}  // namespace kvd::storage
