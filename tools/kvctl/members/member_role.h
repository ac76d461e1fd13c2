// Which members are read replicas, in the field that kvd adds to etcd's messages (common/formats/member_roles.h).
//
// Thread-safety: functions of their arguments.
#pragma once

#include <string_view>

#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {

// Asks for the roles in the response.
etcdserverpb::MemberListRequest MemberListRequestWithRoles(bool linearizable);
// Whether the member that has responded to such a request supports read replicas.
bool KnowsRoles(const etcdserverpb::MemberListResponse& response);
void AskForReadReplica(etcdserverpb::MemberAddRequest* request);

bool IsReadReplica(const etcdserverpb::Member& member);
bool HasReadReplicas(const etcdserverpb::MemberListResponse& response);
// "voter", "learner" or "read replica".
std::string_view RoleName(const etcdserverpb::Member& member);

}  // namespace kvd::ctl
