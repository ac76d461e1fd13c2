// The C functions for the administration of a cluster.
#include "embed/c/c_arguments.h"
#include "embed/c/c_call.h"
#include "embed/c/c_handles.h"

using kvd::Admin;
using kvd::embed::CArguments;
using kvd::embed::FromC;

namespace {

template <typename Method, typename... Arguments>
kvd_call* Administer(const kvd_client* client, int64_t timeout_ms, Method method,
                     const Arguments&... arguments) {
  return kvd::embed::BeginCall(timeout_ms, [&](const kvd::CallOptions& call) {
    return (client->client->admin().*method)(arguments..., call);
  });
}

}  // namespace

kvd_call* kvd_compact(kvd_client* client, int64_t revision, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::Compact, revision);
}

kvd_call* kvd_defragment(kvd_client* client, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::Defragment);
}

kvd_call* kvd_snapshot(kvd_client* client, const char* path, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::Snapshot, FromC(path));
}

kvd_call* kvd_get_status(kvd_client* client, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::GetStatus);
}

kvd_call* kvd_list_members(kvd_client* client, int serializable, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::ListMembers, serializable != 0);
}

kvd_call* kvd_add_member(kvd_client* client, const char* const* peer_urls, size_t url_count, int as_learner,
                         int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::AddMember, FromC(peer_urls, url_count), as_learner != 0);
}

kvd_call* kvd_promote_member(kvd_client* client, uint64_t id, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::PromoteMember, id);
}

kvd_call* kvd_update_member(kvd_client* client, uint64_t id, const char* const* peer_urls, size_t url_count,
                            int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::UpdateMember, id, FromC(peer_urls, url_count));
}

kvd_call* kvd_remove_member(kvd_client* client, uint64_t id, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::RemoveMember, id);
}

kvd_call* kvd_move_leader(kvd_client* client, uint64_t id, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::MoveLeader, id);
}

kvd_call* kvd_add_user(kvd_client* client, const char* user, const char* password, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::AddUser, FromC(user), FromC(password));
}

kvd_call* kvd_remove_user(kvd_client* client, const char* user, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::RemoveUser, FromC(user));
}

kvd_call* kvd_change_password(kvd_client* client, const char* user, const char* password,
                              int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::ChangePassword, FromC(user), FromC(password));
}

kvd_call* kvd_grant_role(kvd_client* client, const char* user, const char* role, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::GrantRole, FromC(user), FromC(role));
}

kvd_call* kvd_revoke_role(kvd_client* client, const char* user, const char* role, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::RevokeRole, FromC(user), FromC(role));
}

kvd_call* kvd_add_role(kvd_client* client, const char* role, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::AddRole, FromC(role));
}

kvd_call* kvd_remove_role(kvd_client* client, const char* role, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::RemoveRole, FromC(role));
}

kvd_call* kvd_list_users(kvd_client* client, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::ListUsers);
}

kvd_call* kvd_list_roles(kvd_client* client, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::ListRoles);
}

kvd_call* kvd_roles_of(kvd_client* client, const char* user, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::RolesOf, FromC(user));
}

kvd_call* kvd_permissions_of(kvd_client* client, const char* role, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::PermissionsOf, FromC(role));
}

kvd_call* kvd_grant_permission(kvd_client* client, const char* role, kvd_range keys, int access,
                               int64_t timeout_ms) {
  CArguments arguments;
  const kvd::Permission permission{arguments.Range(keys),
                                   arguments.Choice(access, kvd::Permission::Access::kReadWrite, "access")};
  if (!arguments.status().ok()) return kvd::embed::EndedCall(arguments.status());
  return Administer(client, timeout_ms, &Admin::GrantPermission, FromC(role), permission);
}

kvd_call* kvd_revoke_permission(kvd_client* client, const char* role, kvd_range keys, int64_t timeout_ms) {
  CArguments arguments;
  const kvd::KeyRange range = arguments.Range(keys);
  if (!arguments.status().ok()) return kvd::embed::EndedCall(arguments.status());
  return Administer(client, timeout_ms, &Admin::RevokePermission, FromC(role), range);
}

kvd_call* kvd_enable_auth(kvd_client* client, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::EnableAuth);
}

kvd_call* kvd_disable_auth(kvd_client* client, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::DisableAuth);
}

kvd_call* kvd_is_auth_enabled(kvd_client* client, int64_t timeout_ms) {
  return Administer(client, timeout_ms, &Admin::IsAuthEnabled);
}
