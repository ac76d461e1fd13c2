// A leader confirms each round of linearizable reads with heartbeats to all members. Only the responses of voters
// count, so this transport drops most of these heartbeats to read replicas. A read then costs the leader the same with
// any number of replicas.
//
// Thread-safety: thread-safe. Ownership: borrows its arguments.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "server/membership/cluster.h"
#include "server/replica/raft_transport.h"

namespace kvd::server {

class HeartbeatFilter final : public RaftTransport {
 public:
  // Read replicas still get at least one heartbeat in each `interval`.
  HeartbeatFilter(RaftTransport& next, const Cluster& members, const base::Clock& clock, base::Nanos interval)
      : next_(next), members_(members), clock_(clock), interval_(interval) {}

  void Send(std::vector<raft::Message> messages) override;
  std::optional<base::Nanos> ActiveSince(uint64_t id) const override { return next_.ActiveSince(id); }

 private:
  RaftTransport& next_;
  const Cluster& members_;
  const base::Clock& clock_;
  const base::Nanos interval_;
  std::atomic<base::Nanos> drop_until_{base::Nanos(0)};
};

}  // namespace kvd::server
