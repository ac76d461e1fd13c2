// The databases of a member. Each is a RocksDB in a numbered directory, and one of them is active. A received
// snapshot becomes a new database, which later replaces the active one (received_snapshots.h).
//
//   <data-dir>/member/rocksdb/ACTIVE   the number of the active database
//   <data-dir>/member/rocksdb/<n>/     a database
//
// Thread-safety: thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "server/disk/disk_options.h"

namespace kvd::base {
class CopyWatch;
class Executor;
class FileSystem;
}  // namespace kvd::base
namespace kvd::storage {
class DiskBudget;
class Store;
struct StoreStats;
}  // namespace kvd::storage
namespace kvd::wal {
class LogBarrier;
}

namespace kvd::server {

class Databases {
 public:
  // The arguments must outlive this object and its stores, which run compactions on `background`.
  Databases(const DiskOptions& options, base::FileSystem& fs, base::Executor& background);
  ~Databases();

  // The free space of their volume.
  storage::DiskBudget& budget() const { return *budget_; }

  // The data directory is a copy, made while a member was using it. To be set before a database is opened.
  void SetIsCopy(bool is_copy) { is_copy_ = is_copy; }

  // Sees copies of the databases and of the log. Null if DiskOptions::keep_removed is 0.
  const std::shared_ptr<base::CopyWatch>& copies() const { return copies_; }

  // Each new table of a database passes it first. Null if the log syncs each write.
  const std::shared_ptr<wal::LogBarrier>& log_barrier() const { return log_barrier_; }

  // Reads ACTIVE. False if there is no active database.
  absl::StatusOr<bool> FindActive();
  // The number of the active database. Empty if FindActive has found none in ACTIVE.
  std::string active() const;
  std::string PathOf(std::string_view number) const;
  // Members with the same format can open each other's files. Empty: none can.
  std::string format() const;
  static constexpr std::string_view kOutgoing = "outgoing";  // outgoing_files.h

  absl::StatusOr<std::unique_ptr<storage::Engine>> OpenEngine(const std::string& number, bool create,
                                                              bool on_trial = false);
  absl::StatusOr<std::unique_ptr<storage::Store>> Open(const std::string& number);
  // Changes nothing on disk until Store::EndTrial.
  absl::StatusOr<std::unique_ptr<storage::Store>> OpenOnTrial(const std::string& number);
  // Makes an empty database and activates it. Removes any earlier database with its number.
  absl::StatusOr<std::unique_ptr<storage::Store>> CreateFirst();

  // A number for a new database.
  std::string NewNumber();
  // Activates a database atomically: `file`, which holds its number, becomes ACTIVE.
  absl::Status Activate(const std::string& number, const std::string& file);
  // REQUIRES: no store has the database open.
  absl::Status Remove(std::string_view number);
  // As Remove, but keeps the database as `damaged`, in place of an earlier one.
  absl::Status RenameOldData(std::string_view number);
  // Whether the disk has space for that, and for another snapshot.
  bool HasSpaceToKeep(std::string_view number) const;
  // Removes all databases but the active one and `kept`; none if it is unknown which one was active. For the start
  // of a member, before NewNumber.
  absl::Status RemoveOthers(const std::set<std::string>& kept);

 private:
  const DiskOptions& options_;
  base::FileSystem& fs_;
  base::Executor& background_;
  const std::shared_ptr<storage::StoreStats> stats_;  // of all databases
  const std::shared_ptr<storage::DiskBudget> budget_;
  const std::shared_ptr<base::CopyWatch> copies_;
  const std::shared_ptr<wal::LogBarrier> log_barrier_;
  bool is_copy_ = false;

  mutable base::Mutex mutex_;
  std::string active_ ABSL_GUARDED_BY(mutex_);
  uint64_t last_number_ ABSL_GUARDED_BY(mutex_) = 1;
};

}  // namespace kvd::server
