// A new data directory that appears as a whole or not at all. It is built in "member.unfinished", its stage,
// and moves out of that when it is complete. The lock stays in the stage, because an SMB share cannot rename
// a directory with an open file. An error or a crash leaves what was there before, apart from the stage,
// which the next attempt removes. In or below a directory of another user, it gets that user as its owner
// (file_owner.h).
//
// A log outside "member" is built in "LOG.unfinished", and gets its name second. A crash in between leaves a
// "member" that counts as unfinished too.
//
// In place, the data that are there are renamed just before that (membership/renamed_data/old_data.h).
//
// Thread-compatible.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/membership/renamed_data/old_data.h"
#include "server/recovery/restore/file_owner.h"

namespace kvd::base {
class FileLock;
class FileSystem;
}  // namespace kvd::base

namespace kvd::server {

class StagedDirectory {
 public:
  // `wal_dir`: for the log; empty: within `data_dir`. The file system must outlive this object.
  StagedDirectory(std::string data_dir, std::string wal_dir, base::FileSystem& fs, bool in_place = false);
  // Removes what was built, unless it was published.
  ~StagedDirectory();

  // Errors: kAlreadyExists, with etcdutl's text, if `data_dir` holds anything but lost+found, or `wal_dir`
  // exists; kInvalidArgument if the data need the place of `wal_dir`. In place, those of OldData::Claim
  // instead of the first, and kFailedPrecondition if the old data are not where the arguments say.
  absl::Status CheckFree();
  // Creates the directory to build in, with an empty directory "snap". REQUIRES: CheckFree was OK. Errors:
  // kUnavailable if another process builds in the same place; kAlreadyExists if another process has published
  // there since CheckFree.
  absl::Status Begin();
  // Where to build.
  const std::string& data_dir() const { return data_dir_; }  // the final one, for messages
  const std::string& member_dir() const { return building_member_; }
  const std::string& wal_dir() const { return building_wal_; }
  // The owner of the result if its place gives it none. To be called before Begin.
  void SetDefaultOwner(const std::optional<FileOwner>& owner) { owner_ = owner; }
  absl::Status Publish();
  // Nothing unless it is in place.
  const std::optional<OldData>& old_data() const { return old_; }

  // Errors: kFailedPrecondition if `data_dir` has an unfinished directory, and no complete member.
  static absl::Status CheckNotUnfinished(const std::string& data_dir, const std::string& wal_dir,
                                         base::FileSystem& fs);

 private:
  absl::Status CheckReplaceable();
  absl::Status MoveAll(const Moves& moves);
  bool AwaitsLog() const;
  bool LogOverlapsData() const;
  bool HoldsOnlyLeftovers(const std::string& dir) const;
  absl::StatusOr<std::unique_ptr<base::FileLock>> Claim(const std::string& dir, const std::string& name);
  absl::Status RemoveLeftovers();
  absl::Status RemoveStages();
  absl::Status CreateWithParents(const std::string& dir);
  void FindOwner();
  absl::Status GiveToOwner();

  const std::string data_dir_;
  const std::string given_wal_;  // for messages
  const std::string member_;
  const std::string member_stage_;
  const std::string building_member_;
  std::string final_wal_;  // canonical; empty: within member_
  std::string log_stage_;  // empty without final_wal_
  std::string building_wal_;
  base::FileSystem& fs_;
  std::optional<OldData> old_;
  // They tell other processes that this one still builds.
  std::unique_ptr<base::FileLock> lock_, log_lock_;
  std::vector<std::string> created_;  // parents that did not exist, outermost first
  std::optional<FileOwner> owner_;    // nothing: the user of this process
  bool fills_wal_ = false;            // the log is built within its directory
  bool owns_log_ = false;             // log_stage_ has nothing that an earlier process has left
  bool published_ = false;
};

}  // namespace kvd::server
