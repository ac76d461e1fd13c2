// What a recovery (node/cluster/failover.h) changes in the start and the stop of a member.
//
// Thread-safety: functions of their arguments; they block. Errors: those of the file system.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/config/config.h"
#include "server/disk/data_version.h"
#include "server/disk/member_disk.h"
#include "server/recovery/failover_record.h"

namespace kvd::server {

struct BootstrapEnvironment;
struct RemoteMember;

// The settings to run with. A chosen member starts as with --force-new-cluster, and is a voter from then on.
absl::StatusOr<Config> AfterFailover(Config config, base::FileSystem& fs);
// The settings with which a member without data finds its cluster. A survivor asks only the successor.
absl::StatusOr<Config> ForRejoining(Config config, base::FileSystem& fs);

// As RecoverCommand. It names the other side if the member has given way, and else its last known peers.
std::string CommandToJoin(const Config& config, base::FileSystem& fs);
// For the start of a member that has given way. Another recovery may have followed, so it asks who has the quorum now.
// `members`: the last known ones. With an empty `environment`, it asks nobody.
std::string WhyItStaysDown(const Config& config, FailoverRecord record, uint64_t cluster_id,
                           const std::vector<Member>& members, const BootstrapEnvironment& environment);

// Checks a start with the operator's --force-new-cluster, and returns the event that makes it a recovery. There is none
// for a copy, and if the flag was only left in the settings of a member that is still alone, wherever it runs.
// `state` and `store`: as inspected. A quorum of the others may leave the file member/forced.
// Errors: also kFailedPrecondition and kCancelled.
absl::StatusOr<std::optional<failover_event::Chosen>> PlanForcedStart(
    const Config& config, MemberDisk& disk, const MemberDisk::State& state, const storage::Store& store,
    const DataVersion& version, const BootstrapEnvironment& environment);

// For an ordinary restart of the member `own`. A recovery from an older backup on an emptied machine cannot list
// the newest history. So the start is refused while another side serves at the address of one of `members`, unless
// their cluster has a leader. Changes nothing. Errors: also kFailedPrecondition and kCancelled.
absl::Status CheckNoOtherSideServes(const Config& config, const RemoteMember& own,
                                    const Succession& succession, const std::vector<Member>& members,
                                    const BootstrapEnvironment& environment);

// For a successor that has not served yet; does nothing for other members. A quorum of the old cluster cancels the
// recovery, also on the disk. `is_alone`: the data have no other member any more. Errors:
// also kFailedPrecondition and kCancelled.
absl::Status CheckFirstStartOfRecoveredMember(const Config& config, uint64_t cluster_id, bool is_alone,
                                              const BootstrapEnvironment& environment);
// Opens the data of any member. For a chosen one it also applies the whole log, raises revision and term unless it was
// forced, and records whom the member supersedes. It can be repeated after a crash. `committed`: the commit index
// that PlanForcedStart has seen in this start, or 0. Errors: also as for MemberDisk::Open.
absl::StatusOr<MemberDisk::State> OpenAfterRecovery(const Config& config, MemberDisk& disk,
                                                    base::Clock& clock, raft::Index committed);
// The last step of each start. It keeps the empty file member/forced from a start with the operator's --force-new-cluster
// until one without it. `is_failover`: that setting comes from AfterFailover.
absl::Status FinishFailover(const Config& config, base::FileSystem& fs, bool is_failover);

// After a stop: sets the data aside if the next start is to join again. A removed member with a cluster file keeps
// them instead, and gets the empty file member/removed, which bars its start. `members`: the last known ones.
absl::Status RenameDataToRejoin(const Config& config, base::FileSystem& fs, bool was_removed,
                                const std::vector<Member>& members);

}  // namespace kvd::server
