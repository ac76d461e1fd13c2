// The files of a database that another member sends (decision 42), in <data-dir>/member/rocksdb/incoming. They stay
// after a failed transfer and after a restart, so that the next transfer continues with them.
//
// Thread-safety: thread-safe. All calls use the disk. Ownership: borrows the disk.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/file_system.h"
#include "base/mutex.h"
#include "kvdpb/files.pb.h"
#include "server/disk/member_disk.h"

namespace kvd::server {

class IncomingFiles {
 public:
  explicit IncomingFiles(MemberDisk& disk);

  // What it has, for OutgoingFiles::Make.
  kvdpb::DatabaseFiles Held();
  // Returns the number of a new transfer. All calls for an earlier one get kAborted from now on. Errors:
  // kFailedPrecondition if the listing does not fit; kResourceExhausted without disk space.
  absl::StatusOr<uint64_t> Begin(kvdpb::DatabaseFiles listing);
  // Takes the bytes of OutgoingFiles::Read. Errors: kDataLoss for a wrong checksum; kResourceExhausted.
  absl::Status Write(uint64_t transfer, std::string_view bytes);
  // Renames the directory. Its files are durable. Errors: kDataLoss if bytes are missing.
  absl::Status MoveTo(uint64_t transfer, const std::string& path);
  // Ends a transfer, and removes all files.
  void Discard();

 private:
  void Load() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status Append(uint64_t transfer, std::string_view bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status AppendTo(const kvdpb::DatabaseFile& listed, FileSum& held, std::string_view bytes)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  MemberDisk& disk_;
  base::FileSystem& fs_;
  const std::string directory_;
  base::Mutex mutex_;
  std::map<std::string, FileSum> held_ ABSL_GUARDED_BY(mutex_);
  uint64_t transfer_ ABSL_GUARDED_BY(mutex_) = 0;
  kvdpb::DatabaseFiles listing_ ABSL_GUARDED_BY(mutex_);
  int at_ ABSL_GUARDED_BY(mutex_) = 0;  // in the listing
  std::unique_ptr<base::File> file_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
