// Data directories that etcd wrote. kvd converts the data of etcd 3.4 to 3.7: it builds its own database
// from etcd's, and goes on with etcd's log behind it (MemberDisk::Open).
//
//   <data-dir>/member/snap/db                   etcd's database
//   <data-dir>/member/snap/<index>.snap.db      a database that another member has sent, and that etcd has
//                                               not put in the place of its own yet
//   <data-dir>/member/snap/<term>-<index>.snap  the members and the data of the v2 API at one index. etcd 3.4
//                                               and 3.5 trust this file, and not their database
//   <data-dir>/member/etcd-before/              where the databases are after the conversion. No start reads
//                                               it. If etcd has run again since, etcd-before-2 has the next
//
// Thread-safety: functions of their arguments, called before the member runs. All but MoveEtcdFiles only
// read.
#pragma once

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "raft/types.h"
#include "server/disk/database_import.h"
#include "server/disk/v2_keys.h"

namespace kvd::base {
class FileLock;
class FileSystem;
}  // namespace kvd::base

namespace kvd::server {

struct DiskOptions;

// The path of etcd's database if there is one, otherwise empty.
absl::StatusOr<std::string> FindEtcdDatabase(base::FileSystem& fs, const DiskOptions& options);

// Takes the lock that a running etcd holds. Errors: kFailedPrecondition if etcd runs.
absl::StatusOr<std::unique_ptr<base::FileLock>> LockEtcdDatabase(base::FileSystem& fs,
                                                                 const std::string& path);

// The state in an etcd data directory from which kvd goes on.
struct EtcdState {
  std::string database;        // the path of the file that has it
  std::string format;          // the version of its format: "3.6"
  raft::SnapshotMeta applied;  // the last entry whose effects it has, and the membership after that entry
  ImportedMembers members;     // likewise
  // Whether the log ends before `applied`. etcd may write the effects of an entry to its database before the
  // entry is in its log.
  bool ahead_of_log = false;
  V2Keys v2_keys;  // after the last entry of the log
};

// Reads and checks the state in the directory with etcd's database at `path`. Without a log, the membership
// is what the database says. Errors: kDataLoss for damaged files; kFailedPrecondition for those of a later
// etcd, and for a log and a database that do not belong together.
absl::StatusOr<EtcdState> ReadEtcdState(base::FileSystem& fs, const DiskOptions& options,
                                        const std::string& path, bool has_log);

// Whether the conversion may go on without the data of etcd's v2 API. If so, logs what it drops. `now`: since
// 1970.
// Errors: kFailedPrecondition.
absl::Status CheckV2Data(const DiskOptions& options, const EtcdState& state, base::Nanos now);

// The last entry whose effects the database at `path` has. Errors: kDataLoss.
absl::StatusOr<raft::Index> EtcdAppliedIndex(base::FileSystem& fs, const std::string& path);

// The directory that MoveEtcdFiles moves the files to: the first one without a database.
absl::StatusOr<std::string> EtcdBeforeDir(base::FileSystem& fs, const DiskOptions& options);
// Moves etcd's databases there. The one that it uses is the last: while it is in snap/, the move is not
// complete. The *.snap files stay. With them, an etcd that is started here by mistake ends. Without them it
// would begin with an empty database where the log seems to be whole, as after a backup was restored.
absl::Status MoveEtcdFiles(base::FileSystem& fs, const DiskOptions& options);

}  // namespace kvd::server
