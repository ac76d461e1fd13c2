#include "server/api/out_of_service.h"

#include "etcdserverpb/rpc.pb.h"
#include "server/api/call_helpers.h"
#include "server/gate/gate.h"
#include "server/requests/methods.h"

namespace kvd::server {

bool IsServedAlone(const Gate& gate, const net::CallContext& call, std::string_view request) {
  const std::string_view method = call.method();
  const ApiMethod* const row = FindApiMethod(method);
  const bool is_out = gate.phase() == Gate::Phase::kOutOfService;
  const bool lists_members = method == "/etcdserverpb.Cluster/MemberList";
  // A member without its database knows no users, and its operator needs to see why.
  const bool is_status =
      lists_members || method == "/etcdserverpb.Maintenance/Status" || method == "/kvdpb.Care/Problems";
  if (row == nullptr || (row->access.admitted && gate.auth_in_doubt() && !(is_out && is_status)))
    return false;
  if (lists_members) {
    etcdserverpb::MemberListRequest list;
    return Parse(request, &list) && !list.linearizable();
  }
  if (method == "/etcdserverpb.KV/Range") {
    etcdserverpb::RangeRequest range;
    return Parse(request, &range) && range.serializable() &&
           (is_out ? call.metadata(kAsStoredKey).has_value() : gate.HasAppliedWholeLog());
  }
  return method == "/etcdserverpb.Auth/Authenticate" || row->access.without_quorum;
}

bool LetsIn(const Gate& gate, const net::CallContext& call, std::string_view request) {
  if (gate.phase() == Gate::Phase::kServing || call.metadata(kFailsOverKey)) return true;
  // Clients send these to a member that they have chosen.
  const ApiMethod* const row = FindApiMethod(call.method());
  return row == nullptr || row->access.without_quorum || IsServedAlone(gate, call, request);
}

}  // namespace kvd::server
