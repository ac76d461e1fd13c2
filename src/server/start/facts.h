// What a start finds in the data directory. The later steps take it from here, and do not read it again.
//
// Thread-safety: a value, and functions of their arguments. They block on the disk, and change no data.
#pragma once

#include "server/bootstrap/bootstrap.h"
#include "server/disk/member_disk.h"
#include "server/recovery/failover_record.h"

namespace kvd::server {

// The content of member/forced after a quorum has refused a forced start. Otherwise the file is empty.
inline constexpr std::string_view kRefusedMark = "refused\n";

struct StartFacts {
  FailoverRecord failover = {};        // member/failover; empty if it is missing or unreadable
  FailoverRecord before_removal = {};  // the same file in member.removed
  bool has_data = false;

  // The rest is only set with data.
  RemoteMember own = {};
  std::vector<Member> members = {};      // as the database and the log have them
  const raft::MemoryLog* log = nullptr;  // belongs to the disk, and is valid until that is opened
  raft::Index committed{0};
  std::string database_damage = {};          // if not empty, the member needs the database of another one
  absl::Status failover_damage = {};         // why member/failover is unreadable
  std::optional<std::string> lost_log = {};  // the text of member/lost-log
  bool was_removed = false;                  // member/removed exists
  bool was_forced = false;                   // member/forced exists; only read with --force-new-cluster
  bool was_refused = false;                  // that file has kRefusedMark
};

// Whether the start removes all other members: with --force-new-cluster, and for the member of a failover.
bool IsForced(const Config& config, const StartFacts& facts);

// Leaves `disk` locked if it has data. Errors: those of MemberDisk::Inspect, with advice for lost data.
absl::StatusOr<StartFacts> Inspect(const Config& config, MemberDisk& disk);

// The settings to run with. A recovery makes its member a voter for good, so --read-replica no longer counts
// for that member. The data override no other setting. Errors: I/O errors that can pass.
absl::StatusOr<Config> WithStoredRole(Config config, base::FileSystem& fs);

// An error if kvd or etcd runs on the data directory. Takes its locks for an instant, and creates no file.
absl::Status CheckNoMemberRuns(const Config& config, base::FileSystem& fs);

// For the library: whether the member has founded its store alone, has not been recovered, and is alone now.
bool IsAloneSinceFounding(const Config& config);

}  // namespace kvd::server
