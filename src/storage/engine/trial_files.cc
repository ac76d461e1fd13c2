#include "storage/engine/trial_files.h"

#include <utility>

namespace kvd::storage {
namespace {

// A database has all its files in one directory.
std::string FileNameOf(const std::string& path) {
  return path.substr(path.rfind('/') + 1);
}

}  // namespace

TrialFiles::TrialFiles(const std::shared_ptr<rocksdb::FileSystem>& disk, std::string dir)
    : FileSystemWrapper(disk),
      dir_(std::move(dir)),
      memory_env_(rocksdb::NewMemEnv(rocksdb::Env::Default())),
      memory_(*memory_env_->GetFileSystem()) {}

TrialFiles::~TrialFiles() {
  ReleaseLock();
}

rocksdb::FileSystem& TrialFiles::HolderOf(const std::string& path) {
  base::MutexLock lock(mutex_);
  return hidden_.contains(FileNameOf(path)) ? memory_ : *target();
}

void TrialFiles::Hide(const std::string& path) {
  base::MutexLock lock(mutex_);
  hidden_.insert(FileNameOf(path));
}

void TrialFiles::ReleaseLock() {
  base::MutexLock lock(mutex_);
  if (lock_ != nullptr)
    target()->UnlockFile(std::exchange(lock_, nullptr), {}, nullptr).PermitUncheckedError();
}

rocksdb::IOStatus TrialFiles::LockFile(const std::string& path, const IOOptions& options,
                                       rocksdb::FileLock** lock, Debug* debug) {
  IOStatus exists = target()->FileExists(path, options, debug);
  if (!exists.ok() && !exists.IsNotFound()) return exists;
  if (exists.ok()) {
    base::MutexLock guard(mutex_);
    if (IOStatus locked = target()->LockFile(path, options, &lock_, debug); !locked.ok()) return locked;
  }
  return memory_.LockFile(path, options, lock, debug);
}

rocksdb::IOStatus TrialFiles::UnlockFile(rocksdb::FileLock* lock, const IOOptions& options, Debug* debug) {
  ReleaseLock();
  return memory_.UnlockFile(lock, options, debug);
}

rocksdb::IOStatus TrialFiles::NewSequentialFile(const std::string& path, const FileOptions& options,
                                                std::unique_ptr<rocksdb::FSSequentialFile>* file,
                                                Debug* debug) {
  return HolderOf(path).NewSequentialFile(path, options, file, debug);
}

rocksdb::IOStatus TrialFiles::NewRandomAccessFile(const std::string& path, const FileOptions& options,
                                                  std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                                  Debug* debug) {
  return HolderOf(path).NewRandomAccessFile(path, options, file, debug);
}

rocksdb::IOStatus TrialFiles::FileExists(const std::string& path, const IOOptions& options, Debug* debug) {
  return HolderOf(path).FileExists(path, options, debug);
}

rocksdb::IOStatus TrialFiles::GetFileSize(const std::string& path, const IOOptions& options, uint64_t* size,
                                          Debug* debug) {
  return HolderOf(path).GetFileSize(path, options, size, debug);
}

rocksdb::IOStatus TrialFiles::GetChildren(const std::string& dir, const IOOptions& options,
                                          std::vector<std::string>* names, Debug* debug) {
  IOStatus listed = target()->GetChildren(dir, options, names, debug);
  if (!listed.ok() || (dir != dir_ && dir != dir_ + "/")) return listed;
  base::MutexLock lock(mutex_);
  for (const std::string& name : hidden_) {
    std::erase(*names, name);
    if (memory_.FileExists(dir_ + "/" + name, options, debug).ok()) names->push_back(name);
  }
  return listed;
}

rocksdb::IOStatus TrialFiles::GetChildrenFileAttributes(const std::string& dir, const IOOptions& options,
                                                        std::vector<rocksdb::FileAttributes>* files,
                                                        Debug* debug) {
  // The wrapper would ask the disk. This implementation uses GetChildren and GetFileSize.
  // NOLINTNEXTLINE(bugprone-parent-virtual-call)
  return FileSystem::GetChildrenFileAttributes(dir, options, files, debug);
}

rocksdb::IOStatus TrialFiles::NewWritableFile(const std::string& path, const FileOptions& options,
                                              std::unique_ptr<rocksdb::FSWritableFile>* file, Debug* debug) {
  Hide(path);
  return memory_.NewWritableFile(path, options, file, debug);
}

rocksdb::IOStatus TrialFiles::ReopenWritableFile(const std::string& path, const FileOptions& options,
                                                 std::unique_ptr<rocksdb::FSWritableFile>* file,
                                                 Debug* debug) {
  Hide(path);
  return memory_.ReopenWritableFile(path, options, file, debug);
}

rocksdb::IOStatus TrialFiles::RenameFile(const std::string& from, const std::string& to,
                                         const IOOptions& options, Debug* debug) {
  if (&HolderOf(from) != &memory_) return IOStatus::NotSupported(from);
  Hide(to);
  return memory_.RenameFile(from, to, options, debug);
}

rocksdb::IOStatus TrialFiles::DeleteFile(const std::string& path, const IOOptions& options, Debug* debug) {
  if (&HolderOf(path) == &memory_) return memory_.DeleteFile(path, options, debug);
  Hide(path);
  return IOStatus::OK();
}

}  // namespace kvd::storage
