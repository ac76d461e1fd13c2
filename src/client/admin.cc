// kvd::Admin, apart from Snapshot.
#include "kvd/admin.h"

#include <string>
#include <utility>

#include "client/connection.h"
#include "etcdserverpb/rpc.pb.h"

namespace kvd {

namespace pb = etcdserverpb;

namespace {

// A call that changes something, and has no result.
Future<Status> Order(embed::Connection& connection, const char* method,
                     const google::protobuf::MessageLite& request, const CallOptions& options) {
  const embed::Promise<Status> promise = connection.Begin<Status>();
  connection.Call({method, embed::Method::Kind::kWrite}, request.SerializeAsString(),
                  embed::Limit::Of(options),
                  [promise](Status status, const std::string&) { promise.Set(std::move(status)); });
  return promise.future();
}

embed::Method Query(const char* method) {
  return {method, embed::Method::Kind::kRepeatable};
}

// A request with its field `name`, or else its field `role`.
template <typename Request>
Request Named(std::string_view name) {
  Request request;
  if constexpr (requires { request.name(); }) {
    request.set_name(std::string(name));
  } else {
    request.set_role(std::string(name));
  }
  return request;
}

Admin::Names NamesOf(const google::protobuf::RepeatedPtrField<std::string>& texts) {
  return {texts.begin(), texts.end()};
}

MemberInfo InfoOf(const pb::Member& member) {
  return {member.id(), member.name(), NamesOf(member.peerurls()), NamesOf(member.clienturls()),
          member.islearner()};
}

Result<MemberStatus> StatusOfMember(pb::StatusResponse& response) {
  const pb::ResponseHeader& header = response.header();
  return MemberStatus{.member_id = header.member_id(),
                      .cluster_id = header.cluster_id(),
                      .leader_id = response.leader(),
                      .is_leader = response.leader() == header.member_id(),
                      .is_learner = response.islearner(),
                      .revision = header.revision(),
                      .raft_term = response.raftterm(),
                      .raft_index = response.raftindex(),
                      .applied_index = response.raftappliedindex(),
                      .database_bytes = response.dbsize(),
                      .used_bytes = response.dbsizeinuse(),
                      .version = response.version(),
                      .errors = NamesOf(response.errors())};
}

static_assert(static_cast<int>(Permission::Access::kWrite) == authpb::Permission::WRITE &&
              static_cast<int>(Permission::Access::kReadWrite) == authpb::Permission::READWRITE);

}  // namespace

Admin::Admin(std::shared_ptr<embed::Connection> connection)
    : connection_(embed::Connection::OrUnimplemented(std::move(connection))) {}

Future<Status> Admin::Compact(int64_t revision, const CallOptions& options) const {
  pb::CompactionRequest request;
  request.set_revision(revision);
  return Order(*connection_, "/etcdserverpb.KV/Compact", request, options);
}

Future<Status> Admin::Defragment(const CallOptions& options) const {
  return Order(*connection_, "/etcdserverpb.Maintenance/Defragment", pb::DefragmentRequest(), options);
}

// --- Members. ---

Future<Result<MemberStatus>> Admin::GetStatus(const CallOptions& options) const {
  return connection_->Ask<pb::StatusResponse>(
      {"/etcdserverpb.Maintenance/Status", embed::Method::Kind::kStale}, "", options, StatusOfMember);
}

Future<Result<std::vector<MemberInfo>>> Admin::ListMembers(bool serializable,
                                                           const CallOptions& options) const {
  pb::MemberListRequest request;
  request.set_linearizable(!serializable);
  return connection_->Ask<pb::MemberListResponse>(
      {"/etcdserverpb.Cluster/MemberList",
       serializable ? embed::Method::Kind::kStale : embed::Method::Kind::kRepeatable},
      request.SerializeAsString(), options,
      [](pb::MemberListResponse& response) -> Result<std::vector<MemberInfo>> {
        std::vector<MemberInfo> members;
        for (const pb::Member& member : response.members()) members.push_back(InfoOf(member));
        return members;
      });
}

Future<Result<MemberInfo>> Admin::AddMember(const Names& peer_urls, bool as_learner,
                                            const CallOptions& options) const {
  pb::MemberAddRequest request;
  for (const std::string& url : peer_urls) request.add_peerurls(url);
  request.set_islearner(as_learner);
  return connection_->Ask<pb::MemberAddResponse>(
      {"/etcdserverpb.Cluster/MemberAdd", embed::Method::Kind::kWrite}, request.SerializeAsString(), options,
      [](pb::MemberAddResponse& response) -> Result<MemberInfo> { return InfoOf(response.member()); });
}

Future<Status> Admin::PromoteMember(uint64_t id, const CallOptions& options) const {
  pb::MemberPromoteRequest request;
  request.set_id(id);
  return Order(*connection_, "/etcdserverpb.Cluster/MemberPromote", request, options);
}

Future<Status> Admin::UpdateMember(uint64_t id, const Names& peer_urls, const CallOptions& options) const {
  pb::MemberUpdateRequest request;
  request.set_id(id);
  for (const std::string& url : peer_urls) request.add_peerurls(url);
  return Order(*connection_, "/etcdserverpb.Cluster/MemberUpdate", request, options);
}

Future<Status> Admin::RemoveMember(uint64_t id, const CallOptions& options) const {
  pb::MemberRemoveRequest request;
  request.set_id(id);
  return Order(*connection_, "/etcdserverpb.Cluster/MemberRemove", request, options);
}

Future<Status> Admin::MoveLeader(uint64_t id, const CallOptions& options) const {
  pb::MoveLeaderRequest request;
  request.set_targetid(id);
  return Order(*connection_, "/etcdserverpb.Maintenance/MoveLeader", request, options);
}

// --- Users. ---

Future<Status> Admin::AddUser(std::string_view user, std::string_view password,
                              const CallOptions& options) const {
  auto request = Named<pb::AuthUserAddRequest>(user);
  request.set_password(std::string(password));
  request.mutable_options()->set_no_password(password.empty());
  return Order(*connection_, "/etcdserverpb.Auth/UserAdd", request, options);
}

Future<Status> Admin::RemoveUser(std::string_view user, const CallOptions& options) const {
  return Order(*connection_, "/etcdserverpb.Auth/UserDelete", Named<pb::AuthUserDeleteRequest>(user),
               options);
}

Future<Status> Admin::ChangePassword(std::string_view user, std::string_view password,
                                     const CallOptions& options) const {
  auto request = Named<pb::AuthUserChangePasswordRequest>(user);
  request.set_password(std::string(password));
  return Order(*connection_, "/etcdserverpb.Auth/UserChangePassword", request, options);
}

Future<Result<Admin::Names>> Admin::ListUsers(const CallOptions& options) const {
  return connection_->Ask<pb::AuthUserListResponse>(
      Query("/etcdserverpb.Auth/UserList"), "", options,
      [](pb::AuthUserListResponse& response) -> Result<Names> { return NamesOf(response.users()); });
}

Future<Result<Admin::Names>> Admin::RolesOf(std::string_view user, const CallOptions& options) const {
  return connection_->Ask<pb::AuthUserGetResponse>(
      Query("/etcdserverpb.Auth/UserGet"), Named<pb::AuthUserGetRequest>(user).SerializeAsString(), options,
      [](pb::AuthUserGetResponse& response) -> Result<Names> { return NamesOf(response.roles()); });
}

Future<Status> Admin::GrantRole(std::string_view user, std::string_view role,
                                const CallOptions& options) const {
  auto request = Named<pb::AuthUserGrantRoleRequest>(role);
  request.set_user(std::string(user));
  return Order(*connection_, "/etcdserverpb.Auth/UserGrantRole", request, options);
}

Future<Status> Admin::RevokeRole(std::string_view user, std::string_view role,
                                 const CallOptions& options) const {
  auto request = Named<pb::AuthUserRevokeRoleRequest>(user);
  request.set_role(std::string(role));
  return Order(*connection_, "/etcdserverpb.Auth/UserRevokeRole", request, options);
}

// --- Roles. ---

Future<Status> Admin::AddRole(std::string_view role, const CallOptions& options) const {
  return Order(*connection_, "/etcdserverpb.Auth/RoleAdd", Named<pb::AuthRoleAddRequest>(role), options);
}

Future<Status> Admin::RemoveRole(std::string_view role, const CallOptions& options) const {
  return Order(*connection_, "/etcdserverpb.Auth/RoleDelete", Named<pb::AuthRoleDeleteRequest>(role),
               options);
}

Future<Result<Admin::Names>> Admin::ListRoles(const CallOptions& options) const {
  return connection_->Ask<pb::AuthRoleListResponse>(
      Query("/etcdserverpb.Auth/RoleList"), "", options,
      [](pb::AuthRoleListResponse& response) -> Result<Names> { return NamesOf(response.roles()); });
}

Future<Result<std::vector<Permission>>> Admin::PermissionsOf(std::string_view role,
                                                             const CallOptions& options) const {
  return connection_->Ask<pb::AuthRoleGetResponse>(
      Query("/etcdserverpb.Auth/RoleGet"), Named<pb::AuthRoleGetRequest>(role).SerializeAsString(), options,
      [](pb::AuthRoleGetResponse& response) -> Result<std::vector<Permission>> {
        std::vector<Permission> all;
        for (const authpb::Permission& one : response.perm())
          all.push_back(
              {KeyRange::Raw(one.key(), one.range_end()), static_cast<Permission::Access>(one.permtype())});
        return all;
      });
}

Future<Status> Admin::GrantPermission(std::string_view role, const Permission& permission,
                                      const CallOptions& options) const {
  auto request = Named<pb::AuthRoleGrantPermissionRequest>(role);
  request.mutable_perm()->set_key(permission.keys.key());
  request.mutable_perm()->set_range_end(permission.keys.range_end());
  request.mutable_perm()->set_permtype(static_cast<authpb::Permission::Type>(permission.access));
  return Order(*connection_, "/etcdserverpb.Auth/RoleGrantPermission", request, options);
}

Future<Status> Admin::RevokePermission(std::string_view role, const KeyRange& keys,
                                       const CallOptions& options) const {
  auto request = Named<pb::AuthRoleRevokePermissionRequest>(role);
  request.set_key(keys.key());
  request.set_range_end(keys.range_end());
  return Order(*connection_, "/etcdserverpb.Auth/RoleRevokePermission", request, options);
}

Future<Status> Admin::EnableAuth(const CallOptions& options) const {
  return Order(*connection_, "/etcdserverpb.Auth/AuthEnable", pb::AuthEnableRequest(), options);
}

Future<Status> Admin::DisableAuth(const CallOptions& options) const {
  return Order(*connection_, "/etcdserverpb.Auth/AuthDisable", pb::AuthDisableRequest(), options);
}

Future<Result<bool>> Admin::IsAuthEnabled(const CallOptions& options) const {
  return connection_->Ask<pb::AuthStatusResponse>(
      Query("/etcdserverpb.Auth/AuthStatus"), "", options,
      [](pb::AuthStatusResponse& response) -> Result<bool> { return response.enabled(); });
}

}  // namespace kvd
