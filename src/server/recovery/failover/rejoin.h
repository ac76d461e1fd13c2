// How a member gets back into a cluster that has removed it, or has been recovered without it (decision 48).
//
// Thread-safety: functions of their arguments. They block. Errors: those of the file system.
#pragma once

#include "server/bootstrap/bootstrap.h"
#include "server/recovery/failover_record.h"

namespace kvd::server {

// After a stop: renames the data to member.removed if the next start is to join again. A removed member with
// a cluster file keeps its data instead, and gets the empty file member/removed, which bars its start.
// `members` are the last known ones.
absl::Status RenameDataToRejoin(const Config& config, base::FileSystem& fs, bool was_removed,
                                const std::vector<Member>& members);
// The path of member.removed.
std::string RemovedMemberDir(const Config& config);
// Where a member without data joins, whatever its other settings say: at the recovered member of a failover
// that it has survived, or else at the library's `join`. `removed` is the record in member.removed.
Urls UrlsToJoin(const Config& config, const FailoverRecord& removed);

// As RecoverCommand. It names the other side if the member has shut down for that, or else its last peers.
std::string CommandToJoin(const Config& config, base::FileSystem& fs);
// The refusal of a member that has shut down for another side. A further recovery may have followed, so the
// function asks the last known `members` who has the quorum now. With an empty `environment`, it asks nobody.
std::string WhyItStaysDown(const Config& config, FailoverRecord record, uint64_t cluster_id,
                           const std::vector<Member>& members, const BootstrapEnvironment& environment);

}  // namespace kvd::server
