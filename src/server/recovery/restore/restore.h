// Makes a data directory from a backup file or an archive, for kvutl and the library. The member is the only
// voter of a recovered cluster (recovered_member.h), or one of several voters that are restored on each
// machine, as with etcdutl.
//
// Thread-safety: functions of their arguments. They block, use threads of their own, and log what they do.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/recovery/replay/recovery_plan.h"
#include "server/recovery/restore/restored_member.h"

namespace kvd::server {

// The member that `config` names in its --initial-cluster. Errors: as for a member that founds this
// cluster.
absl::StatusOr<RestoredIdentity> IdentityIn(const Config& config);

struct RestoreRequest {
  Config member;                                          // its name, directories, URLs, TLS and archive
  std::optional<RestoredIdentity> voters = std::nullopt;  // nothing: a recovery
  // Without `voters`: the member starts alone, as after a recovery, but supersedes no epoch.
  bool is_copy = false;
  // Names or peer URLs of members whose errors do not stop a recovery. Nothing: no error does.
  std::optional<std::vector<std::string>> given_up = std::nullopt;
  // How much the operator wants the revision to be raised; nothing if the restore chooses.
  std::optional<int64_t> given_raise = std::nullopt;
  bool skip_hash_check = false;
  bool may_turn_auth_off = false;  // the source may have authentication off although the old data have it on
  bool in_place = false;           // as in StagedDirectory
  // For a restore that runs without an operator: it refuses a state that the archive shows as restored
  // before, unless this is the archive's newest epoch. So the consent of the operator holds only once.
  std::optional<std::string> again_over = std::nullopt;
  // Called from time to time, and at the end. Its error ends the restore.
  std::function<absl::Status()> go_on = AlwaysGoOn;
  // Called after every kGoOnBytes of the new database, with the size of all that is to be read. Then once
  // with 0.
  std::function<void(uint64_t total_bytes)> on_progress = [](uint64_t) {};
};

// The directory appears as a whole or not at all. Errors: as for StagedDirectory, BuildRestoredMember,
// CheckNoQuorum and CheckRepeatedRevisions; kDataLoss for a wrong hash.
absl::StatusOr<RestoredRevisions> RestoreBackup(const std::string& path, const RestoreRequest& request);
// Errors: also as for Recover; kFailedPrecondition if `wanted` has no point in time, and the old data are
// newer.
absl::StatusOr<RestoredRevisions> RestoreArchive(archive::Target& from, const archive::Wanted& wanted,
                                                 const RestoreRequest& request);

// Whether `member` writes the archive at this URL.
bool WritesArchive(const Config& member, const std::string& url);
// The members in the newest state of the archive, or of `timeline` if the archive has several clusters. It
// takes a replay in the data directory of `request`, which it leaves as it was. Errors: as for
// StagedDirectory and Recover.
absl::StatusOr<std::vector<Member>> NewestMembers(archive::Target& from, const std::string& timeline,
                                                  const RestoreRequest& request);

}  // namespace kvd::server
