#include "server/requests/methods.h"

#include <algorithm>
#include <iterator>

namespace kvd::server {
namespace {

using Kind = ShownField::Kind;
using enum ApiMethod::Effect;

constexpr ApiMethod::Access kVoter;
constexpr ApiMethod::Access kVoterAlone{.without_quorum = true};
constexpr ApiMethod::Access kAnyMember{.on_learner = true, .without_quorum = true};
constexpr ApiMethod::Access kOpen{.admitted = false};
constexpr ApiMethod::Access kOpenAlone{.admitted = false, .without_quorum = true};

constexpr std::string_view kAlarmActions[] = {"GET", "ACTIVATE", "DEACTIVATE"};
constexpr std::string_view kAlarmTypes[] = {"NONE", "NOSPACE", "CORRUPT"};
constexpr std::string_view kDowngradeActions[] = {"VALIDATE", "ENABLE", "CANCEL"};
constexpr std::string_view kPermissionTypes[] = {"READ", "WRITE", "READWRITE"};

constexpr ShownField kKeysFields[] = {{1, "key"}, {2, "range_end"}};
constexpr ShownField kPutFields[] = {{1, "key"}, {3, "lease", Kind::kId}};
constexpr ShownField kRevisionFields[] = {{1, "revision", Kind::kNumber}};
constexpr ShownField kGrantFields[] = {{2, "lease", Kind::kId}, {1, "ttl", Kind::kNumber}};
constexpr ShownField kLeaseFields[] = {{1, "lease", Kind::kId}};
constexpr ShownField kMemberAddFields[] = {{1, "peer_urls", Kind::kList}, {2, "learner", Kind::kNumber}};
constexpr ShownField kMemberFields[] = {{1, "member", Kind::kId}, {2, "peer_urls", Kind::kList}};
constexpr ShownField kAlarmFields[] = {{1, "action", Kind::kChoice, kAlarmActions},
                                       {2, "member", Kind::kId},
                                       {3, "alarm", Kind::kChoice, kAlarmTypes}};
constexpr ShownField kDowngradeFields[] = {{1, "action", Kind::kChoice, kDowngradeActions}, {2, "version"}};
constexpr ShownField kUserFields[] = {{1, "user"}};
constexpr ShownField kUserAndRoleFields[] = {{1, "user"}, {2, "role"}};
constexpr ShownField kRoleFields[] = {{1, "role"}};
constexpr ShownField kPermissionFields[] = {
    {1, "permission", Kind::kChoice, kPermissionTypes}, {2, "key"}, {3, "range_end"}};
constexpr ShownField kRoleAndPermissionFields[] = {{1, "role"},
                                                   {2, "", Kind::kMessage, {}, kPermissionFields}};
constexpr ShownField kRoleAndKeysFields[] = {{1, "role"}, {2, "key"}, {3, "range_end"}};
constexpr ShownField kNameAndLeaseFields[] = {{1, "name"}, {2, "lease", Kind::kId}};
constexpr ShownField kKeyFields[] = {{1, "key"}};
constexpr ShownField kPrefixFields[] = {{1, "prefix"}};
constexpr ShownField kLeaderKeyFields[] = {{1, "name"}, {2, "key"}};
constexpr ShownField kLeaderFields[] = {{1, "", Kind::kMessage, {}, kLeaderKeyFields}};

// The routes are those of etcd 3.7, except below /v3/kvd/.
constexpr ApiMethod kApiMethods[] = {
    {"/etcdserverpb.KV/Range", "/v3/kv/range", kVoter, kRead, kKeysFields},
    {"/etcdserverpb.KV/RangeStream", "", kVoter, kRead, kKeysFields},
    {"/etcdserverpb.KV/Put", "/v3/kv/put", kVoter, kWrite, kPutFields},
    {"/etcdserverpb.KV/DeleteRange", "/v3/kv/deleterange", kVoter, kWrite, kKeysFields},
    {"/etcdserverpb.KV/Txn", "/v3/kv/txn", kVoter, kByOperations},
    {"/etcdserverpb.KV/Compact", "/v3/kv/compaction", kVoter, kWrite, kRevisionFields},
    {"/etcdserverpb.Watch/Watch", "/v3/watch", kVoter, kRead},
    {"/etcdserverpb.Lease/LeaseGrant", "/v3/lease/grant", kVoter, kWrite, kGrantFields},
    {"/etcdserverpb.Lease/LeaseRevoke", "/v3/lease/revoke", kVoter, kWrite, kLeaseFields,
     "/v3/kv/lease/revoke"},
    {"/etcdserverpb.Lease/LeaseKeepAlive", "/v3/lease/keepalive", kVoter, kRead},
    {"/etcdserverpb.Lease/LeaseTimeToLive", "/v3/lease/timetolive", kVoter, kRead, kLeaseFields,
     "/v3/kv/lease/timetolive"},
    {"/etcdserverpb.Lease/LeaseLeases", "/v3/lease/leases", kVoter, kRead, {}, "/v3/kv/lease/leases"},
    {"/etcdserverpb.Cluster/MemberAdd", "/v3/cluster/member/add", kVoter, kWrite, kMemberAddFields},
    {"/etcdserverpb.Cluster/MemberRemove", "/v3/cluster/member/remove", kVoter, kWrite, kMemberFields},
    {"/etcdserverpb.Cluster/MemberUpdate", "/v3/cluster/member/update", kVoter, kWrite, kMemberFields},
    {"/etcdserverpb.Cluster/MemberPromote", "/v3/cluster/member/promote", kVoter, kWrite, kMemberFields},
    {"/etcdserverpb.Cluster/MemberList", "/v3/cluster/member/list", kVoter, kRead},
    {"/etcdserverpb.Maintenance/Alarm", "/v3/maintenance/alarm", kVoter, kByAction, kAlarmFields},
    {"/etcdserverpb.Maintenance/Status", "/v3/maintenance/status", kAnyMember, kRead},
    {"/etcdserverpb.Maintenance/Defragment", "/v3/maintenance/defragment", kVoter, kWrite},
    {"/etcdserverpb.Maintenance/Hash", "/v3/maintenance/hash", kVoterAlone, kRead},
    {"/etcdserverpb.Maintenance/HashKV", "/v3/maintenance/hashkv", kVoterAlone, kRead, kRevisionFields},
    {"/etcdserverpb.Maintenance/Snapshot", "/v3/maintenance/snapshot", kAnyMember, kWrite},
    {"/etcdserverpb.Maintenance/MoveLeader", "/v3/maintenance/transfer-leadership", kVoter, kWrite,
     kMemberFields},
    {"/etcdserverpb.Maintenance/Downgrade", "/v3/maintenance/downgrade", kVoter, kByAction, kDowngradeFields},
    {"/etcdserverpb.Auth/AuthEnable", "/v3/auth/enable", kVoter, kWrite},
    {"/etcdserverpb.Auth/AuthDisable", "/v3/auth/disable", kVoter, kWrite},
    {"/etcdserverpb.Auth/AuthStatus", "/v3/auth/status", kVoter, kRead},
    {"/etcdserverpb.Auth/Authenticate", "/v3/auth/authenticate", kVoter, kWrite, kUserFields},
    {"/etcdserverpb.Auth/UserAdd", "/v3/auth/user/add", kVoter, kWrite, kUserFields},
    {"/etcdserverpb.Auth/UserGet", "/v3/auth/user/get", kVoter, kRead, kUserFields},
    {"/etcdserverpb.Auth/UserList", "/v3/auth/user/list", kVoter, kRead},
    {"/etcdserverpb.Auth/UserDelete", "/v3/auth/user/delete", kVoter, kWrite, kUserFields},
    {"/etcdserverpb.Auth/UserChangePassword", "/v3/auth/user/changepw", kVoter, kWrite, kUserFields},
    {"/etcdserverpb.Auth/UserGrantRole", "/v3/auth/user/grant", kVoter, kWrite, kUserAndRoleFields},
    {"/etcdserverpb.Auth/UserRevokeRole", "/v3/auth/user/revoke", kVoter, kWrite, kUserAndRoleFields},
    {"/etcdserverpb.Auth/RoleAdd", "/v3/auth/role/add", kVoter, kWrite, kRoleFields},
    {"/etcdserverpb.Auth/RoleGet", "/v3/auth/role/get", kVoter, kRead, kRoleFields},
    {"/etcdserverpb.Auth/RoleList", "/v3/auth/role/list", kVoter, kRead},
    {"/etcdserverpb.Auth/RoleDelete", "/v3/auth/role/delete", kVoter, kWrite, kRoleFields},
    {"/etcdserverpb.Auth/RoleGrantPermission", "/v3/auth/role/grant", kVoter, kWrite,
     kRoleAndPermissionFields},
    {"/etcdserverpb.Auth/RoleRevokePermission", "/v3/auth/role/revoke", kVoter, kWrite, kRoleAndKeysFields},
    {"/v3lockpb.Lock/Lock", "/v3/lock/lock", kVoter, kWrite, kNameAndLeaseFields},
    {"/v3lockpb.Lock/Unlock", "/v3/lock/unlock", kVoter, kWrite, kKeyFields},
    {"/v3electionpb.Election/Campaign", "/v3/election/campaign", kVoter, kWrite, kNameAndLeaseFields},
    {"/v3electionpb.Election/Proclaim", "/v3/election/proclaim", kVoter, kWrite, kLeaderFields},
    {"/v3electionpb.Election/Resign", "/v3/election/resign", kVoter, kWrite, kLeaderFields},
    {"/v3electionpb.Election/Leader", "/v3/election/leader", kVoter, kRead, kNameAndLeaseFields},
    {"/v3electionpb.Election/Observe", "/v3/election/observe", kVoter, kRead, kNameAndLeaseFields},
    {"/kvdpb.Care/Problems", "/v3/kvd/problems", kAnyMember, kRead},
    {"/kvdpb.Care/Repair", "/v3/kvd/repair", kAnyMember, kWrite},
    {"/kvdpb.Care/Failover", "/v3/kvd/failover", kAnyMember, kWrite},
    {"/kvdpb.Usage/Top", "/v3/kvd/top", kAnyMember, kRead},
    {"/kvdpb.Usage/Space", "/v3/kvd/space", kAnyMember, kRead, kPrefixFields},
    {"/kvdpb.Usage/Limits", "/v3/kvd/limits", kAnyMember, kRead},
    {"/grpc.health.v1.Health/Check", "", kOpenAlone, kUnrecorded},
    {"/grpc.health.v1.Health/Watch", "", kOpen, kUnrecorded},
};

}  // namespace

absl::Span<const ApiMethod> ApiMethods() {
  return kApiMethods;
}

const ApiMethod* FindApiMethod(std::string_view name) {
  const auto* found = std::find_if(std::begin(kApiMethods), std::end(kApiMethods),
                                   [&](const ApiMethod& method) { return method.name == name; });
  return found == std::end(kApiMethods) ? nullptr : found;
}

}  // namespace kvd::server
