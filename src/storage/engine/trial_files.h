// RocksDB's access to its files while a database is on trial (Engine::on_trial). It reads the files on disk. New
// files are kept in memory, and deleted ones are only hidden. So RocksDB recovers as it would on disk, and the
// directory stays unchanged.
//
// Thread-safety: thread-safe. Errors: those of the machine's file system; NotSupported for changes that RocksDB
// does not make when it opens a database.
#pragma once

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/mutex.h"

namespace kvd::storage {

class TrialFiles final : public rocksdb::FileSystemWrapper {
 public:
  using IOStatus = rocksdb::IOStatus;
  using IOOptions = rocksdb::IOOptions;
  using FileOptions = rocksdb::FileOptions;
  using Debug = rocksdb::IODebugContext;

  // For the database in the directory `dir`.
  TrialFiles(const std::shared_ptr<rocksdb::FileSystem>& disk, std::string dir);
  ~TrialFiles() override;
  TrialFiles(const TrialFiles&) = delete;
  TrialFiles& operator=(const TrialFiles&) = delete;

  // Releases the lock of the database, so that it can be opened for writing.
  void ReleaseLock();

  const char* Name() const override { return "kvd.Trial"; }
  // Takes the real lock if its file exists. Without that file no process has the database open.
  IOStatus LockFile(const std::string& path, const IOOptions& options, rocksdb::FileLock** lock,
                    Debug* debug) override;
  IOStatus UnlockFile(rocksdb::FileLock* lock, const IOOptions& options, Debug* debug) override;

  IOStatus NewSequentialFile(const std::string& path, const FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file, Debug* debug) override;
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file, Debug* debug) override;
  IOStatus FileExists(const std::string& path, const IOOptions& options, Debug* debug) override;
  IOStatus GetFileSize(const std::string& path, const IOOptions& options, uint64_t* size,
                       Debug* debug) override;
  IOStatus GetChildren(const std::string& dir, const IOOptions& options, std::vector<std::string>* names,
                       Debug* debug) override;
  IOStatus GetChildrenFileAttributes(const std::string& dir, const IOOptions& options,
                                     std::vector<rocksdb::FileAttributes>* files, Debug* debug) override;

  IOStatus NewWritableFile(const std::string& path, const FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file, Debug* debug) override;
  // RocksDB reopens only its own empty log, to truncate it.
  IOStatus ReopenWritableFile(const std::string& path, const FileOptions& options,
                              std::unique_ptr<rocksdb::FSWritableFile>* file, Debug* debug) override;
  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions& options,
                      Debug* debug) override;
  IOStatus DeleteFile(const std::string& path, const IOOptions& options, Debug* debug) override;

  // The result syncs nothing. On btrfs, RocksDB's own directory would open a renamed file on the disk.
  IOStatus NewDirectory(const std::string& dir, const IOOptions& options,
                        std::unique_ptr<rocksdb::FSDirectory>* directory, Debug* debug) override {
    return memory_.NewDirectory(dir, options, directory, debug);
  }
  IOStatus CreateDirIfMissing(const std::string& /*dir*/, const IOOptions& /*options*/,
                              Debug* /*debug*/) override {
    return IOStatus::OK();
  }
  IOStatus CreateDir(const std::string& dir, const IOOptions& /*options*/, Debug* /*debug*/) override {
    return IOStatus::NotSupported(dir);
  }
  IOStatus DeleteDir(const std::string& dir, const IOOptions& /*options*/, Debug* /*debug*/) override {
    return IOStatus::NotSupported(dir);
  }
  IOStatus Truncate(const std::string& path, size_t /*size*/, const IOOptions& /*options*/,
                    Debug* /*debug*/) override {
    return IOStatus::NotSupported(path);
  }
  IOStatus LinkFile(const std::string& /*from*/, const std::string& to, const IOOptions& /*options*/,
                    Debug* /*debug*/) override {
    return IOStatus::NotSupported(to);
  }

 private:
  // The file system that has the current version of a file.
  rocksdb::FileSystem& HolderOf(const std::string& path);
  void Hide(const std::string& path);

  const std::string dir_;
  const std::unique_ptr<rocksdb::Env> memory_env_;
  rocksdb::FileSystem& memory_;

  base::Mutex mutex_;
  std::set<std::string> hidden_ ABSL_GUARDED_BY(mutex_);  // names of the files that were replaced or deleted
  rocksdb::FileLock* lock_ ABSL_GUARDED_BY(mutex_) = nullptr;
};

}  // namespace kvd::storage
