#include "tenant/tenants.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/ascii.h"
#include "base/key_interval.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "output/tree.h"

namespace kvd::ctl::tenant {
namespace {

using authpb::Permission;

constexpr size_t kMostNameBytes = 64;  // of a certificate's common name
constexpr char kAdministrator[] = "root";

// Without a slash, no tenant's prefix contains another's. Without an underscore at the beginning, none contains kvd's own keys.
bool IsValidName(const std::string& name) {
  const auto is_plain = [](char c) { return absl::ascii_isalnum(static_cast<unsigned char>(c)); };
  return !name.empty() && name.size() <= kMostNameBytes && name != kAdministrator && is_plain(name[0]) &&
         std::ranges::all_of(name, [&](char c) { return is_plain(c) || c == '-' || c == '_' || c == '.'; });
}

bool IsSamePermission(const Permission& a, const Permission& b) {
  return a.permtype() == b.permtype() && a.key() == b.key() && a.range_end() == b.range_end();
}

// "may read the prefix /a/".
std::string RightOf(const Permission& permission) {
  const char* const verb = permission.permtype() == Permission::READ    ? "may read "
                           : permission.permtype() == Permission::WRITE ? "may write "
                                                                        : "may read and write ";
  const std::string key = Printable(permission.key());
  if (permission.range_end().empty()) return base::StrCat(verb, "the key ", key);
  if (base::KeyInterval::FromRequest(permission.key(), permission.range_end()).is_open()) {
    return permission.key() <= std::string(1, '\0') ? base::StrCat(verb, "all keys")
                                                    : base::StrCat(verb, "the keys from ", key, " on");
  }
  if (permission.range_end() == base::PrefixRangeEnd(permission.key()))
    return base::StrCat(verb, "the prefix ", key);
  return base::StrCat(verb, "the keys from ", key, " to ", Printable(permission.range_end()));
}

void NoteOtherRole(const std::string& role, const Permission& other, const Permission& own, Parts& parts) {
  const auto keys = base::KeyInterval::FromRequest(other.key(), other.range_end());
  const bool begins_within = other.key().starts_with(own.key());
  if (!begins_within && !keys.Contains(own.key())) return;
  const bool is_within =
      begins_within && (keys.is_single() || (!keys.is_open() && other.range_end() <= own.range_end()));
  (is_within && other.permtype() != Permission::READ ? parts.inner_writers : parts.other_access)
      .push_back(base::StrCat("the role ", Printable(role), " ", RightOf(other)));
}

// A user or role that is deleted meanwhile is left out.
Status ReadUsersAndRoles(Client& client, Accounts& accounts) {
  etcdserverpb::AuthUserListResponse users;
  etcdserverpb::AuthRoleListResponse roles;
  Status status = client.Call(etcdserverpb::AuthUserListRequest(), &users, Retry::kRead);
  if (status.ok()) status = client.Call(etcdserverpb::AuthRoleListRequest(), &roles, Retry::kRead);
  if (!status.ok()) return status;
  for (const std::string& name : users.users()) {
    etcdserverpb::AuthUserGetRequest request;
    request.set_name(name);
    etcdserverpb::AuthUserGetResponse user;
    status = client.Call(request, &user, Retry::kRead);
    if (ErrorOf(status) == Error::kUserNotFound) continue;
    if (!status.ok()) return status;
    accounts.users[name].insert(user.roles().begin(), user.roles().end());
  }
  for (const std::string& name : roles.roles()) {
    etcdserverpb::AuthRoleGetRequest request;
    request.set_role(name);
    etcdserverpb::AuthRoleGetResponse role;
    status = client.Call(request, &role, Retry::kRead);
    if (ErrorOf(status) == Error::kRoleNotFound) continue;
    if (!status.ok()) return status;
    accounts.roles[name].assign(role.perm().begin(), role.perm().end());
  }
  return Status();
}

}  // namespace

Exit CheckName(const std::vector<std::string>& args) {
  if (args.size() != 1) return Fail(kExitBadArgs, "this command takes the name of one tenant");
  if (IsValidName(args[0])) return Success();
  if (args[0] == kAdministrator)
    return Fail(kExitBadArgs, "root is the administrator, and cannot be a tenant");
  return Fail(kExitBadArgs,
              base::StrCat("\"", Printable(args[0]), "\" is not the name of a tenant. A name has up to ",
                           kMostNameBytes,
                           " letters, digits, dots, hyphens and underscores, and begins with a letter or a "
                           "digit. For example, the tenant team-a has the prefix /team-a/"));
}

std::string PrefixOf(const std::string& name) {
  return base::StrCat("/", name, "/");
}

Permission PermissionOf(const std::string& name) {
  Permission permission;
  permission.set_permtype(Permission::READWRITE);
  permission.set_key(PrefixOf(name));
  permission.set_range_end(base::PrefixRangeEnd(permission.key()));
  return permission;
}

Exit ReadAccounts(Client& client, Accounts* accounts) {
  *accounts = {};
  etcdserverpb::AuthStatusResponse auth;
  Status status = client.Call(etcdserverpb::AuthStatusRequest(), &auth, Retry::kRead);
  accounts->auth_enabled = auth.enabled();
  if (status.ok()) status = ReadUsersAndRoles(client, *accounts);
  if (status.code() == Code::kPermissionDenied)
    return Fail(kExitError, ErrorText(status) + "\nOnly a user with the role root can manage tenants.");
  return status.ok() ? Success() : FailedCall(status);
}

Parts FindParts(const Accounts& accounts, const std::string& name) {
  Parts parts;
  const Permission own = PermissionOf(name);
  for (const auto& [role, permissions] : accounts.roles) {
    if (role == kAdministrator) continue;
    parts.has_role |= role == name;
    for (const Permission& permission : permissions) {
      if (role != name) {
        NoteOtherRole(role, permission, own, parts);
      } else if (IsSamePermission(permission, own)) {
        parts.has_permission = true;
      } else {
        parts.other_rights.push_back(base::StrCat("the role ", name, " ", RightOf(permission)));
      }
    }
  }
  for (const auto& [user, roles] : accounts.users) {
    if (user != name) {
      if (roles.contains(name))
        parts.other_holders.push_back(base::StrCat("the user ", Printable(user), " has the role ", name));
      continue;
    }
    parts.has_user = true;
    parts.user_has_role = roles.contains(name);
    for (const std::string& role : roles) {
      if (role != name)
        parts.other_rights.push_back(base::StrCat("the user ", name, " has the role ", Printable(role)));
    }
  }
  return parts;
}

std::vector<std::string> TenantNames(const Accounts& accounts) {
  std::vector<std::string> names;
  for (const auto& [role, permissions] : accounts.roles) {
    const Permission own = PermissionOf(role);
    if (IsValidName(role) &&
        std::ranges::any_of(permissions, [&](const Permission& one) { return IsSamePermission(one, own); }))
      names.push_back(role);
  }
  return names;
}

Status AddUser(Client& client, const std::string& name) {
  etcdserverpb::AuthUserAddRequest add;
  add.set_name(name);
  add.mutable_options()->set_no_password(true);
  return ChangeOnce<etcdserverpb::AuthUserAddResponse>(client, add, Error::kUserAlreadyExists);
}

Status CountKeys(Client& client, const std::string& name, int64_t* keys) {
  etcdserverpb::RangeRequest request;
  request.set_key(PrefixOf(name));
  request.set_range_end(base::PrefixRangeEnd(request.key()));
  request.set_count_only(true);
  etcdserverpb::RangeResponse response;
  Status status = client.Call(request, &response, Retry::kRead);
  *keys = response.count();
  return status;
}

}  // namespace kvd::ctl::tenant
