// A file system in memory for tests. It knows which writes would survive a power loss, and can simulate one,
// a full disk, failing operations and damaged bytes.
//
// For each file it keeps the durable content and the writes since the last Sync. For directories it keeps the
// creates, renames and removes since the last SyncDir.
//
// Thread-safety: thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/file_system.h"
#include "base/random.h"

namespace kvd::base {

class MemFileSystem : public FileSystem {
 public:
  // What happens to unsynced operations in a power loss. Each value is a probability in [0, 1].
  struct CrashOptions {
    // A 4 KiB page of a write survives.
    double keep_write = 0.5;
    // A page that did not survive is torn: each 512-byte sector has the new bytes, the old ones, zeros or
    // garbage.
    double tear_write = 0.25;
    // A create, rename or remove survives. If one is lost, so are all later ones of the same directory.
    double keep_directory_op = 0.5;
  };
  enum class Op { kOpen, kRead, kWrite, kSync, kPreallocate, kTruncate, kRename, kRemove, kSyncDir, kList };
  // Called before each operation. If it returns an error, the operation fails with that error. A failed kSync
  // also loses the unsynced writes of the file, although they can still be read, as on Linux.
  using FaultHook = std::function<absl::Status(Op op, const std::string& path)>;

  MemFileSystem();
  ~MemFileSystem() override;

  // A copy as it could be found after a power loss at this moment. It has no open files and no locks. With
  // options {1, 0, 1} everything written survives, with {0, 0, 0} only what was synced.
  std::unique_ptr<MemFileSystem> CrashClone(Random& random, const CrashOptions& options) const;

  // Limits the total size of all files. Beyond it, writes fail with kResourceExhausted. Default: no limit.
  void SetCapacity(uint64_t bytes);
  void SetFaultHook(FaultHook hook);
  // While set, Sync and SyncDir succeed without making anything durable.
  void SetLyingSync(bool lying);
  // Makes everything durable that has been written, as a disk does with its cache after some time.
  void MakeDurable();
  // While set, CheckHeld fails.
  void SetDisplaced(bool displaced) { displaced_ = displaced; }
  // Damages a file: flips one bit in its current and in its durable content.
  absl::Status FlipBit(const std::string& path, uint64_t offset, int bit);

  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, Mode mode) override;
  absl::Status Rename(const std::string& from, const std::string& to) override;
  absl::Status Remove(const std::string& path) override;
  absl::Status RemoveAll(const std::string& path) override;
  absl::Status CreateDirs(const std::string& path) override;
  absl::Status SyncDir(const std::string& path) override;
  absl::StatusOr<std::vector<std::string>> List(const std::string& dir) override;
  absl::StatusOr<bool> Exists(const std::string& path) override;
  absl::StatusOr<uint64_t> FreeBytes(const std::string& path) override;
  absl::StatusOr<std::unique_ptr<FileLock>> Lock(const std::string& path) override;
  absl::Status CheckHeld() override {
    return displaced_ ? absl::FailedPreconditionError("the directory was moved") : absl::OkStatus();
  }

 private:
  struct State;
  std::shared_ptr<State> state_;
  std::atomic<bool> displaced_{false};
};

}  // namespace kvd::base
