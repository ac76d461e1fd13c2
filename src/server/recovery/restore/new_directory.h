// The steps that the restores of a file and of an archive share (restore.h): Check, Begin, Build and Publish,
// in this order. Without Publish, the data directory stays as it was.
//
// Thread-compatible; the calls block. Ownership: borrows the request. Errors: as in restore.h.
#pragma once

#include <optional>
#include <string>

#include "server/recovery/recovered_member.h"
#include "server/recovery/replay/restored_revision.h"
#include "server/recovery/restore/restore.h"
#include "server/recovery/restore/staged_directory.h"

namespace kvd::server {

class NewDirectory {
 public:
  explicit NewDirectory(const RestoreRequest& request);

  // Reads the old data, and checks that the place is free.
  absl::Status Check();
  absl::Status Begin() { return target_.Begin(); }
  const std::string& building_dir() const { return target_.member_dir(); }

  struct Source {
    const base::File& backup;
    // The rest is for a backup that was replayed from an archive.
    Ancestry archive = {};
    bool is_own_archive = false;
    std::optional<archive::RaiseChoice> raise = std::nullopt;
    std::optional<int64_t> newest_revision = std::nullopt;  // set if the operator chose no point in time
    std::vector<const archive::Timeline*> timelines = {};
    bool is_timeline_given = false;
  };
  absl::Status Build(const Source& source, GoOn go_on);
  // Also logs the members and the dropped writes.
  absl::StatusOr<RestoredRevisions> Publish();
  const RestoredIdentity& identity() const { return identity_; }  // after Build

 private:
  Ancestry ReadAncestry(Evidence evidence) const;
  absl::Status CheckIsOwnEpoch(const Source& source, const Evidence& evidence) const;
  absl::Status CheckIsNewest(int64_t revision) const;
  absl::Status CheckKeepsAuth() const;
  // What the old data have beyond the source at this revision; empty if nothing.
  std::string NewerInOldData(int64_t revision) const;

  const RestoreRequest& request_;
  StagedDirectory target_;
  std::optional<MemberFacts> old_;
  BackupFacts source_;
  RestoredIdentity identity_;
  RestoredRevisions revisions_;
};

}  // namespace kvd::server
