#include "server/node/lease_forwarder.h"

#include <algorithm>
#include <limits>
#include <string>
#include <utility>

#include "base/sites.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kForwardRetry = std::chrono::milliseconds(50);
// Requests that are under way at a time. More of them only shorten the wait for a free one, since each takes many calls.
constexpr size_t kRenewalRequests = 24;
constexpr size_t kQueryRequests = 8;
// About 30 kB, which TCP sends in two round trips on a new connection.
constexpr size_t kMostPipelined = 256;

// A leader of etcd reads only the first lease of a request. So it gets a request for each, all on one connection.
template <typename Element, typename Encode>
PeerRequest LeaseRequest(std::string_view path, const std::vector<Element>& elements, bool for_kvd,
                         Encode encode) {
  const absl::Span<const Element> all(elements);
  PeerRequest request{"POST", std::string(path), encode(for_kvd ? all : all.first(1))};
  for (size_t i = 1; !for_kvd && i < std::min(all.size(), kMostPipelined); ++i)
    request.further_bodies.push_back(encode(all.subspan(i, 1)));
  if (!request.further_bodies.empty()) lease_wire::PadLastRequest(request.further_bodies.back());
  return request;
}

// Up to the first failure.
std::vector<std::string> BodiesOf(absl::StatusOr<PeerAnswer> answer) {
  std::vector<std::string> bodies;
  const auto take = [&bodies](PeerAnswer& one) {
    if (one.status != 200 && one.status != 404) return false;
    bodies.push_back(one.status == 200 ? std::move(one.body) : std::string());
    return true;
  };
  if (!answer.ok() || !take(*answer)) return bodies;
  for (PeerAnswer& further : answer->further) {
    if (!take(further)) break;
  }
  return bodies;
}

template <typename Call>
base::Nanos FirstDeadline(const std::vector<Call>& calls) {
  return std::ranges::min_element(calls, {}, &Call::deadline)->deadline;
}

}  // namespace

LeaseForwarder::LeaseForwarder(ClusterAccess& cluster, base::Executor& background, ServeHere serve_here)
    : cluster_(cluster),
      background_(background),
      serve_here_(std::move(serve_here)),
      renewals_(kRenewalRequests, lease_wire::kMostLeases,
                std::bind_front(&LeaseForwarder::SendRenewals, this)),
      queries_(kQueryRequests, lease_wire::kMostLeases,
               std::bind_front(&LeaseForwarder::SendQueries, this, &queries_)),
      long_queries_(kQueryRequests, /*room=*/1,
                    std::bind_front(&LeaseForwarder::SendQueries, this, &long_queries_)) {}

void LeaseForwarder::Renew(std::vector<int64_t> ids, base::Nanos deadline, Renewed done) {
  renewals_.Add({std::move(ids), deadline, std::move(done)});
}

void LeaseForwarder::TimeToLive(lease_wire::Question question, size_t list_bytes, base::Nanos deadline,
                                Told done) {
  (list_bytes > kShortListBytes ? long_queries_ : queries_)
      .Add({question, list_bytes, deadline, std::move(done)});
}

void LeaseForwarder::SendRenewals(std::vector<Renewal> renewals) {
  std::vector<int64_t> ids;
  for (const Renewal& renewal : renewals) ids.insert(ids.end(), renewal.ids.begin(), renewal.ids.end());
  const base::Nanos deadline = FirstDeadline(renewals);
  AskLeader(LeaseRequest(peer_path::kLeases, ids, cluster_.raft().leader_is_kvd, lease_wire::EncodeRenewals),
            deadline, [this, calls = std::move(renewals)](const std::vector<std::string>& bodies) mutable {
              std::vector<int64_t> ttls;
              for (const std::string& body : bodies)
                std::ranges::copy(lease_wire::DecodeTtls(body), std::back_inserter(ttls));
              size_t served = 0;
              for (auto next = ttls.begin(); next != ttls.end() && served < calls.size(); ++served) {
                const auto first =
                    std::exchange(next, next + std::min(std::ssize(calls[served].ids), ttls.end() - next));
                calls[served].done(Error::kOk, std::vector<int64_t>(first, next));
              }
              Finish(renewals_, std::move(calls), served);
            });
}

void LeaseForwarder::SendQueries(CallQueue<Query>* queue, std::vector<Query> queries) {
  std::vector<lease_wire::Question> questions;
  questions.reserve(queries.size());
  for (const Query& query : queries) questions.push_back(query.question);
  PeerRequest request = LeaseRequest(peer_path::kLeasesInternal, questions, cluster_.raft().leader_is_kvd,
                                     lease_wire::EncodeQuestions);
  request.max_response_bytes = std::numeric_limits<int32_t>::max();  // that of any response to a client
  const base::Nanos deadline = FirstDeadline(queries);
  AskLeader(std::move(request), deadline,
            [this, queue, calls = std::move(queries)](std::vector<std::string> bodies) mutable {
              size_t served = 0;
              for (std::string& body : bodies) {
                for (const lease_wire::EncodedInfo& info :
                     lease_wire::SplitInfos(base::SharedBytes(std::move(body)))) {
                  if (served < calls.size()) calls[served++].done(Error::kOk, info);
                }
              }
              Finish(*queue, std::move(calls), served);
            });
}

template <typename Call>
void LeaseForwarder::Finish(CallQueue<Call>& queue, std::vector<Call> calls, size_t served) {
  std::vector<Call> again;
  for (Call& call : absl::MakeSpan(calls).subspan(served)) {
    if (cluster_.stopped()) {
      call.done(Error::kStopped, {});
    } else if (Now() >= call.deadline) {
      call.done(Error::kTimeout, {});
    } else {
      again.push_back(std::move(call));
    }
  }
  queue.Finish(std::move(again));
}

// Asks again and again until a leader responds. `done` gets nothing after the deadline.
void LeaseForwarder::AskLeader(PeerRequest request, base::Nanos deadline, Bodies done) {
  request.timeout = deadline - Now();
  if (cluster_.stopped() || request.timeout <= base::Nanos(0)) return done({});
  PeerNetwork::Done on_response = [this, request, deadline,
                                   reply = std::move(done)](absl::StatusOr<PeerAnswer> answer) mutable {
    if (absl::IsNotFound(answer.status())) KVD_PROBE("lease/question finds no leader");
    if (std::vector<std::string> bodies = BodiesOf(std::move(answer)); !bodies.empty())
      return reply(std::move(bodies));
    background_.PostAfter(kForwardRetry,
                          [this, again = std::move(request), deadline, later = std::move(reply)]() mutable {
                            AskLeader(std::move(again), deadline, std::move(later));
                          });
  };
  const RaftDriver::State state = cluster_.raft();
  if (state.role == raft::Role::kLeader) return serve_here_(request, std::move(on_response));
  if (state.leader_is_kvd || state.leader == raft::kNoNode || request.path != peer_path::kLeasesInternal) {
    return cluster_.AskLeader(std::move(request), std::move(on_response));
  }
  // A leader of etcd tells the time to live without asking whether it has been replaced.
  cluster_.LinearizableRead(
      [this, query = std::move(request), reply = std::move(on_response)](Error error) mutable {
        if (error != Error::kOk) return reply(absl::UnavailableError("the leader has no quorum"));
        cluster_.AskLeader(std::move(query), std::move(reply));
      });
}

}  // namespace kvd::server
