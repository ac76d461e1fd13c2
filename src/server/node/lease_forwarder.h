// Passes keep-alives and questions for the time to live on to whichever member leads, which may be this one by then. Any
// number of calls share a few connections (docs/decisions/0037-renewals-share-a-round.md).
//
// Thread-safety: thread-safe. Callbacks run on any thread. Deadlines are monotonic.
// Ownership: borrows the cluster access and the executor, which must have stopped before it is destroyed.
// Errors: kTimeout if no leader has responded by the deadline; kStopped.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "common/errors/error.h"
#include "server/node/lease_wire.h"
#include "server/node/peers/call_queue.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::server {

class LeaseForwarder {
 public:
  // Lists of keys that take no more memory together share a request, and are made at once, on any thread.
  static constexpr size_t kShortListBytes = size_t{64} << 10;

  // Serves a request while this member leads.
  using ServeHere = std::function<void(const PeerRequest&, PeerReceiver::Respond)>;
  LeaseForwarder(ClusterAccess& cluster, base::Executor& background, ServeHere serve_here);

  // Gets the TTLs in seconds of the first leases, with 0 for a lease that does not exist. Without an error there
  // is at least one. The caller asks for the other leases again.
  using Renewed = absl::AnyInvocable<void(Error, std::vector<int64_t> ttls)>;
  // REQUIRES: there is an ID.
  void Renew(std::vector<int64_t> ids, base::Nanos deadline, Renewed done);

  using Told = absl::AnyInvocable<void(Error, const lease_wire::EncodedInfo&)>;
  // `list_bytes`: about what the keys in the response take.
  void TimeToLive(lease_wire::Question question, size_t list_bytes, base::Nanos deadline, Told done);

 private:
  struct Renewal {
    std::vector<int64_t> ids;
    base::Nanos deadline{0};
    Renewed done;
    size_t size() const { return ids.size(); }
  };
  struct Query {
    lease_wire::Question question;
    size_t list_bytes = 0;
    base::Nanos deadline{0};
    Told done;
    size_t size() const { return 1 + list_bytes * lease_wire::kMostLeases / kShortListBytes; }
  };

  void SendRenewals(std::vector<Renewal> renewals);
  void SendQueries(CallQueue<Query>* queue, std::vector<Query> queries);
  // Ends a request of which `served` calls have their response.
  template <typename Call>
  void Finish(CallQueue<Call>& queue, std::vector<Call> calls, size_t served);
  // Gets the bodies of the responses. An empty one stands for "lease not found".
  using Bodies = absl::AnyInvocable<void(std::vector<std::string>)>;
  void AskLeader(PeerRequest request, base::Nanos deadline, Bodies done);
  base::Nanos Now() const { return background_.clock().Monotonic(); }

  ClusterAccess& cluster_;
  base::Executor& background_;
  const ServeHere serve_here_;
  // Apart, so that none waits for longer responses.
  CallQueue<Renewal> renewals_;
  CallQueue<Query> queries_;
  CallQueue<Query> long_queries_;
};

}  // namespace kvd::server
