// Makes a data directory from a backup file, for `kvutl snapshot restore` and for the library.
//
// Thread-safety: functions of their arguments. They block, and use threads of their own.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/restore/restored_member.h"

namespace kvd::server {

// The member that `config` names in its --initial-cluster. Errors: those of a member that founds this
// cluster.
absl::StatusOr<RestoredIdentity> IdentityIn(const Config& config);

struct BackupRestore {
  std::string path;  // of the backup
  std::string data_dir;
  std::string wal_dir;  // empty: within `data_dir`
  // How much the operator wants the revision to be raised; nothing if the restore chooses.
  std::optional<int64_t> given_raise;
  bool skip_hash_check = false;
  bool in_place = false;  // as in StagedDirectory
};

// The directory appears as a whole or not at all. `go_on` is called after every kGoOnBytes, and at the end.
// Errors: those of StagedDirectory, BuildRestoredMember and CheckRepeatedRevisions; kDataLoss for a wrong
// hash.
absl::StatusOr<RestoredRevisions> RestoreBackup(const BackupRestore& restore,
                                                const RestoredIdentity& identity, GoOn go_on);

}  // namespace kvd::server
