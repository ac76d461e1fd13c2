#include "server/api/without_quorum.h"

#include <tuple>

#include "absl/hash/hash.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/api/call_helpers.h"
#include "server/gate/gate.h"
#include "server/requests/methods.h"

namespace kvd::server {
namespace {

// Two attempts of one call have the same deadline, apart from the time on the network. A new call with the same
// timeout has a deadline that is later by the delay of the connection.
constexpr base::Nanos kSameDeadline = OtherEndpointsFirst::kConnectionDelay * 3 / 4;
constexpr size_t kMostTurnedAway = 4096;

// Clients send these to a member that they have chosen.
bool IsAboutThisMember(std::string_view method) {
  const ApiMethod* row = FindApiMethod(method);
  return row != nullptr && row->access.without_quorum;
}

bool RepeatsRefusedCalls(const net::CallContext& call) {
  const std::string_view agent = call.metadata("user-agent").value_or(std::string_view());
  return agent.find("grpc-go/") != std::string_view::npos ||
         agent.find("grpc-java") != std::string_view::npos;
}

}  // namespace

bool IsServedWithoutQuorum(const Gate& gate, std::string_view method, std::string_view request) {
  if (method == "/etcdserverpb.Cluster/MemberList") {
    etcdserverpb::MemberListRequest list;
    return Parse(request, &list) && !list.linearizable();
  }
  if (method == "/etcdserverpb.KV/Range") {
    etcdserverpb::RangeRequest range;
    return Parse(request, &range) && range.serializable() && gate.HasAppliedWholeLog();
  }
  return method == "/etcdserverpb.Auth/Authenticate" || IsAboutThisMember(method);
}

bool NeedsPermission(std::string_view method) {
  const ApiMethod* row = FindApiMethod(method);
  return row == nullptr || row->access.admitted;
}

bool OtherEndpointsFirst::LetsIn(const net::CallContext& call, std::string_view request) {
  if (gate_.phase() == Gate::Phase::kServing || IsAboutThisMember(call.method()) ||
      !RepeatsRefusedCalls(call)) {
    return true;
  }
  // Without a deadline, a second attempt looks like a new call with the same request. That one must not fail.
  if (call.deadline() == base::Nanos::max() && !IsServedWithoutQuorum(gate_, call.method(), request))
    return false;
  const auto facts = std::make_tuple(net::HostOfPeer(call.peer()), call.method(), request);
  const size_t key = absl::HashOf(facts);
  const base::Nanos now = clock_.Monotonic();
  base::MutexLock lock(mutex_);
  if (const auto first = turned_away_.find(key);
      first != turned_away_.end() && now - first->second.at >= kSameDeadline &&
      std::chrono::abs(call.deadline() - first->second.deadline) < kSameDeadline) {
    turned_away_.erase(first);
    return true;
  }
  if (turned_away_.size() >= kMostTurnedAway) turned_away_.clear();
  turned_away_[key] = {.at = now, .deadline = call.deadline()};
  return false;
}

}  // namespace kvd::server
