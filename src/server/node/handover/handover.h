// Moves the leadership away from a leader that stops, is to be removed, or is not fit. It collects what this member knows
// of each voter, and ChooseNextLeader (next_leader.h) decides. Nothing here uses the disk, or an executor that does.
//
// Thread-safety: Replace on any thread; the rest and all callbacks on the consensus executor. Ownership: borrows
// everything; the executors must have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/clock.h"
#include "server/node/handover/next_leader.h"
#include "server/node/node_core.h"
#include "server/node/voter_reports.h"

namespace kvd::server {

class ServiceState;

class Handover {
 public:
  // False: no other voter is connected, or the transfer has failed. Only the leader itself awaits the transfer. Another
  // member gets true when it has asked for one.
  using Done = absl::AnyInvocable<void(bool ok)>;

  // `priority_of` gives NextLeader::priority for another voter.
  Handover(const NodeCore& core, const ServiceState& service, VoterReports& reports,
           std::function<uint64_t(uint64_t voter)> priority_of)
      : core_(core), service_(service), reports_(reports), priority_of_(std::move(priority_of)) {}

  // `leader` is about to go, so even a voter that is not fit is better than none. First asks the voters for their
  // state, which takes up to 300 ms. Begins no transfer if `leader` no longer leads then.
  void Replace(uint64_t leader, Done done);
  // This member leads, and hands over if a voter has reported that it is fitter. May be called at each heartbeat.
  void YieldToFitter();

  // The connected voters other than `leader`. Reports from before `asked_at` do not count, because their voters may hang now.
  std::vector<NextLeader> VotersBeside(uint64_t leader, base::Nanos asked_at) const;
  // Moves the leadership from `leader`, which may be another member, to `target`.
  void Transfer(uint64_t leader, uint64_t target, Done done);
  // When this member has last begun to hand over its own leadership.
  base::Nanos begun_at() const { return begun_at_; }

 private:
  void AwaitReports(uint64_t leader, base::Nanos deadline, Done done);
  NextLeader DescribeOther(uint64_t id, base::Nanos connected_since, base::Nanos asked_at) const;
  base::Nanos Now() const { return core_.executors.consensus.clock().Monotonic(); }

  const NodeCore core_;
  const ServiceState& service_;
  VoterReports& reports_;
  const std::function<uint64_t(uint64_t voter)> priority_of_;
  uint64_t unconfirmed_ = 0;  // the target of the last transfer, unless that has succeeded
  base::Nanos begun_at_ = base::Nanos::min();
};

}  // namespace kvd::server
