// Keeps the leadership with a voter that can write the archive, because only the leader writes it. The voters report
// whether they can (shared_settings.h). It also runs on a member without --backup-to, which may have to step down.
//
// Thread-safety: Check on the consensus executor; the rest on any thread. Ownership: borrows everything; the executors
// must have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <vector>

#include "server/features/shared_settings/shared_settings.h"
#include "server/node/handover/handover.h"
#include "server/node/problems.h"

namespace kvd::server {

class ArchiveHandover {
 public:
  struct Parts {
    const SharedSettings& shared_settings;
    const VoterReports& reports;
    const ServiceState& service;
    const Problems& problems;
    Handover& handover;
  };
  ArchiveHandover(const NodeCore& core, const Parts& parts) : core_(core), parts_(parts) {}

  // Call it at each heartbeat. It begins no transfer after which a voter would be unable to reach the leader.
  void Check();
  void ListProblems(const Problems::Add& add) const;

  // Whether another voter is fit to lead, and the archive needs it in the place of this member.
  bool KnowsBetterWriter() const;
  // Whether the archive is known to lose nothing if this voter leads in the place of this member.
  bool WritesAsWell(uint64_t voter) const;
  // Whether the cluster has an archive, and this member leads without writing it.
  bool StopsArchive() const;

 private:
  bool IsBetterWriter(const VoterReports::Voter& voter) const;
  // Whether this member has a target and cannot lead, and no voter has one.
  bool HasOnlyTarget() const;
  // Whether the leader sends no reports, as a member of etcd, and does not write the archive.
  bool LeaderNeglectsArchive() const;
  std::vector<NextLeader> Candidates() const;
  void Move(const kvdpb::ProblemsResponse& all);
  kvdpb::Duties::Writer writer() const { return parts_.shared_settings.writer(); }
  base::Nanos Now() const { return core_.executors.consensus.clock().Monotonic(); }

  const NodeCore core_;
  const Parts parts_;
  base::Nanos moved_at_{0};
  base::Nanos pause_{0};      // after that transfer
  base::Nanos next_look_{0};  // max() while the voters are asked
};

}  // namespace kvd::server
