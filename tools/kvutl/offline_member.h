// The data directory of a member that does not run. Reading it changes no file. For the data of etcd it
// builds a temporary database in the directory, as a start would.
//
// Thread-compatible.
#pragma once

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "server/disk/disk_options.h"
#include "server/disk/member_disk.h"
#include "server/recovery/restore/former_directories.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::utl {

enum class Owner { kNobody, kKvd, kEtcd };

// Whose database is in a data directory. Errors: those of the file system.
absl::StatusOr<Owner> OwnerOf(const std::string& data_dir);
// The path of etcd's database in its data directory.
std::string EtcdDatabaseIn(const std::string& data_dir);

using server::DiskOptionsFor;

class OfflineMember {
 public:
  struct Needs {
    bool log = false;        // otherwise the log may be missing, and keys of etcd's v2 API are ignored
    bool startable = false;  // otherwise the log may lack entries or a received snapshot
    bool sweeps = false;     // otherwise the store removes no compacted revisions
  };
  // Waits up to `timeout` (0: for ever) until no member runs on the directory. `wal_dir`: empty if the log is
  // in `data_dir`. Errors: kUnavailable if a member runs; kNotFound if there is no member; those of
  // server::MemberDisk::Inspect.
  static absl::StatusOr<std::unique_ptr<OfflineMember>> Open(const std::string& data_dir,
                                                             const std::string& wal_dir,
                                                             absl::Duration timeout, Needs needs);

  const server::DiskOptions& options() const { return options_; }
  server::MemberDisk::Contents& contents() { return contents_; }
  storage::Store& store() { return *contents_.store; }

 private:
  OfflineMember(server::DiskOptions options, std::unique_ptr<base::Executor> background);

  const server::DiskOptions options_;
  const std::unique_ptr<base::Executor> background_;
  const std::unique_ptr<base::FileSystem> files_ = base::NewStoreFileSystem();
  server::MemberDisk disk_;
  server::MemberDisk::Contents contents_;
};

}  // namespace kvd::utl
