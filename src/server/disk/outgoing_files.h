// A checkpoint of the database that is being sent to another member (decision 42). Its directory, below
// <data-dir>/member/rocksdb/outgoing, has hard links, and is removed with this object.
//
// Thread-safety: thread-compatible. All calls use the disk. Ownership: borrows the file system.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "kvdpb/files.pb.h"
#include "raft/types.h"
#include "server/disk/member_disk.h"

namespace kvd::server {

class OutgoingFiles {
 public:
  // Leaves out the bytes that the receiver `has`. Errors: kDataLoss for damage, and those of the file system.
  static absl::StatusOr<OutgoingFiles> Make(MemberDisk& disk, const storage::Store& store,
                                            const kvdpb::DatabaseFiles& has);

  const raft::SnapshotMeta& meta() const { return meta_; }
  const kvdpb::DatabaseFiles& listing() const { return listing_; }
  uint64_t size_bytes() const { return size_bytes_; }  // that Read gives in all
  // The next bytes of the listed files, one file after the other; none at the end.
  absl::StatusOr<std::string> Read(size_t max_bytes);
  // The disk space of the files that `store` has replaced since, and that only the checkpoint keeps.
  uint64_t ReplacedBytes(const storage::Store& store) const;

 private:
  OutgoingFiles(base::FileSystem& fs, std::shared_ptr<const SnapshotFiles::Temporary> directory)
      : fs_(&fs), directory_(std::move(directory)) {}
  absl::Status ReadMeta(Databases& databases, const std::string& name);
  absl::Status List(const kvdpb::DatabaseFiles& has);

  base::FileSystem* fs_;
  std::shared_ptr<const SnapshotFiles::Temporary> directory_;
  raft::SnapshotMeta meta_;
  kvdpb::DatabaseFiles listing_;
  uint64_t size_bytes_ = 0;
  int at_ = 0;         // in the listing
  uint64_t read_ = 0;  // of that file
};

}  // namespace kvd::server
