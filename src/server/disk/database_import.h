// Turns an etcd database file into the database of a member: a snapshot from another member, a backup, or the
// member/snap/db of an etcd member.
//
// Thread-safety: a function of its arguments. It takes long.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "raft/types.h"
#include "server/disk/snapshot_file.h"
#include "server/membership/member_entry.h"
#include "storage/store.h"

namespace kvd::server {

// The members that a new database has instead of those in the file.
struct ImportedMembers {
  std::vector<Member> members;
  std::vector<uint64_t> removed;  // IDs of former members
};

struct ImportOptions {
  // Each of these, if set, replaces what the file has.
  std::optional<storage::AppliedState> applied;
  std::optional<raft::ConfState> conf_state;
  std::optional<ImportedMembers> members;
  // Reads the new database once more, and compares the history of all keys with the file's. If they are
  // equal, so is the HashKV of each revision.
  bool check_history = false;
};

// Fills `engine`, which must be empty, from the file at `path`, and flushes it. storage::Store::Open can then
// open it. `go_on` is called from time to time: see ReadSnapshotFile. Errors: kDataLoss for a file that is
// not an intact etcd database, and for a history that differs; those of `go_on` and of the file.
absl::Status ImportDatabase(base::FileSystem& fs, const std::string& path, storage::Engine& engine,
                            const ImportOptions& options, GoOn go_on = AlwaysGoOn);

}  // namespace kvd::server
