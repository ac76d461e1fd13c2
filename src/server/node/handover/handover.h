// Moves the leadership away from a leader that stops, is to be removed, is not fit, or cannot write the archive. It
// collects what this member knows of each voter, and ChooseNextLeader (next_leader.h) decides. Nothing here uses the disk, or
// an executor that does.
//
// Thread-safety: Replace on any thread; the rest and all callbacks on the consensus executor. Ownership: borrows
// everything; the executors must have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/clock.h"
#include "server/node/handover/next_leader.h"
#include "server/node/voter_reports.h"

namespace kvdpb {
class ProblemsResponse;
}

namespace kvd::server {

class Node;

class Handover {
 public:
  // False: no other voter is connected, or the transfer has failed. Only the leader itself awaits the transfer. Another
  // member gets true when it has asked for one.
  using Done = absl::AnyInvocable<void(bool ok)>;

  Handover(Node& node, const PeerNetwork& network, VoterReports& reports)
      : node_(node), network_(network), reports_(reports) {}

  // `leader` is about to go, so even a voter that is not fit is better than none. First asks the voters for their
  // state, which takes up to 300 ms. Begins no transfer if `leader` no longer leads then.
  void Replace(uint64_t leader, Done done);
  // This member leads, and hands over if a voter has reported that it is fitter. May be called at each heartbeat.
  void YieldToFitter();
  // Moves the leadership to a voter that can write the archive, if the leader cannot (shared_settings.h), and if no voter loses
  // its leader by that. May be called at each heartbeat.
  void FollowArchive();

 private:
  void AwaitReports(uint64_t leader, base::Nanos deadline, Done done);
  std::vector<NextLeader> ArchiveCandidates() const;
  void MoveForArchive(const kvdpb::ProblemsResponse& all);
  // Reports from before `asked_at` do not count: their voters may hang now.
  std::vector<NextLeader> VotersBeside(uint64_t leader, base::Nanos asked_at) const;
  NextLeader DescribeOther(uint64_t id, base::Nanos connected_since, base::Nanos asked_at) const;
  void Transfer(uint64_t target, Done done);
  base::Nanos Now() const;

  Node& node_;
  const PeerNetwork& network_;
  VoterReports& reports_;
  uint64_t unconfirmed_ = 0;                   // the target of the last transfer, unless that has succeeded
  base::Nanos begun_at_ = base::Nanos::min();  // of the last transfer
  base::Nanos moved_for_archive_at_{0};
  base::Nanos archive_pause_{0};      // after that transfer
  base::Nanos next_archive_look_{0};  // max() while the voters are asked
};

}  // namespace kvd::server
