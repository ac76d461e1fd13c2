// The true members of a cluster in the files of an etcd: its data directory, or a snapshot that it has sent.
//
// The rows of etcd's database cannot be trusted. etcd 3.5.1 to 3.5.19 write the row of a member once, and never update
// its name, its URLs or its promotion. Releases before 3.5.26 keep rows of members that were removed long ago. Later
// releases inherit such rows. After a restore with etcd 3.4, the rows are those of the old cluster. Every release keeps
// the records true in its v2 store and its log, and the votes in Raft's configuration.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "raft/types.h"
#include "server/disk/database_import.h"

namespace kvd::server {

// The rows of the database file at `path`. Skips those that cannot be read. Errors: kDataLoss, and those of the file.
absl::StatusOr<ImportedMembers> ReadMemberRows(base::FileSystem& fs, const std::string& path);

// Whether the rows have this ID, also as a former member. etcd refuses some additions when it applies them, such as a
// second member with the same URL. The addition of an ID that the rows lack was refused.
bool HasBeenMember(const ImportedMembers& rows, uint64_t id);

// Raft's configuration at the database's index, `applied`. `entries` follow `conf`. The log also has the changes
// that etcd refused, and additions of one URL within a second have the same ID. So the rows say whether an added
// member is still there, and in which role it came.
raft::ConfState TrueConfState(raft::ConfState conf, absl::Span<const raft::Entry> entries,
                              raft::Index applied, const ImportedMembers& rows);

// The members of `conf` with their whole records, and the former members. `v2_store` is the data of a Raft snapshot, or
// empty. `entries` lead from that snapshot to the index of the database, whose rows are `rows`. A row counts only
// where the other two have no record. Errors: kDataLoss if none of the three knows a member.
absl::StatusOr<ImportedMembers> TrueMembers(const raft::ConfState& conf, std::string_view v2_store,
                                            absl::Span<const raft::Entry> entries,
                                            const ImportedMembers& rows);

}  // namespace kvd::server
