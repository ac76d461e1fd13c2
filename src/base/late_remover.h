// Removes files that are no longer needed, but not while the directory is being copied. `cp -r` first lists the files,
// and fails if one of them has gone when its turn comes. (`kubeadm upgrade` copies the data directory of a running member
// so.)
//
// After another program has opened a file, files stay for CopyWatch::copy_time. After it has only listed the directory,
// they stay for a few seconds, in which a copy opens its first file. They take at most 2 GiB, and an eighth of the free
// space: beyond that the oldest are removed all the same, with a warning.
//
// With a CopyWatch, the disk space of a file is freed in steps (removed_file.h).
//
// Thread-safety: thread-safe. Ownership: borrows the file system and the executor. The destructor waits for a removal
// that has begun. With a CopyWatch it removes the files that no copy needs. Other files stay; the next start of their
// owner has to find and remove them.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace kvd::base {

class CopyWatch;
class Executor;
class FileSystem;

class LateRemover {
 public:
  // Removes files on `executor`; null: on the calling thread, and at once. `copies` may be null.
  LateRemover(FileSystem& fs, Executor* executor, std::shared_ptr<CopyWatch> copies);
  ~LateRemover();

  // Adds the directory of the files to the CopyWatch, until this object is destroyed. To be called once, when the owner
  // has opened the files that it reads at its start.
  void Watch(const std::string& directory);
  // Whether Watch has succeeded.
  bool is_watching() const { return watched_ >= 0; }
  // Files are removed in this order. If one cannot be removed, that is logged, and tried again with the next call,
  // or a second later, before the files after it.
  void Remove(std::vector<std::string> paths);
  // The path is that of a new file now.
  void Keep(std::string_view path);
  // The disk is full: removes the files that wait within a second.
  void RemoveSoon();

 private:
  struct Shared;
  const std::shared_ptr<Shared> shared_;
  int watched_ = -1;
};

}  // namespace kvd::base
