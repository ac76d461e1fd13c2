// What the other voters have last said about their state (peer_path::kState). Nothing is sent unless Ask is called.
// The requests take the same way as forwarded keep-alives of leases, so their failures show that those fail.
//
// Thread-safety: Copy on any thread; the rest on the consensus executor. Times are monotonic. Ownership: borrows
// everything; the executors must have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "base/clock.h"
#include "base/mutex.h"
#include "server/node/node_core.h"

namespace kvdpb {
class Report;
}

namespace kvd::server {

class EpochKeeper;

// Returns nothing unless the response is the report of this member of this cluster.
std::optional<kvdpb::Report> DecodeReport(uint64_t cluster_id, uint64_t member,
                                          const absl::StatusOr<PeerAnswer>& response);

class VoterReports {
 public:
  struct Voter {
    // For how long its requests have failed without an exception, counted from `start` at the earliest.
    base::Nanos FailingFor(base::Nanos start, base::Nanos now) const;

    uint64_t id = 0;
    bool asking = false;
    std::optional<base::Nanos> failing_since = std::nullopt;
    base::Nanos failed_at{0};
    base::Nanos failure_valid_until{0};
    base::Nanos responded_at = base::Nanos::min();
    std::shared_ptr<const kvdpb::Report> report = nullptr;  // null for etcd
    base::Nanos valid_until{0};                             // after it, the fields below are out of date
    uint64_t applied = 0;
    int fitness = 0;  // a kvdpb::Report::Fitness
    bool serves = false;
  };

  VoterReports(const NodeCore& core, const EpochKeeper& epoch) : core_(core), epoch_(epoch) {}

  // Asks each voter that owes no response. A request that fails leaves the last report in place.
  void Ask();
  // By ID: all that were ever asked.
  const std::map<uint64_t, Voter>& voters() const { return voters_; }
  std::map<uint64_t, Voter> Copy() const;

 private:
  void OnResponse(uint64_t id, base::Nanos asked_at, const absl::StatusOr<PeerAnswer>& response);
  base::Nanos Now() const { return core_.executors.consensus.clock().Monotonic(); }

  const NodeCore core_;
  const EpochKeeper& epoch_;
  std::map<uint64_t, Voter> voters_;
  mutable base::Mutex mutex_;
  std::map<uint64_t, Voter> published_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
