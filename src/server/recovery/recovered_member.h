// The rules of a recovery, whether its data come from a survivor, an archive or a backup file (decision 48).
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/recovery/ancestry.h"
#include "server/recovery/restore/restored_member.h"

namespace kvd::server {

bool HasMemberAt(const std::vector<Member>& members, const std::set<std::string>& urls);

// All that the machine of a restore has read about the cluster.
struct Evidence {
  BackupFacts source;
  Ancestry source_archive = {};  // empty for a backup file
  bool is_own_archive = false;   // the source is the member's --backup-to
  Ancestry old_data = {};
  std::vector<const archive::Timeline*> own_timelines = {};  // of --backup-to
};
// The earlier epochs of the cluster of `member`, and its ID. From the data of another cluster, it takes only
// the revision and the term. `own_urls` are the future peer URLs of the member; empty means the advertised
// ones.
Ancestry AncestryOf(const Config& member, const Evidence& evidence, std::vector<std::string> own_urls = {});
// The generation of the next epoch must exceed that of this one.
uint64_t HighestEpoch(const Ancestry& ancestry);

// As AncestryOf, for a copy. A copy at an address that no member has is a cluster of its own.
Ancestry AncestryOfCopy(const Config& member, const Evidence& evidence);
// Whether a recovery has left the machine of `member` behind, and the source has the data of that recovery.
bool IsLeftBehind(const Config& member, const Evidence& evidence);

// The record of an epoch that supersedes all of `ancestry`, and begins at `revision`.
Succession SuccessionAfter(Ancestry ancestry, uint64_t epoch, int64_t revision);
// The record of a restore that is no recovery. It supersedes no further epoch.
Succession InheritedSuccession(const Ancestry& ancestry);
// As AncestryOf and SuccessionAfter, for a failover. `record` is the file member/failover of the chosen
// member, `earlier` is the record in its database, and `known_at` are its peer URLs so far.
Ancestry AncestryOfFailover(const Config& member, uint64_t cluster_id, const FailoverRecord& record,
                            const Succession& earlier, const std::vector<std::string>& known_at,
                            const std::vector<std::string>& own_urls);
Succession SuccessionOfFailover(const Ancestry& ancestry, const FailoverRecord& record,
                                const Succession& earlier, uint64_t epoch, int64_t revision);

// The first revision of a recovered member, if earlier epochs have reached `highest`. Errors: kOutOfRange if
// no revision is left.
absl::StatusOr<int64_t> RevisionAfter(int64_t highest, archive::WallTime now);
// The Raft term of a member whose revision was raised to `revision`, if earlier epochs have reached the term
// `highest`.
raft::Term TermAfter(uint64_t highest, int64_t revision, archive::WallTime now);

// `member` as the only voter of the recovered cluster. Its member ID follows from `seed`.
RestoredIdentity RecoveredIdentity(const Config& member, const Ancestry& ancestry, uint64_t seed);
// What that member begins with, if its source has the revision `in_backup`. `given_raise` is the operator's,
// if any. The ID of its epoch follows from `seed`. A copy supersedes no epoch. Errors: as RevisionAfter.
absl::StatusOr<FirstState> FirstStateOfRecoveredMember(const Ancestry& ancestry, int64_t in_backup,
                                                       std::optional<int64_t> given_raise,
                                                       archive::WallTime now, uint64_t seed,
                                                       bool is_copy = false);
// The same for one of the members that are restored on each machine.
FirstState FirstStateOfVoter(const Ancestry& ancestry, int64_t in_backup, int64_t raise,
                             archive::WallTime now);

}  // namespace kvd::server
