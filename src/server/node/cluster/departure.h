// A member turns its clients away before it is removed (docs/decisions/0030-serving-through-stops-and-lost-quorums.md).
// After its removal the leader sends it nothing, so it could not tell them whether their last writes have taken effect.
//
// The member that has got the request for the removal announces it, also to itself. If the removal fails, it cancels the
// announcement, and the clients may return. So they may if nothing follows for a request timeout.
//
// Thread-safety: SetClients before the node starts; the rest on any thread. Callbacks run on the consensus executor,
// which never waits for a disk. Ownership: borrows everything; the executor must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/executor.h"
#include "server/membership/cluster.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::server {

class Departure {
 public:
  // What the member does. Neither blocks, and they take effect in the order of the calls. `done` may run on any thread.
  struct Clients {
    // `done`: their calls have ended, or kCallsLimit has passed.
    std::function<void(base::Task done)> turn_away = [](base::Task done) { done(); };
    std::function<void(base::Task done)> let_back = [](base::Task done) { done(); };
  };
  // With a handover of the leadership, this fits into the 5 s after which etcdctl gives up.
  static constexpr base::Nanos kCallsLimit = std::chrono::milliseconds(1500);

  // One attempt to remove a member. Several may be under way, at different members.
  struct Attempt {
    uint64_t member = 0;
    std::string name;
  };

  Departure(const Cluster& members, ClusterAccess& cluster, base::Executor& consensus,
            base::Nanos request_timeout)
      : members_(members), cluster_(cluster), consensus_(consensus), request_timeout_(request_timeout) {}

  void SetClients(Clients clients) { clients_ = std::move(clients); }

  Attempt NewAttempt(uint64_t member);
  // Both call `done` when the member has responded, and after 2 s at the latest. A member of etcd or of kvd 0.8 responds
  // that it does not know the request.
  void Announce(const Attempt& attempt, base::Task done);
  void Cancel(const Attempt& attempt, base::Task done);

  // Their requests, from another member.
  void Serve(const PeerRequest& request, PeerReceiver::Respond respond);
  // This member has learned of its removal, which may not have been announced.
  void OnRemoved();

 private:
  void Send(std::string_view path, const Attempt& attempt, base::Task done);
  std::string PrefixOfAttempts(uint64_t member) const;
  void Begin(const std::string& attempt, base::Task done);
  void End(const std::string& attempt, base::Task done);

  const Cluster& members_;
  ClusterAccess& cluster_;
  base::Executor& consensus_;
  const base::Nanos request_timeout_;
  Clients clients_;
  std::atomic<uint64_t> made_attempts_{0};

  // Consensus executor.
  std::set<std::string> announced_;  // the attempts to remove this member
  bool removed_ = false;
};

}  // namespace kvd::server
